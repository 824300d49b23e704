// `stepcast collective --concurrent`: what groups get together, beside what each gets alone.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <deque>
#include <span>

#include "sim/base/plain_text.h"
#include "sim/network/bench/concurrent_bench.h"
#include "sim/network/busy_links.h"
#include "sim/predict/result/network_notes.h"
#include "tools/cli/collective_sweep.h"

namespace stepcast::cli {
namespace {

/// Groups of equal size with equal times.
struct AlikeGroups {
  std::int64_t size = 0;  ///< of the message
  std::size_t first = 0;  ///< the group with the lowest number
  std::int64_t count = 0;
  ConcurrentBench::Outcome outcome;
};

bool alike(const ConcurrentBench::Outcome& a, const ConcurrentBench::Outcome& b) {
  constexpr double kRounding = 1e-9;
  const auto same = [](Seconds x, Seconds y) {
    return std::abs(x.value() - y.value()) <= kRounding * x.value();
  };
  return a.alone.algorithm == b.alone.algorithm && a.alone.protocol == b.alone.protocol &&
         same(a.alone.uncontended, b.alone.uncontended) && same(a.together, b.together);
}

std::vector<AlikeGroups> fold_alike(const ConcurrentBench& bench, std::int64_t size,
                                    const std::vector<ConcurrentBench::Outcome>& outcomes) {
  std::vector<AlikeGroups> rows;
  for (std::size_t group = 0; group < outcomes.size(); ++group) {
    const auto row = std::find_if(rows.begin(), rows.end(), [&](const AlikeGroups& other) {
      return bench.groups()[other.first].size() == bench.groups()[group].size() &&
             alike(other.outcome, outcomes[group]);
    });
    if (row != rows.end())
      ++row->count;
    else
      rows.push_back({.size = size, .first = group, .count = 1, .outcome = outcomes[group]});
  }
  return rows;
}

/// The groups on one draw of hashed ways.
struct ConcurrentDraw {
  Fabric fabric;
  ConcurrentBench bench;

  ConcurrentDraw(const CollectiveSetup& setup, const std::string& split, std::uint64_t draw)
      : fabric(setup.fabric(draw)),
        bench(fabric,
              split_ranks(first_gpus(fabric, setup.gpus, setup.per_node), parse_rank_split(split)),
              setup.op, setup.settings.choice) {}
};

struct Together {
  std::vector<ConcurrentBench::Outcome> outcomes;
  const ConcurrentDraw* draw = nullptr;

  Seconds makespan() const {
    Seconds latest(0);
    for (const auto& outcome : outcomes) latest = std::max(latest, outcome.together);
    return latest;
  }
};

struct ConcurrentResults {
  std::vector<Figures> rows;
  std::vector<SweptLink> hot_links;  ///< at the largest size
  bool has_collisions = false;       ///< whether the times include the mean ECMP collisions
};

std::vector<SweptLink> hot_links(const CollectiveSetup& setup, const Together& run,
                                 std::int64_t size) {
  const ConcurrentBench& bench = run.draw->bench;
  std::vector<std::size_t> group_of;
  const std::vector<FlowPlan> plans =
      bench.transfers(setup.network, Bytes(size), setup.settings, group_of);
  std::vector<SweptLink> links;
  for (const BusyLink& link :
       busiest_links(run.draw->fabric, setup.network, plans, run.makespan())) {
    SweptLink& loaded = links.emplace_back(SweptLink{
        std::string(link.place), run.draw->fabric.link_name(link.link), link.alike, link.busy});
    for (const std::size_t plan : link.loaded_by) {
      const std::int64_t first = bench.groups()[group_of[plan]].front();
      if (std::ranges::find(loaded.first_gpus, first) == loaded.first_gpus.end())
        loaded.first_gpus.push_back(first);
    }
  }
  return links;
}

/// Returns, for example, "groups that begin at GPU 0, 1, 2, 3 and 5 more".
std::string groups_text(std::span<const std::int64_t> first_gpus) {
  const std::size_t count = first_gpus.size(), named = std::min<std::size_t>(count, 4);
  return fmt::format("groups that begin at GPU {}{}", fmt::join(first_gpus.first(named), ", "),
                     named < count ? fmt::format(" and {} more", count - named) : "");
}

Figures alike_group_figures(const CollectiveSetup& setup, const ConcurrentBench& bench,
                            const AlikeGroups& row) {
  const auto& group = bench.groups()[row.first];
  const double factor = busbw_factor(setup.op, static_cast<int>(group.size()));
  const Seconds alone = row.outcome.alone.uncontended, together = row.outcome.together;
  return {{"size_bytes", row.size},
          {"groups", row.count},
          {"ranks", group.size()},
          {"first_gpu", group.front()},
          {"alone_us", alone.value() * 1e6},
          {"time_us", together.value() * 1e6},
          {"slowdown", alone.value() > 0 ? together / alone : 1.0},
          {"alone_busbw_gb_s", algorithm_bandwidth(row.size, alone) * factor},
          {"algbw_gb_s", algorithm_bandwidth(row.size, together)},
          {"busbw_gb_s", algorithm_bandwidth(row.size, together) * factor},
          {"algorithm", name_of(row.outcome.alone.algorithm)},
          {"protocol", name_of(row.outcome.alone.protocol)},
          {"grade", name_of(setup.network.grade)}};
}

std::string concurrent_text(const CollectiveSetup& setup, const ConcurrentResults& results) {
  std::string text;
  if (results.has_collisions)
    text += fmt::format(
        "# routes are hashed (ECMP): \"together\" is the slowest group, as a mean over all "
        "seeds\n# {}\n",
        kLosslessNote);
  text += nccl_table(results.rows, {{"size_bytes", "size", "(B)", 16},
                                    {"groups", "groups", "", 7},
                                    {"ranks", "ranks", "", 6},
                                    {"first_gpu", "first GPU", "", 9},
                                    {"algorithm", "algorithm", "", 9},
                                    {"protocol", "protocol", "", 9},
                                    {"alone_us", "time alone", "(us)", 12, 2},
                                    {"time_us", "together", "(us)", 12, 2},
                                    {"alone_busbw_gb_s", "busbw alone", "(GB/s)", 12, 2},
                                    {"busbw_gb_s", "together", "(GB/s)", 10, 2},
                                    {"slowdown", "slowdown", "", 9, 3}});
  if (!setup.network.note.empty()) text += fmt::format("# {}\n", setup.network.note);
  for (const SweptLink& link : results.hot_links)
    text += fmt::format("# utilization at the last size: {:5.1f} %  {}: {}\n", 100 * link.busy,
                        link.name, groups_text(link.first_gpus));
  return text;
}

}  // namespace

Answer concurrent_answer(const CollectiveSetup& setup, const std::string& split) {
  if (!setup.further_networks.empty())
    throw Error(ErrorKind::kUnsupported,
                "--concurrent: the first " + std::to_string(setup.gpus) + " GPUs of topology \"" +
                    setup.topology.name +
                    "\" span several generations, which is not supported for concurrent groups; "
                    "reduce --gpus to one generation (stepcast jobs supports several)");
  const MessageSweep simulated = run_message_sweep(setup, parse_rank_split(split));
  std::deque<ConcurrentDraw> draws;
  do draws.emplace_back(setup, split, draws.size());
  while (std::ssize(draws) <
         (setup.by_message ? std::ssize(simulated) : draws.front().fabric.num_route_draws()));
  const ConcurrentBench& bench = draws.front().bench;
  ConcurrentResults table;
  table.has_collisions = !setup.by_message && draws.front().fabric.has_hashed_cables();
  for (const std::int64_t size : setup.sizes) {
    std::vector<Together> runs;
    for (const ConcurrentDraw& draw : draws)
      runs.push_back({setup.by_message ? simulated[runs.size()].at(size)
                                       : draw.bench.run(setup.network, Bytes(size), setup.settings),
                      &draw});
    std::ranges::stable_sort(runs, {}, &Together::makespan);
    const Together& middle = runs[runs.size() / 2];
    for (const AlikeGroups& row : fold_alike(bench, size, middle.outcomes))
      table.rows.push_back(alike_group_figures(setup, bench, row));
    if (size == setup.sizes.back()) table.hot_links = hot_links(setup, middle, size);
  }
  const std::string groups =
      fmt::format(" in {} at once ({})", counted(std::ssize(bench.groups()), "group"), split);
  return collective_answer({sweep_setup_figures(setup, table.has_collisions),
                            {"concurrent", split},
                            {"groups", bench.groups().size()},
                            {"results", table.rows},
                            {"hot_links", list_of(table.hot_links, swept_link_figures)}},
                           sweep_heading(setup, groups), concurrent_text(setup, table));
}

}  // namespace stepcast::cli
