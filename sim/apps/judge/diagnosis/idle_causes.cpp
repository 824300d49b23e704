// The causes of idle time: data loading, launches, stalls, synchronization and unexplained gaps.
#include <algorithm>
#include <utility>

#include "sim/apps/judge/diagnosis/causes.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

/// Adds the most affected ranks to `cause.ranks`: those whose entry in `times` exceeds half of the
/// maximum. `times` has one entry per trace. Returns the index of the trace with the maximum.
std::size_t add_worst_ranks(const TracedRun& run, const std::vector<Micros>& times, Cause& cause) {
  const auto worst = std::ranges::max_element(times);
  for (std::size_t t = 0; t < times.size(); ++t)
    if (times[t] > *worst / 2) cause.ranks.push_back(run.traces[t].process.rank);
  return static_cast<std::size_t>(worst - times.begin());
}

/// Sets `cause.cost` to the step time that would be saved if the CPUs spent no time on `activity`.
/// If `kept` is not empty, kept[t][name] is the fraction of the time of the events `name` in trace
/// t that is not removed. Returns the trace from which the most CPU time was removed, and its
/// removed time per event name.
std::pair<const RankTimeline&, TimeByName> price_activity(
    const TracedRun& run, HostActivity activity, Cause& cause,
    const std::vector<TimeByName>& kept = {}) {
  const auto removed = [&](std::size_t t, std::string_view name) {
    return kept.empty() ? 1 : 1 - entry_of(kept[t], name);
  };
  std::vector<TimeByName> times;
  std::vector<Micros> totals;
  for (std::size_t t = 0; t < run.traces.size(); ++t) {
    for (auto& [name, time] : times.emplace_back(host_time(run, run.traces[t], activity)))
      time *= removed(t, name);
    totals.push_back(total_of(times.back()));
  }
  const auto share = [&](std::size_t t, const HostSpan& span) {
    return span.activity == activity ? removed(t, name_of(run.traces[t], span)) : 0;
  };
  const std::size_t worst = add_worst_ranks(run, totals, cause);
  if (totals[worst] > 0) cause.cost = time_saved(run, {.host = share});
  return {run.traces[worst], times[worst]};
}

double all_spans(std::size_t /*trace*/, const HostSpan& /*span*/) { return 1; }

std::string rank_text(const RankTimeline& trace) { return ranks_text({trace.process.rank}); }

}  // namespace

Micros total_of(const TimeByName& times) {
  Micros total = 0;
  for (const auto& [name, time] : times) total += time;
  return total;
}

double entry_of(const TimeByName& table, std::string_view name) {
  const auto found = table.find(name);
  return found == table.end() ? 0 : found->second;
}

std::string_view name_of(const RankTimeline& trace, const HostSpan& span) {
  if (span.name == kNoIndex) return "code outside any traced event";
  return trace.names[span.name].text;
}

TimeByName host_time(const TracedRun& run, const RankTimeline& trace, HostActivity activity) {
  TimeByName times;
  for (const HostSpan& span : trace.spans)
    if (span.activity == activity)
      times[name_of(trace, span)] += (span.end - span.begin) / run.steps(trace);
  return times;
}

std::string largest_text(const TimeByName& times) {
  constexpr std::size_t kLongestName = 70;
  std::vector<std::pair<std::string_view, Micros>> largest(times.begin(), times.end());
  std::ranges::stable_sort(largest, std::greater(), [](const auto& entry) { return entry.second; });
  std::string text;
  for (std::size_t i = 0; i < std::min(largest.size(), kMaxEvidence); ++i) {
    const auto& [name, time] = largest[i];
    if (time < largest[0].second / 20) break;
    text.append(i > 0 ? ", " : "").append(name.substr(0, kLongestName));
    text += (name.size() > kLongestName ? "... (" : " (") + to_text(from_micros(time)) + ")";
  }
  return text;
}

Cause data_loading(const TracedRun& run) {
  Cause cause{
      .key = "data_loading",
      .title = "data loading",
      .advice = "Add loader workers, prefetch more batches, or preprocess the data offline."};
  const auto [worst, times] = price_activity(run, HostActivity::kDataLoading, cause);
  cause.evidence = {"In each step, " + rank_text(worst) + " waits in " + largest_text(times) + "."};
  return cause;
}

Cause launch_bound(const TracedRun& run) {
  Cause cause{.key = "launch_bound",
              .title = "launch-bound stretches",
              .advice =
                  "Use CUDA graphs, torch.compile, fused operators or larger microbatches. The "
                  "profiler slows launches down itself, most of all with stacks and shapes."};
  const auto [worst, times] = price_activity(run, HostActivity::kLaunchBound, cause);
  // The estimate above removes only the launches that leave the GPU idle. Launches that currently
  // overlap with GPU work may then become the bottleneck, so it may understate the cost of
  // launches. A second estimate is the time saved by removing all CPU work, minus that saved by
  // removing only data loading and stalls. Use the larger estimate.
  const auto pauses = [](std::size_t, const HostSpan& span) {
    return span.activity == HostActivity::kDataLoading || span.activity == HostActivity::kStall
               ? 1.0
               : 0.0;
  };
  cause.cost = std::max(cause.cost,
                        time_saved(run, {.host = all_spans}) - time_saved(run, {.host = pauses}));
  double kernels = 0;
  Micros busy = 0;
  for (const DeviceOp& op : worst.ops)
    if (op.launch_bound && !op.communicates()) {
      ++kernels;
      busy += op.duration();
    }
  if (kernels == 0) return cause;
  const double per_step = kernels / run.steps(worst);
  const Micros launching = total_of(times);
  cause.evidence = {printed("In each step, %s starts %.0f %s of %s on average, one every %s.",
                            rank_text(worst).c_str(), per_step,
                            worst.on_cpu ? "operators" : "kernels",
                            to_text(from_micros(busy / kernels)).c_str(),
                            to_text(from_micros(launching / per_step)).c_str())};
  return cause;
}

Cause host_stalls(const TracedRun& run, const RankExcess& excess) {
  Cause cause{.key = "host_stall",
              .title = "stalls on the CPU",
              .advice =
                  "Look for logging, garbage collection, checkpoints or a data loader without an "
                  "annotation. A trace with with_stack=True names the Python function."};
  const auto [worst, times] = price_activity(run, HostActivity::kStall, cause, excess.stalls);
  cause.evidence = {"In each step, " + rank_text(worst) + " launches nothing during " +
                    largest_text(times) + "."};
  return cause;
}

Cause host_synchronization(const TracedRun& run) {
  Cause cause{.key = "host_synchronization",
              .title = "host synchronization",
              .advice =
                  "Keep values on the GPU instead of calling item() or cpu(), and copy from pinned "
                  "memory with non_blocking=True."};
  std::vector<TimeByName> blocked(run.traces.size());
  std::vector<Micros> counts(run.traces.size());
  for (std::size_t t = 0; t < run.traces.size(); ++t) {
    const RankTimeline& trace = run.traces[t];
    for (const DeviceWait& wait : trace.waits)
      if (wait.name != kNoIndex) {
        blocked[t][trace.names[wait.name].text] += (wait.end - wait.begin) / run.steps(trace);
        counts[t] += 1 / run.steps(trace);
      }
  }
  const std::size_t worst = add_worst_ranks(run, counts, cause);
  if (counts[worst] == 0) return cause;

  cause.cost = time_saved(run, {.host = all_spans, .removes_synchronization = true}) -
               time_saved(run, {.host = all_spans});
  cause.evidence = {"In each step, " + rank_text(run.traces[worst]) + " has " +
                    number_text(counts[worst], 4) + " waits for the GPU, in " +
                    largest_text(blocked[worst]) + "."};
  return cause;
}

Cause unexplained_gaps(const TracedRun& run) {
  Cause cause{.key = "unexplained_gaps",
              .title = "gaps on the GPU that the trace does not explain",
              .advice =
                  "The profiler may have missed kernels of a CUDA graph, or another process "
                  "uses the GPU."};
  std::vector<TimeByName> delays(run.traces.size());
  std::vector<Micros> totals(run.traces.size());
  for (std::size_t t = 0; t < run.traces.size(); ++t) {
    const RankTimeline& trace = run.traces[t];
    for (const DeviceOp& op : trace.ops)
      if (const Micros delay = unexplained_delay(trace, op); delay > 0)
        delays[t][trace.names[op.name].text] += delay / run.steps(trace);
    totals[t] = total_of(delays[t]);
  }
  const std::size_t worst = add_worst_ranks(run, totals, cause);
  if (totals[worst] == 0) return cause;
  cause.cost = time_saved(run, {.removes_unexplained_delays = true});
  cause.evidence = {"In each step, launched kernels of " + rank_text(run.traces[worst]) +
                    " begin late: " + largest_text(delays[worst]) + "."};
  return cause;
}

}  // namespace stepcast
