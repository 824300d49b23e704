// The part that the readers of nccl-tests' text and JSON share: runs as they are found, and what
// becomes of them.
#pragma once

#include "sim/calibration/nccl_tests.h"

namespace stepcast {

/// A program of nccl-tests that a log names, such as "all_gather_perf" or "alltoallv_perf".
struct NamedProgram {
  std::string name;
  std::optional<BenchOp> op;  ///< nothing: not predicted
  Problem place = {};         ///< without a message
  bool is_title = false;      ///< a line called the operation, not the program: weak evidence
};

/// The program in a line: "./build/all_reduce_perf -b 8", "starting: all_reduce_perf_mpi". Nothing
/// where there is none, or several, or a file is called so.
std::optional<NamedProgram> program_in(std::string_view line);

/// The operation that a script announces before it runs a program: "=== all_gather ===", "Running
/// allreduce on 2 nodes".
std::optional<NamedProgram> title_in(std::string_view line);

/// One entry of a log may stand for all ranks of a process. These limits keep a few lines from
/// becoming gigabytes: the ranks of one process, and those of a log that have no entry of their
/// own.
inline constexpr std::int64_t kMostRanksOfAProcess = 256, kMostUnlistedRanks = 1'000'000;

/// Whether one process can have so many threads, each with so many GPUs.
inline bool is_one_process(std::int64_t threads, std::int64_t gpus) {
  return threads >= 1 && gpus >= 1 && threads <= kMostRanksOfAProcess / gpus;
}

/// A run while it is read.
struct FoundRun {
  struct Rank {
    std::string host;
    std::int64_t group = 0;
    std::string gpu = {};  ///< "NVIDIA H100 80GB HBM3"
  };
  int line = 0;  ///< where it begins; of JSON 0
  std::optional<NamedProgram> program;
  std::vector<Rank> ranks;
  BenchLaunch launch = BenchLaunch::kProcessPerGpu;
  std::vector<NcclTestsPoint> points;
  std::optional<Problem> cut;   ///< the last row, where the run was stopped while it timed it
  double algbw = 0, busbw = 0;  ///< GB/s, of the row with the highest algbw; 0: not said
  std::string useless;          ///< why its times are of no use; empty: they are

  /// Keeps the bandwidths of the fastest row, which has most digits.
  void add_bandwidths(double alg, double bus) {
    if (alg > algbw) algbw = alg, busbw = bus;
  }
};

/// Runs without points are dropped. Fills in what the hints and the file's name say, and throws
/// Error(kInput) with `problems` and whatever is missing.
NcclTestsLog complete_log(const std::string& file, std::vector<FoundRun> runs,
                          const NcclTestsHints& hints, std::vector<Problem> problems);

/// nccl_tests_text.cpp and nccl_tests_json.cpp.
NcclTestsLog parse_nccl_tests_text(const std::string& text, const std::string& name,
                                   const NcclTestsHints& hints);
NcclTestsLog parse_nccl_tests_json(const std::string& text, const std::string& name,
                                   const NcclTestsHints& hints);

}  // namespace stepcast
