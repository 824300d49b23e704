// `stepcast collective --concurrent`: what groups get together, beside what each gets alone.
#include <algorithm>
#include <cmath>
#include <deque>

#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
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
  std::vector<AlikeGroups> rows;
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

/// "GPUs 0, 1, 2 and 5 more"
std::string groups_text(const std::vector<std::int64_t>& first_gpus) {
  constexpr std::size_t kNamed = 4;
  std::string text = "groups that begin at GPU ";
  for (std::size_t i = 0; i < std::min(kNamed, first_gpus.size()); ++i)
    text += (i == 0 ? "" : ", ") + std::to_string(first_gpus[i]);
  if (first_gpus.size() > kNamed)
    text += " and " + std::to_string(first_gpus.size() - kNamed) + " more";
  return text;
}

/// A row as it is printed.
struct BenchFigures {
  std::int64_t ranks = 0, first_gpu = 0;
  double alone_us = 0, time_us = 0, slowdown = 1;
  double alone_busbw = 0, algbw = 0, busbw = 0;  ///< GB/s
};

BenchFigures figures_of(const CollectiveSetup& setup, const ConcurrentBench& bench,
                        const AlikeGroups& row) {
  const auto& group = bench.groups()[row.first];
  const double factor = busbw_factor(setup.op, static_cast<int>(group.size()));
  const Seconds alone = row.outcome.alone.uncontended, together = row.outcome.together;
  return {.ranks = static_cast<std::int64_t>(group.size()),
          .first_gpu = group.front(),
          .alone_us = alone.value() * 1e6,
          .time_us = together.value() * 1e6,
          .slowdown = alone.value() > 0 ? together / alone : 1.0,
          .alone_busbw = algorithm_bandwidth(row.size, alone) * factor,
          .algbw = algorithm_bandwidth(row.size, together),
          .busbw = algorithm_bandwidth(row.size, together) * factor};
}

std::string to_json(const CollectiveSetup& setup, const std::string& split,
                    const ConcurrentBench& bench, const ConcurrentResults& table) {
  JsonWriter json;
  json.begin_object();
  write_sweep_setup(json, setup);
  json.member("concurrent", split);
  json.member("groups", static_cast<std::int64_t>(bench.groups().size()));
  json.key("results");
  json.begin_array();
  for (const AlikeGroups& row : table.rows) {
    const BenchFigures figures = figures_of(setup, bench, row);
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("size_bytes", row.size);
    json.member("groups", row.count);
    json.member("ranks", figures.ranks);
    json.member("first_gpu", figures.first_gpu);
    json.member("alone_us", figures.alone_us);
    json.member("time_us", figures.time_us);
    json.member("slowdown", figures.slowdown);
    json.member("alone_busbw_gb_s", figures.alone_busbw);
    json.member("algbw_gb_s", figures.algbw);
    json.member("busbw_gb_s", figures.busbw);
    json.member("algorithm", name_of(row.outcome.alone.algorithm));
    json.member("protocol", name_of(row.outcome.alone.protocol));
    json.member("grade", name_of(setup.network.grade));
    json.end_object();
  }
  json.end_array();
  write_swept_links(json, table.hot_links);
  json.end_object();
  return json.text();
}

std::string to_table(const CollectiveSetup& setup, const std::string& split,
                     const ConcurrentBench& bench, const ConcurrentResults& table) {
  std::string text = sweep_heading(
      setup, " in " + counted(std::ssize(bench.groups()), "group") + " at once (" + split + ")");
  if (table.has_collisions)
    text += std::string(
                "# routes are hashed (ECMP): \"together\" is the slowest group, as a mean over all "
                "seeds\n# ") +
            kLosslessNote + "\n";
  text += printed("#%15s %7s %6s %9s %9s %9s %12s %12s %12s %10s %9s\n", "size", "groups", "ranks",
                  "first GPU", "algorithm", "protocol", "time alone", "together", "busbw alone",
                  "together", "slowdown");
  text += printed("#%15s %7s %6s %9s %9s %9s %12s %12s %12s %10s %9s\n", "(B)", "", "", "", "", "",
                  "(us)", "(us)", "(GB/s)", "(GB/s)", "");
  for (const AlikeGroups& row : table.rows) {
    const BenchFigures figures = figures_of(setup, bench, row);
    text += printed(
        "%16lld %7lld %6lld %9lld %9s %9s %12.2f %12.2f %12.2f %10.2f %9.3f\n",
        static_cast<long long>(row.size), static_cast<long long>(row.count),
        static_cast<long long>(figures.ranks), static_cast<long long>(figures.first_gpu),
        name_of(row.outcome.alone.algorithm).data(), name_of(row.outcome.alone.protocol).data(),
        figures.alone_us, figures.time_us, figures.alone_busbw, figures.busbw, figures.slowdown);
  }
  if (!setup.network.note.empty()) text += "# " + setup.network.note + "\n";
  for (const SweptLink& loaded : table.hot_links)
    text += printed("# utilization at the last size: %5.1f %%  ", 100 * loaded.busy) + loaded.name +
            ": " + groups_text(loaded.first_gpus) + "\n";
  return text;
}

}  // namespace

std::string concurrent_collectives(const CollectiveSetup& setup, const std::string& split,
                                   bool json) {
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
    const auto of_size = fold_alike(bench, size, middle.outcomes);
    table.rows.insert(table.rows.end(), of_size.begin(), of_size.end());
    if (size == setup.sizes.back()) table.hot_links = hot_links(setup, middle, size);
  }
  return json ? to_json(setup, split, bench, table) : to_table(setup, split, bench, table);
}

}  // namespace stepcast::cli
