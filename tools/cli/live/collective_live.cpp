#include "tools/cli/live/collective_live.h"

#include <fmt/format.h>

#include <string>
#include <vector>

#include "kernels/profiler/machine.h"
#include "kernels/runtime/ranks/communicator_bench.h"
#include "kernels/runtime/ranks/rank_main.h"
#include "sim/base/error.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_fields.h"
#include "sim/base/json_writer.h"
#include "sim/base/output/output_path.h"
#include "sim/base/printed.h"
#include "sim/base/quantity.h"
#include "sim/base/quantity_text.h"
#include "sim/stepcast.h"
#include "tools/cli/collective_sweep.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {
namespace {

/// What has no point goes by the formulas of the shipped profile.
constexpr const char* kShipped = "shared-memory";

NetworkProfile profile_to_start_from(const std::string& file) {
  if (!is_existing_file(file)) {
    NetworkProfile profile = load_network_profile(kShipped, find_library());
    profile.points = {};
    return profile;
  }
  Problems problems;
  NetworkProfile profile = read_network_profile(read_json_file(file).root(), problems);
  problems.raise_if_any();
  for (const auto& protocol : profile.protocols)
    if (protocol.ring_hop_inter > Seconds(0))
      throw Error(ErrorKind::kInput,
                  file +
                      ": this profile describes a network between nodes, so times of CPU processes "
                      "cannot be added; choose another file");
  return profile;
}

/// A send and a receive take a rank as long as the two ends of one message take in a row.
std::optional<CollectiveKind> kind_of_point(CollectiveKind op) {
  if (op == CollectiveKind::kSendRecv) return std::nullopt;
  return op;
}

std::string source_of(const LiveSweep& sweep) {
  return printed(
      "medians of %d rounds between processes on the cores of one machine: %s, %zu cores; what was "
      "not timed, by the formulas of %s",
      sweep.rounds, machine_name().c_str(), usable_cores().size(), kShipped);
}

std::string row(CollectiveKind op, const std::vector<CommunicatorTiming>& timings) {
  const CommunicatorTiming& small = timings.front();
  const CommunicatorTiming& large = timings.back();
  const double rate = static_cast<double>(large.size.value()) / large.median.value() / 1e9;
  return printed("%-16s %6d %6zu %14s at %-10s %10.2f GB/s at %s\n", name_of(op).data(),
                 small.ranks, timings.size(), to_text(small.median).c_str(),
                 to_text(small.size).c_str(), rate, to_text(large.size).c_str());
}

/// Times every operation at `sizes` between `sweep.ranks` processes, each operation by itself as in
/// a training step, and writes a network profile whose points they are to `file`. One that stands
/// there keeps the points of other numbers of ranks. Returns a table of what was measured. Throws
/// Error: kLiveRank when a rank fails, kIo, kInput when `file` is no network profile.
std::string write_live_network_profile(const LiveSweep& sweep, const std::vector<Bytes>& sizes,
                                       const std::string& file) {
  allow_update(file);
  NetworkProfile profile = profile_to_start_from(file);
  profile.name = name_for_contents(file);
  profile.grade = Grade::kMeasured;
  std::vector<CommunicatorBenchSettings> runs;
  for (const BenchOpInfo& info : bench_ops())
    runs.push_back({.op = info.op, .sizes = sizes, .rounds = sweep.rounds, .iterations = 1});
  const auto results = bench_processes(sweep.ranks, runs);
  std::string table = printed("%-16s %6s %6s %28s %24s\n", "operation", "ranks", "sizes",
                              "shortest", "algorithm bandwidth");
  for (std::size_t i = 0; i < runs.size(); ++i) {
    if (results[i].empty()) continue;
    for (const CommunicatorTiming& timing : results[i]) {
      STEPCAST_CHECK(timing.wrong == 0, "a collective computed something wrong");
      profile.points.set({.kind = kind_of_point(timing.op),
                          .ranks = timing.ranks,
                          .size = timing.size,
                          .time = timing.median});
    }
    table += row(runs[i].op, results[i]);
  }
  JsonWriter json;
  write_network_profile(json, profile, source_of(sweep));
  write_output(file, json.text(), "network profile, a scenario's \"network_profile\":");
  return table;
}

bool reduces(CollectiveKind op) {
  return op == CollectiveKind::kAllReduce || op == CollectiveKind::kReduceScatter ||
         op == CollectiveKind::kReduce;
}

bool has_root(CollectiveKind op) {
  return op == CollectiveKind::kBroadcast || op == CollectiveKind::kReduce;
}

Figures placement_figures(const CommunicatorTiming& timing) {
  const double algbw = algorithm_bandwidth(timing.size.value(), timing.median);
  return {{"time_us", timing.median.value() * 1e6},
          {"time_q10_us", timing.q10.value() * 1e6},
          {"time_q90_us", timing.q90.value() * 1e6},
          {"algbw_gb_s", algbw},
          {"busbw_gb_s", algbw * busbw_factor(timing.op, timing.ranks)},
          {"wrong_elements", timing.wrong}};
}

Figures measured_size_figures(const CommunicatorTiming& timing,
                              const CommunicatorTiming& in_place) {
  return {{"size_bytes", timing.size},
          // If the buffer has a chunk for each rank, nccl-tests counts the elements of one chunk.
          {"count", timing.size.value() / 4 / (splits_buffer(timing.op) ? timing.ranks : 1)},
          {"type", "float"},
          {"redop", reduces(timing.op) ? "sum" : "none"},
          {"root", has_root(timing.op) ? 0 : -1},
          {"out_of_place", placement_figures(timing)},
          {"in_place", placement_figures(in_place)}};
}

Answer live_sweep_answer(const LiveSweep& sweep, CollectiveKind op,
                         const std::vector<Figures>& rows) {
  const std::string table = nccl_table(rows, {{"size_bytes", "size", "(B)", 13, 0},
                                              {"count", "count", "(elements)", 12},
                                              {"type", "type", "", 6},
                                              {"redop", "redop", "", 6},
                                              {"root", "root", "", 5},
                                              {"out_of_place.time_us", "time", "(us)", 10, 2},
                                              {"out_of_place.algbw_gb_s", "algbw", "(GB/s)", 7, 2},
                                              {"out_of_place.busbw_gb_s", "busbw", "(GB/s)", 7, 2},
                                              {"out_of_place.wrong_elements", "#wrong", "", 6},
                                              {"in_place.time_us", "time", "(us)", 10, 2},
                                              {"in_place.algbw_gb_s", "algbw", "(GB/s)", 7, 2},
                                              {"in_place.busbw_gb_s", "busbw", "(GB/s)", 7, 2},
                                              {"in_place.wrong_elements", "#wrong", nullptr, 6}});
  const std::size_t cores = usable_cores().size();
  return collective_answer(
      {{"op", name_of(op)},
       {"ranks", sweep.ranks},
       {"cores", cores},
       {"rounds", sweep.rounds},
       {"iterations", sweep.iterations},
       {"grade", "measured"},
       {"results", rows}},
      fmt::format(
          "{} between {} ranks on {} cores of this machine; medians of {} rounds of {} operations",
          name_of(op), sweep.ranks, cores, sweep.rounds, sweep.iterations),
      fmt::format("#{:>63}{:>35}\n{}", "out-of-place", "in-place", table));
}

}  // namespace

int run_live_sweep(const LiveSweep& sweep, const std::string& op,
                   const std::vector<std::int64_t>& sizes, const FormatArguments& formats) {
  const bool is_split = sweep.profile.empty() && splits_buffer(op_of_option(op));
  if (sizes.empty() || sizes.back() / 4 < (is_split ? sweep.ranks : 1))
    throw Error(ErrorKind::kUsage,
                "no size from --min to --max is large enough to give one element to each of " +
                    std::to_string(sweep.ranks) + " ranks; raise --max");
  if (!sweep.profile.empty()) {
    if (formats.json || !formats.page.empty() || !formats.csv.empty())
      throw Error(ErrorKind::kUsage,
                  "stepcast: --write-profile writes its JSON to the file; remove --json, --report "
                  "and --csv");
    print(write_live_network_profile(sweep, {sizes.begin(), sizes.end()}, sweep.profile));
    return 0;
  }
  CommunicatorBenchSettings settings{
      .op = op_of_option(op), .sizes = {}, .rounds = sweep.rounds, .iterations = sweep.iterations};
  for (const std::int64_t size : sizes) settings.sizes.emplace_back(size);
  CommunicatorBenchSettings in_place = settings;
  in_place.in_place = true;
  const auto results = bench_processes(sweep.ranks, {settings, in_place});
  std::vector<Figures> rows;
  std::int64_t wrong = 0;
  for (std::size_t i = 0; i < results[0].size(); ++i) {
    rows.push_back(measured_size_figures(results[0][i], results[1][i]));
    wrong += results[0][i].wrong + results[1][i].wrong;
  }
  print_answer(live_sweep_answer(sweep, settings.op, rows), formats,
               {.is_long_work = true, .is_whole = true});
  STEPCAST_CHECK(wrong == 0, "a collective computed something wrong");
  return 0;
}

}  // namespace stepcast::cli
