// Finds the ranks that need more time for their own work than their peers.
#include <algorithm>
#include <utility>

#include "sim/base/printed.h"
#include "sim/diagnosis/causes.h"

namespace stepcast {
namespace {

/// A rank is slow if its excess is at least this share of its peers' own work.
constexpr double kLeastExcess = 0.03;

/// Returns whether an op counts as a rank's compute. Tiny operators on a CPU are launch overhead.
bool is_work(const RankTimeline& trace, const DeviceOp& op) {
  return op.computes() && !(trace.on_cpu && op.launch_bound);
}

struct OwnWork {
  TimeByName kernels, stalls;
  Micros total = 0;
  /// The counts of the collectives and, in a pipeline, of the kernels, by name.
  std::map<std::string_view, std::size_t> role;
};

OwnWork own_work(const TracedRun& run, const RankTimeline& trace) {
  OwnWork work;
  std::vector<std::pair<Micros, std::size_t>> by_name(trace.names.size());
  for (const DeviceOp& op : trace.ops) {
    if (op.communicates()) ++work.role[trace.collectives[op.detail].operation];
    if (!is_work(trace, op)) continue;
    by_name[op.name].first += op.duration() / run.steps(trace);
    ++by_name[op.name].second;
  }
  const bool is_stage = work.role.contains("sendrecv");
  for (std::size_t name = 0; name < by_name.size(); ++name) {
    if (by_name[name].second == 0) continue;
    work.kernels[trace.names[name].text] += by_name[name].first;
    if (is_stage) work.role[trace.names[name].text] += by_name[name].second;
  }
  work.stalls = host_time(run, trace, HostActivity::kStall);
  work.total = total_of(work.kernels) + total_of(work.stalls);
  return work;
}

/// Returns the time by which each entry of `own` exceeds that of `usual`, scaled so that they add
/// up to the difference of the totals.
TimeByName excess_over(const TimeByName& own, const TimeByName& usual) {
  const Micros difference = total_of(own) - total_of(usual);
  TimeByName excess;
  for (const auto& [name, time] : own) {
    const Micros more = time - (usual.contains(name) ? usual.at(name) : 0);
    if (more > 0 && difference > 0) excess[name] = more;
  }
  const Micros sum = total_of(excess);
  for (auto& [name, time] : excess) time *= difference / sum;
  return excess;
}

TimeByName as_shares(TimeByName parts, const TimeByName& whole) {
  for (auto& [name, time] : parts) time /= whole.at(name);
  return parts;
}

double share_of(const TimeByName& shares, std::string_view name) {
  const auto found = shares.find(name);
  return found == shares.end() ? 0 : found->second;
}

std::string excess_text(std::int64_t rank, std::int64_t peer, const OwnWork& own,
                        const OwnWork& usual) {
  const TimeByName kernels = excess_over(own.kernels, usual.kernels);
  const TimeByName stalls = excess_over(own.stalls, usual.stalls);
  const bool computes = total_of(kernels) >= total_of(stalls);
  return printed("Rank %lld %s for %s in each step, and rank %lld for %s. The difference is in %s.",
                 static_cast<long long>(rank), computes ? "computes" : "stalls on the CPU",
                 to_text(from_micros(total_of(computes ? own.kernels : own.stalls))).c_str(),
                 static_cast<long long>(peer),
                 to_text(from_micros(total_of(computes ? usual.kernels : usual.stalls))).c_str(),
                 largest_text(computes ? kernels : stalls).c_str());
}

}  // namespace

RankExcess find_slow_ranks(const TracedRun& run) {
  RankExcess excess{
      .kernels = std::vector<TimeByName>(run.traces.size()),
      .stalls = std::vector<TimeByName>(run.traces.size()),
      .cause = {.key = "slow_rank",
                .title = "slow rank",
                .advice =
                    "If the rank is slow in every run, check its clocks, temperature and "
                    "power limit, and other processes on its host. If not, balance the data."}};
  std::vector<OwnWork> work;
  std::map<std::map<std::string_view, std::size_t>, std::vector<std::size_t>> peers;
  for (const RankTimeline& trace : run.traces) {
    work.push_back(own_work(run, trace));
    peers[work.back().role].push_back(work.size() - 1);
  }
  std::multimap<Micros, std::string, std::greater<>> evidence;
  for (auto& [role, traces] : peers) {
    std::ranges::stable_sort(traces, {}, [&](std::size_t t) { return work[t].total; });
    const std::size_t typical = traces[(traces.size() - 1) / 2];
    const OwnWork& usual = work[typical];
    for (const std::size_t t : traces) {
      if (work[t].total <= usual.total * (1 + kLeastExcess)) continue;
      excess.kernels[t] = as_shares(excess_over(work[t].kernels, usual.kernels), work[t].kernels);
      excess.stalls[t] = as_shares(excess_over(work[t].stalls, usual.stalls), work[t].stalls);
      excess.cause.ranks.push_back(run.traces[t].process.rank);
      evidence.emplace(work[t].total - usual.total,
                       excess_text(run.traces[t].process.rank, run.traces[typical].process.rank,
                                   work[t], usual));
    }
  }
  if (evidence.empty()) return excess;
  std::ranges::sort(excess.cause.ranks);
  for (const auto& [time, text] : evidence)
    if (excess.cause.evidence.size() < kMostEvidence) excess.cause.evidence.push_back(text);
  const auto host = [&](std::size_t t, const HostSpan& span) {
    const bool stalls = span.activity == HostActivity::kStall;
    return stalls ? share_of(excess.stalls[t], name_of(run.traces[t], span)) : 0;
  };
  const auto kernel = [&](std::size_t t, const DeviceOp& op) {
    const RankTimeline& trace = run.traces[t];
    return is_work(trace, op) ? share_of(excess.kernels[t], trace.names[op.name].text) : 0;
  };
  excess.cause.cost = time_saved(run, {.host = host, .kernel = kernel});
  return excess;
}

Cause untraced_ranks(const TracedRun& run) {
  Cause cause{.key = "untraced_ranks",
              .title = "waiting for ranks without a trace",
              .advice = "Profile all ranks, to find the one that comes late."};
  const auto worst = std::ranges::max_element(run.meetings, {}, &Meeting::untraced_wait);
  if (worst == run.meetings.end() || worst->untraced_wait == 0) return cause;
  const TracedCollective& what = run.collective(*worst);
  cause.cost =
      time_saved(run, {.transfer = [&](std::size_t m) { return run.meetings[m].untraced_wait; }});
  cause.evidence = {
      "The same " + std::string(what.operation.empty() ? "collective" : what.operation) + " of " +
      to_text(Bytes(what.bytes)) + " takes between " + to_text(from_micros(worst->transfer())) +
      " and " + to_text(from_micros(worst->shortest)) + "."};
  return cause;
}

}  // namespace stepcast
