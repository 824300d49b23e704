#include "sim/predict/result/period.h"

#include <algorithm>
#include <functional>

#include "sim/program/channels.h"

namespace stepcast {
namespace {

class Mean {
 public:
  explicit Mean(const std::vector<StepReport>& steps) : steps_(steps) {
    for (const StepReport& step : steps) count_ += static_cast<double>(step.times);
  }

  template <typename Value>
  Value of(Value Report::*member) const {
    Value sum{};
    for (const StepReport& step : steps_) sum += step.report.*member * weight(step);
    return sum;
  }
  /// Averages the time breakdown `member` over the steps, weighted by how often each step occurs.
  /// Entries are matched by name, and the result is sorted by descending time.
  std::vector<Share> of_shares(std::vector<Share> Report::*member) const {
    std::vector<Share> mean;
    for (const StepReport& step : steps_)
      for (const Share& share : step.report.*member) {
        auto same = std::ranges::find(mean, share.name, &Share::name);
        if (same == mean.end()) same = mean.insert(same, {share.name, Seconds(0)});
        same->time += share.time * weight(step);
      }
    std::ranges::stable_sort(mean, std::greater<>(), &Share::time);
    return mean;
  }
  double weight(const StepReport& step) const { return static_cast<double>(step.times) / count_; }

 private:
  const std::vector<StepReport>& steps_;
  double count_ = 0;
};

/// Returns the bytes that a rank sends to other sites (groups of replicas, as in DiLoCo) when it
/// executes the op `what`. For an all-reduce over n sites, uses the lower bound of 2 (n - 1) / n
/// times the tensor size.
double sent(const What& what, double sites) {
  if (const auto* collective = std::get_if<Collective>(&what))
    return 2 * (sites - 1) / sites * static_cast<double>(collective->size.value());
  if (const auto* send = std::get_if<Send>(&what)) return static_cast<double>(send->size.value());
  return 0;
}

/// Returns the bytes that a rank of `program` sends to other sites in `period` steps.
double sent_between_sites(const Program& program, double sites, std::int64_t period) {
  double sum = 0;
  for (const Call& call : program.calls) {
    const Block& block = program.blocks[call.block];
    if (block.last != 0) continue;  // Skip blocks that run only in the first steps of training.
    const std::int64_t times = period / block.period;
    for (const Op& op : block.ops)
      if (const auto channel = channel_of(op.what);
          channel && row_of(program, *channel).report_key == "sites")
        sum += sent(op.what, sites) * static_cast<double>(times);
  }
  return sum;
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
  const Mean mean(steps);
  Report report = slowest_of(steps);
  for (Seconds Report::*time : {&Report::step_time, &Report::draws_from, &Report::draws_to})
    report.*time = mean.of(time);
  report.input_sigma = report.cpu_load = 0;
  for (const StepReport& step : steps) {
    const double share = mean.weight(step) * (step.report.step_time / report.step_time);
    report.input_sigma += share * step.report.input_sigma;
    report.cpu_load += share * step.report.cpu_load;
  }
  report.communication_share = mean.of(&Report::communication_share);
  report.compute = mean.of_shares(&Report::compute);
  report.idle = mean.of_shares(&Report::idle);
  for (std::size_t d = 0; d < report.devices.size(); ++d) {
    report.devices[d].compute = Seconds(0);
    for (const StepReport& step : steps)
      report.devices[d].compute += step.report.devices[d].compute * mean.weight(step);
  }
  for (const StepReport& step : steps) report.grade = worst(report.grade, step.report.grade);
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
  std::vector<double> ranks(job.programs.size());
  for (const RankPlace& place : job.ranks) ++ranks[place.program];
  double sum = 0;
  for (std::size_t p = 0; p < ranks.size(); ++p)
    sum +=
        ranks[p] * sent_between_sites(job.programs[p], static_cast<double>(sites), report.period);
  const BetweenSites& rule = scenario.plan.between_sites;
  if (rule.pattern == BetweenSites::Pattern::kGossip)
    report.gossip = gossip_speed(gossip_graph_of(rule), sites);
  report.sent = Bytes(static_cast<std::int64_t>(sum / static_cast<double>(sites)));
  return report;
}

}  // namespace stepcast
