#include "tools/cli/collective_sweep.h"

#include <algorithm>
#include <cmath>
#include <deque>

#include "sim/network/busy_links.h"
#include "sim/predict/result/step_report.h"

namespace stepcast::cli {
namespace {

/// The network as routed with one ECMP seed, and the collective benchmark that runs on it.
struct Draw {
  Fabric fabric;
  CollectiveBench bench;

  Draw(const CollectiveSetup& setup, std::uint64_t draw)
      : fabric(setup.fabric(draw)),
        bench(fabric, first_gpus(fabric, setup.gpus, setup.per_node), setup.op,
              setup.settings.choice) {}
};

struct Planned {
  FlowPlan plan;
  const Draw* draw = nullptr;
};

SweptSize swept(const CollectiveSetup& setup, std::int64_t size,
                const std::vector<Planned>& sorted) {
  const std::size_t count = sorted.size();
  SweptSize row{.size = size, .plan = sorted[count / 2].plan};
  row.plan.links = {};
  const Seconds time = row.plan.uncontended;
  const auto time_with = [&](const Planned& planned, HashOutcome hash) {
    if (!planned.draw->fabric.has_hashed_cables()) return planned.plan.uncontended;
    CollectiveSetup other = setup;
    other.settings.hash = hash;
    return other.plan(planned.draw->bench, Bytes(size)).uncontended;
  };
  const Seconds spread = time_with(sorted[count - 1 - count / 10], HashOutcome::kHigh) -
                         time_with(sorted[count / 10], HashOutcome::kLow);
  // Convert the spread over ECMP outcomes into a relative standard deviation, as step reports do.
  // The 10th and 90th percentiles of a normal distribution are 2 * 1.28 standard deviations apart.
  const double routes = time > Seconds(0) ? spread / time / (2 * 1.28) : 0;
  const double machine = sigma_of(setup.network, name_of(setup.op), Bytes(size));
  const double half = kSigmasOf90Percent * std::sqrt(machine * machine + routes * routes);
  row.low = time * std::max(0.0, 1 - half);
  row.high = time * (1 + half);
  row.algbw_gb_s = algorithm_bandwidth(size, time);
  return row;
}

std::vector<SweptLink> hot_links(const CollectiveSetup& setup, const Planned& planned,
                                 std::int64_t size) {
  const std::vector<FlowPlan> transfers =
      planned.draw->bench.transfers(setup.network, Bytes(size), setup.settings);
  std::vector<SweptLink> links;
  for (const BusyLink& link :
       busiest_links(planned.draw->fabric, setup.network, transfers, planned.plan.uncontended))
    links.push_back({.place = std::string(link.place),
                     .name = planned.draw->fabric.link_name(link.link),
                     .alike = link.alike,
                     .busy = link.busy});
  return links;
}

}  // namespace

Sweep run_sweep(const CollectiveSetup& setup) {
  std::deque<Draw> draws;
  draws.emplace_back(setup, 0);
  const int count = draws.front().fabric.num_route_draws();
  for (int draw = 1; draw < count; ++draw)
    draws.emplace_back(setup, static_cast<std::uint64_t>(draw));
  const double factor = busbw_factor(setup.op, draws.front().bench.num_ranks());
  Sweep sweep{.route_draws = count, .has_collisions = draws.front().fabric.has_hashed_cables()};
  for (const std::int64_t size : setup.sizes) {
    std::vector<Planned> plans;
    for (const Draw& draw : draws) plans.push_back({setup.plan(draw.bench, Bytes(size)), &draw});
    std::ranges::stable_sort(plans, {}, [](const Planned& p) { return p.plan.uncontended; });
    SweptSize& row = sweep.sizes.emplace_back(swept(setup, size, plans));
    row.busbw_gb_s = row.algbw_gb_s * factor;
    if (size == setup.sizes.back())
      sweep.hot_links = hot_links(setup, plans[plans.size() / 2], size);
  }
  return sweep;
}

}  // namespace stepcast::cli
