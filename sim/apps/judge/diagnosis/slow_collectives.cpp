// Finds collectives that are slower than expected. Only their data transfer time is compared,
// without the wait for the last rank to arrive.
#include <algorithm>
#include <set>
#include <utility>

#include "sim/apps/judge/diagnosis/causes.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

constexpr Micros kNoExpectation = -1;

/// Returns the ranks that take part in a transfer; empty if they are unknown.
std::vector<std::uint32_t> participants(const TracedRun& run, const MatchedTransfer& meeting) {
  const TracedCollective& what = run.collective(meeting);
  if (what.operation != "sendrecv") return what.ranks;
  if (meeting.members.size() != 2) return {};
  std::vector<std::uint32_t> pair(2);
  for (std::size_t i = 0; i < pair.size(); ++i)
    pair[i] = static_cast<std::uint32_t>(run.traces[meeting.members[i].trace].process.rank);
  std::ranges::sort(pair);
  return pair;
}

/// Returns for each transfer the time of the same collective in the fastest comparable process
/// group. Groups are comparable if they have the same size and rank stride, and so the same kind of
/// links.
std::vector<Micros> fastest_other_groups(const TracedRun& run) {
  using Kind = std::tuple<std::string_view, std::int64_t, std::size_t, std::uint32_t>;
  std::map<Kind, std::map<std::uint32_t, std::vector<std::size_t>>> kinds;
  for (std::size_t m = 0; m < run.meetings.size(); ++m) {
    const TracedCollective& what = run.collective(run.meetings[m]);
    const std::vector<std::uint32_t>& ranks = what.ranks;
    if (what.bytes > 0 && ranks.size() > 1 && what.operation != "sendrecv")
      kinds[{what.operation, what.bytes, ranks.size(), ranks[1] - ranks[0]}][ranks[0]].push_back(m);
  }
  std::vector<Micros> expected(run.meetings.size(), kNoExpectation);
  for (const auto& [kind, groups] : kinds) {
    std::map<Micros, std::uint32_t> by_time;
    for (const auto& [first_rank, meetings] : groups) {
      std::vector<double> times;
      for (const std::size_t m : meetings) times.push_back(run.meetings[m].transfer());
      by_time.emplace(median(times), first_rank);
    }
    const auto [time, fastest] = *by_time.begin();
    for (const auto& [first_rank, meetings] : groups)
      for (const std::size_t m : meetings)
        if (groups.size() > 1)
          expected[m] = first_rank == fastest ? run.meetings[m].transfer() : time;
  }
  return expected;
}

/// All calls of one collective operation in one process group, with their total size and times.
struct CollectiveSeries {
  std::string_view operation;
  std::vector<std::uint32_t> ranks;
  std::vector<std::size_t> meetings = {};
  double bytes = 0;
  Micros measured = 0, expected = 0;
  bool is_complete = true;

  bool is_slow() const { return !operation.empty() && measured > kSlowFactor * expected; }
  std::string name() const {
    const std::string what(operation.empty() ? "a collective" : operation);
    return ranks.empty() ? what : what + " among " + ranks_text({ranks.begin(), ranks.end()});
  }
  std::string bus_bandwidth(Micros time) const {
    const double factor = busbw_factor(find_bench_op(operation), static_cast<int>(ranks.size()));
    return to_text(BytesPerSec(factor * bytes / from_micros(std::max(time, 1e-3)).value()));
  }
};

/// Groups the transfers by operation and process group. If `judged` is true, includes only
/// transfers whose expected time is known; otherwise includes only the other transfers. The result
/// is sorted by measured minus expected time, largest first.
std::vector<CollectiveSeries> series_of(const TracedRun& run, const std::vector<Micros>& expected,
                                        bool judged) {
  std::map<std::pair<std::string_view, std::vector<std::uint32_t>>, std::size_t> indices;
  std::vector<CollectiveSeries> all;
  for (std::size_t m = 0; m < run.meetings.size(); ++m) {
    if ((expected[m] >= 0) != judged) continue;
    const MatchedTransfer& meeting = run.meetings[m];
    const TracedCollective& what = run.collective(meeting);
    const auto [entry, is_new] =
        indices.try_emplace({what.operation, participants(run, meeting)}, all.size());
    if (is_new) all.push_back({what.operation, entry->first.second});
    CollectiveSeries& series = all[entry->second];
    series.meetings.push_back(m);
    series.bytes += static_cast<double>(what.bytes);
    series.measured += meeting.transfer();
    series.expected += std::max(expected[m], 0.0);
    series.is_complete &= run.is_complete(meeting);
  }
  std::ranges::stable_sort(all, {},
                           [](const CollectiveSeries& s) { return s.expected - s.measured; });
  return all;
}

/// Returns the time per step of the rank that spends the most in `series`. Transfers whose group is
/// unknown form one series, although different ranks run them at the same time.
Micros series_time_per_step(const TracedRun& run, const CollectiveSeries& series) {
  std::vector<Micros> times(run.traces.size());
  for (const std::size_t m : series.meetings)
    for (const MatchedTransfer::Member& member : run.meetings[m].members)
      times[member.trace] += run.meetings[m].transfer() / run.steps(run.traces[member.trace]);
  return std::ranges::max(times);
}

/// Estimates how much less the compute kernels would overlap with communication if some collectives
/// were faster. For each trace, stores the intervals in which those collectives transfer data, and
/// the fraction by which each interval would shrink.
class SavedTransfers {
 public:
  SavedTransfers(const TracedRun& run, const std::vector<Micros>& saved)
      : periods_(run.traces.size()) {
    for (std::size_t m = 0; m < saved.size(); ++m) {
      if (saved[m] <= 0) continue;
      const Micros transfer = run.meetings[m].transfer();
      for (const MatchedTransfer::Member& member : run.meetings[m].members) {
        const Micros end = run.traces[member.trace].ops[member.op].end;
        periods_[member.trace].push_back({end - transfer, end, saved[m] / transfer});
      }
    }
    for (std::vector<Period>& periods : periods_)
      std::ranges::stable_sort(periods, {}, &Period::end);
  }

  /// Returns the fraction of the kernel `op`'s time that would no longer overlap with a collective
  /// if the collectives were faster.
  double share_of(std::size_t trace, const DeviceOp& op) const {
    const std::vector<Period>& periods = periods_[trace];
    Micros freed = 0;
    for (auto period = std::ranges::upper_bound(periods, op.begin, {}, &Period::end);
         period != periods.end() && period->begin < op.end; ++period)
      freed += (std::min(period->end, op.end) - std::max(period->begin, op.begin)) * period->share;
    return freed > 0 ? std::min(freed / op.duration(), 1.0) : 0;
  }

 private:
  struct Period {
    Micros begin, end;
    double share;
  };
  std::vector<std::vector<Period>> periods_;
};

/// Sets `cause.ranks` to the ranks of the collectives in `all`, and `cause.cost` to the time per
/// step that would be saved if their transfers took the `expected` times.
void price_series(const TracedRun& run, const std::vector<CollectiveSeries>& all,
                  const std::vector<Micros>& expected, const Hardware* hardware, Cause& cause) {
  if (all.empty()) return;
  std::vector<Micros> saved(run.meetings.size());
  std::set<std::int64_t> ranks;
  for (const CollectiveSeries& series : all) {
    ranks.insert(series.ranks.begin(), series.ranks.end());
    for (const std::size_t m : series.meetings)
      saved[m] = std::max(run.meetings[m].transfer() - std::max(expected[m], 0.0), 0.0);
  }
  cause.ranks.assign(ranks.begin(), ranks.end());
  cause.evidence.resize(std::min(cause.evidence.size(), kMaxEvidence));
  if (!all.front().is_complete)
    cause.evidence.emplace_back("These times may include waiting for ranks without a trace.");
  // Also speed up the kernels that overlap with these collectives, because a faster collective
  // competes with them for SMs and memory bandwidth for less time.
  const SavedTransfers transfers(run, saved);
  const auto kernel = [&](std::size_t t, const DeviceOp& op) {
    return hardware != nullptr
               ? transfers.share_of(t, op) * hardware->loss_beside_collective(op.kernel_class)
               : 0;
  };
  cause.cost =
      time_saved(run, {.kernel = kernel, .transfer = [&](std::size_t m) { return saved[m]; }});
}

}  // namespace

std::vector<Micros> expected_transfers(const TracedRun& run, Hardware* hardware) {
  if (hardware == nullptr) {
    // Another group can show that a group is slow, but not that it is healthy: both may be slow.
    std::vector<Micros> fastest = fastest_other_groups(run);
    for (const CollectiveSeries& series : series_of(run, fastest, true))
      if (!series.is_slow())
        for (const std::size_t m : series.meetings) fastest[m] = kNoExpectation;
    return fastest;
  }
  std::vector<Micros> expected;
  for (const MatchedTransfer& meeting : run.meetings) {
    const TracedCollective& what = run.collective(meeting);
    const auto time =
        hardware->collective_time(what.operation, what.bytes, participants(run, meeting));
    expected.push_back(time ? time->value() * 1e6 : kNoExpectation);
  }
  return expected;
}

Cause slow_collectives(const TracedRun& run, const std::vector<Micros>& expected,
                       const Hardware* hardware) {
  Cause cause{.key = "slow_collective",
              .title = "collectives below the expected bandwidth",
              .advice =
                  "Run nccl-tests on these ranks. Look for a slow link, a missing NIC or "
                  "GPUDirect RDMA switched off (NCCL_DEBUG=INFO)."};
  std::vector<CollectiveSeries> slow = series_of(run, expected, true);
  std::erase_if(slow, [](const CollectiveSeries& series) { return !series.is_slow(); });
  for (const CollectiveSeries& series : slow)
    cause.evidence.push_back(
        "The " + series.name() + " has a bus bandwidth of " +
        series.bus_bandwidth(series.measured) + "; " +
        (hardware ? hardware->name() + " should give " : "another group has ") +
        series.bus_bandwidth(series.expected) + ".");
  price_series(run, slow, expected, hardware, cause);
  return cause;
}

Cause unjudged_communication(const TracedRun& run, const std::vector<Micros>& expected,
                             const Hardware* hardware) {
  Cause cause{.key = "communication",
              .title = "collectives of unknown expected bandwidth",
              .advice = hardware == nullptr
                            ? "Give --topology or --scenario, to learn whether a link is slow."
                            : "Judging them needs their sizes and groups, which PyTorch 2.3 and "
                              "later record, and the traces of both ends of each message.",
              .is_upper_bound = true};
  const std::vector<CollectiveSeries> all = series_of(run, expected, false);
  for (const CollectiveSeries& series : all) {
    if (series.measured < all.front().measured / 20) break;
    const bool has_rate = series.bytes > 0 && series.ranks.size() > 1 && !series.operation.empty();
    cause.evidence.push_back(
        "In each step, " + series.name() + " takes " +
        to_text(from_micros(series_time_per_step(run, series))) +
        (has_rate ? ", at a bus bandwidth of " + series.bus_bandwidth(series.measured) : "") + ".");
  }
  price_series(run, all, expected, hardware, cause);
  return cause;
}

}  // namespace stepcast
