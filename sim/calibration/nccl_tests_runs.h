// Code shared by the text and JSON readers of nccl-tests: partially parsed runs, and their
// conversion into an NcclTestsLog.
#pragma once

#include "sim/calibration/nccl_tests.h"

namespace stepcast {

/// A program of nccl-tests that a log names, such as "all_gather_perf" or "alltoallv_perf".
struct NamedProgram {
  std::string name;
  std::optional<BenchOp> op;  ///< nullopt if the operation is not supported
  Problem place = {};         ///< without a message
  bool is_title = false;      ///< the line named the operation, not the program: weak evidence
};

/// Returns the program that a line names: "./build/all_reduce_perf -b 8", "starting:
/// all_reduce_perf_mpi". Returns nullopt if it names none or several, or if the match is a file
/// name.
std::optional<NamedProgram> program_in(std::string_view line);

/// Returns the operation that a script announces before it runs a program: "=== all_gather ===",
/// "Running allreduce on 2 nodes".
std::optional<NamedProgram> title_in(std::string_view line);

/// One log entry may represent all ranks of a process. These limits keep a few lines from expanding
/// to gigabytes: the ranks per process, and the ranks per log that have no entry.
inline constexpr std::int64_t kMostRanksOfAProcess = 256, kMostUnlistedRanks = 1'000'000;

/// Returns whether one process can have `threads` threads with `gpus` GPUs each.
inline bool is_one_process(std::int64_t threads, std::int64_t gpus) {
  return threads >= 1 && gpus >= 1 && threads <= kMostRanksOfAProcess / gpus;
}

/// A run that is being parsed.
struct FoundRun {
  struct Rank {
    std::string host;
    std::int64_t group = 0;
    std::string gpu = {};  ///< "NVIDIA H100 80GB HBM3"
  };
  int line = 0;  ///< first line of the run; 0 for JSON
  std::optional<NamedProgram> program;
  std::vector<Rank> ranks;
  BenchLaunch launch = BenchLaunch::kProcessPerGpu;
  std::vector<NcclTestsPoint> points;
  std::optional<Problem> cut;   ///< the last row, if the run was stopped while timing it
  double algbw = 0, busbw = 0;  ///< GB/s, from the row with the highest algbw; 0 if not given
  std::string useless;          ///< why the timings are unusable; empty if they are usable

  /// Keeps the bandwidths of the fastest row, which has most digits.
  void add_bandwidths(double alg, double bus) {
    if (alg > algbw) algbw = alg, busbw = bus;
  }
};

/// Completes the runs from the hints and the file name, and drops runs without points. Throws
/// Error(kInput) with `problems` and anything that is still missing.
NcclTestsLog complete_log(const std::string& file, std::vector<FoundRun> runs,
                          const NcclTestsHints& hints, std::vector<Problem> problems);

/// Defined in nccl_tests_text.cpp and nccl_tests_json.cpp.
NcclTestsLog parse_nccl_tests_text(const std::string& text, const std::string& name,
                                   const NcclTestsHints& hints);
NcclTestsLog parse_nccl_tests_json(const std::string& text, const std::string& name,
                                   const NcclTestsHints& hints);

}  // namespace stepcast
