// Counts the ranks and hosts of an nccl-tests run. Published logs often omit rank lines, so the
// count also uses the rank numbers and busbw / algbw, which depends on the number of ranks.
#include <algorithm>
#include <cmath>
#include <map>
#include <set>

#include "sim/apps/fit/calibration/nccl_tests_runs.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

// An upper bound on the rounding error of a printed bandwidth, in GB/s. nccl-tests prints two
// decimals.
constexpr double kBandwidthRounding = 0.0051;

struct RankRange {
  std::int64_t least = 1, most = kMaxUnlistedRanks;
  bool operator==(const RankRange&) const = default;
};

/// Returns the range of rank counts n that is consistent with the run's bandwidths: busbw / algbw
/// is (n - 1) / n, or twice that for an all-reduce. Returns the full range if the ratio does not
/// determine n.
RankRange ranks_by_bandwidth(const FoundRun& run, std::optional<CollectiveKind> op) {
  if (run.algbw < kLeastPreciseAlgbw || (!op && run.busbw == run.algbw)) return {};
  if (!op) op = run.busbw > run.algbw ? CollectiveKind::kAllReduce : CollectiveKind::kAllGather;
  if (busbw_factor(*op, 1) > 0) return {};
  const auto ranks_at = [&](double rounding) {
    const double share = (run.busbw + rounding) / (run.algbw - rounding) / busbw_factor(*op, 2) / 2;
    return 1 / std::clamp(1 - share, 1.0 / kMaxUnlistedRanks, 1.0);
  };
  const RankRange range{.least = std::llround(std::ceil(ranks_at(-kBandwidthRounding))),
                        .most = std::llround(std::floor(ranks_at(kBandwidthRounding)))};
  const bool is_of_op = range.least <= range.most && range.least < kMaxUnlistedRanks;
  return is_of_op ? range : RankRange{};
}

/// Returns whether `ranks` is consistent with a layout in which each host runs `per_host`
/// consecutive ranks. A rank's device must be its local index on the host, or 0 (as when each
/// process sees only one GPU).
bool fills_hosts_of(const std::vector<FoundRun::Rank>& ranks, std::int64_t per_host) {
  std::map<std::string_view, std::int64_t> blocks;
  std::map<std::int64_t, std::string_view> hosts;
  return std::ranges::all_of(ranks, [&](const FoundRun::Rank& rank) {
    const std::int64_t block = rank.number / per_host;
    return blocks.emplace(rank.host, block).first->second == block &&
           hosts.emplace(block, rank.host).first->second == rank.host &&
           (rank.device == 0 || rank.device == rank.number % per_host);
  });
}

/// Returns the job sizes in `range` that are consistent with the listed `ranks`, as a map from the
/// total rank count to the possible host counts. The map is not exhaustive: it has only enough
/// entries to show whether the job size is ambiguous.
std::map<std::int64_t, std::set<std::int64_t>> layouts_in(const std::vector<FoundRun::Rank>& ranks,
                                                          RankRange range) {
  std::map<std::int64_t, std::set<std::int64_t>> layouts;
  for (std::int64_t per_host = 1; per_host <= kMaxRanksPerProcess; ++per_host) {
    if (!fills_hosts_of(ranks, per_host)) continue;
    const std::int64_t fewest = (range.least + per_host - 1) / per_host;
    for (const std::int64_t hosts : {fewest, fewest + 1})
      if (hosts * per_host <= range.most) layouts[hosts * per_host].insert(hosts);
  }
  return layouts;
}

}  // namespace

RunSize size_of_run(const FoundRun& run, const NcclTestsHints& hints,
                    std::optional<CollectiveKind> op) {
  std::set<std::string_view> hosts;
  std::set<std::int64_t> groups;
  for (const FoundRun::Rank& rank : run.ranks) hosts.insert(rank.host), groups.insert(rank.group);
  const std::int64_t listed = std::ssize(run.ranks);
  RunSize size{.ranks = hints.ranks.value_or(listed),
               .hosts = hints.hosts.value_or(std::ssize(hosts))};
  // --gpus applies to all logs of a command, but must not replace what one of them states.
  if (hints.ranks && (*hints.ranks < listed || groups.size() > 1))
    size.missing = "lists " + counted(listed, "rank") + " in " +
                   counted(std::ssize(groups), "group") + ", which --gpus " +
                   std::to_string(*hints.ranks) + " does not describe; remove that option";
  if (listed == 0 || (hints.ranks && hints.hosts) || !size.missing.empty()) return size;

  const std::int64_t numbered = std::max(listed, run.ranks.back().number + 1);
  RankRange range = groups.size() > 1 ? RankRange{} : ranks_by_bandwidth(run, op);
  if (range.most < numbered) range = {};
  // Assume that the last listed rank is the job's highest rank, with two exceptions: (1) busbw /
  // algbw implies more ranks; (2) the list ends in "..." and busbw / algbw says nothing about the
  // rank count.
  const bool may_go_on = run.ranks_end_with_ellipsis && range == RankRange{};
  if (range.least <= numbered && !may_go_on) range.most = numbered;
  range.least = std::max(range.least, numbered);
  if (hints.ranks) range = {*hints.ranks, *hints.ranks};
  if (range.most <= listed) return size;

  const std::string incomplete = "lists only " + counted(listed, "rank");
  if (groups.size() > 1) {
    size.missing = incomplete + ", so the groups of NCCL_TESTS_SPLIT are unknown; use the full log";
    return size;
  }
  auto layouts = layouts_in(run.ranks, range);
  if (hints.hosts)
    std::erase_if(layouts,
                  [&](const auto& layout) { return !layout.second.contains(*hints.hosts); });
  if (range.least < range.most && layouts.size() != 1) {
    size.missing = incomplete + " of at least " + std::to_string(range.least) +
                   "; give the whole log, or pass --gpus and --nodes to calibrate-network";
    return size;
  }
  size.ranks = layouts.empty() ? range.least : layouts.begin()->first;
  if (hints.hosts) return size;
  if (!layouts.empty() && layouts.begin()->second.size() == 1)
    size.hosts = *layouts.begin()->second.begin();
  else
    size.missing = incomplete + " of " + std::to_string(size.ranks) +
                   ", so the number of nodes is unknown; give the whole log, or pass --gpus " +
                   std::to_string(size.ranks) + " and --nodes to calibrate-network";
  return size;
}

}  // namespace stepcast
