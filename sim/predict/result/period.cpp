#include "sim/predict/result/period.h"

#include <algorithm>
#include <cmath>
#include <functional>

#include "sim/predict/step_ops.h"
#include "sim/program/channels.h"
#include "sim/program/traffic.h"

namespace stepcast {
namespace {

/// Adds `weight` times the entries of `shares` to those of the same name in `mean`, and sorts
/// `mean` by descending time.
void add_weighted_shares(const std::vector<Share>& shares, double weight,
                         std::vector<Share>& mean) {
  for (const Share& share : shares) {
    auto same = std::ranges::find(mean, share.name, &Share::name);
    if (same == mean.end()) same = mean.insert(same, {share.name, Seconds(0)});
    same->time += share.time * weight;
  }
  std::ranges::stable_sort(mean, std::greater<>(), &Share::time);
}

const Report& usual_of(const std::vector<StepReport>& steps) {
  return std::ranges::max_element(steps, {}, &StepReport::times)->report;
}
const Report& slowest_of(const std::vector<StepReport>& steps) {
  const auto time = [](const StepReport& step) { return step.report.step_time; };
  return std::ranges::max_element(steps, {}, time)->report;
}

}  // namespace

Report mean_over_period(const std::vector<StepReport>& steps) {
  if (steps.size() == 1) return steps.front().report;
  double count = 0;
  for (const StepReport& step : steps) count += static_cast<double>(step.times);
  const auto mean = [&](auto time_of) {
    Seconds sum;
    for (const StepReport& step : steps)
      sum += time_of(step.report) * (static_cast<double>(step.times) / count);
    return sum;
  };
  Report report = slowest_of(steps);
  for (const auto time : {&Report::step_time, &Report::draws_from, &Report::draws_to})
    report.*time = mean([&](const Report& step) { return step.*time; });
  // A fraction of the step time counts as much as its step lasts.
  for (const auto share : {&Report::input_sigma, &Report::cpu_load, &Report::communication_share})
    report.*share =
        mean([&](const Report& step) { return step.step_time * step.*share; }) / report.step_time;
  for (std::size_t d = 0; d < report.devices.size(); ++d)
    report.devices[d].compute = mean([&](const Report& step) { return step.devices[d].compute; });
  report.compute.clear();
  report.idle.clear();
  for (const auto& [step, times] : steps) {
    add_weighted_shares(step.compute, static_cast<double>(times) / count, report.compute);
    add_weighted_shares(step.idle, static_cast<double>(times) / count, report.idle);
    report.grade = worst(report.grade, step.grade);
  }
  return report;
}

std::optional<SitesReport> sites_report(const Scenario& scenario, const Job& job,
                                        const std::vector<StepReport>& steps) {
  const std::int64_t sites = scenario.plan.sites;
  if (sites == 1) return {};
  SitesReport report{.period = 0,
                     .usual_step = usual_of(steps).step_time,
                     .slowest_step = slowest_of(steps).step_time,
                     .sent = Bytes(0),
                     .count = sites};
  for (const StepReport& step : steps) report.period += step.times;
  // A site pushes its bytes to dedicated servers once, like a member of a ring of two.
  const ParameterServers& servers = scenario.plan.servers;
  const bool pushes = servers.count > 0 && !servers.on_workers;
  const auto members = static_cast<std::size_t>(pushes ? 2 : sites);
  double sum = 0;
  visit_step_ops(job, [&](const Program& program, const Op& op, double times) {
    if (const auto channel = channel_of(op.what); channel && row_of(program, *channel).joins_sites)
      sum += bytes_sent(op.what, members) * times * static_cast<double>(report.period);
  });
  const BetweenSites& rule = scenario.plan.between_sites;
  if (rule.pattern == BetweenSites::Pattern::kGossip)
    report.gossip = gossip_speed(gossip_graph_of(rule), sites);
  report.sent = Bytes(std::llround(sum / static_cast<double>(sites)));
  return report;
}

}  // namespace stepcast
