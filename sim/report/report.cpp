// Figures from a simulation: means over ranks, utilisation, money.
#include "sim/report/report.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <ranges>
#include <set>
#include <string_view>
#include <utility>

#include "sim/base/printed.h"
#include "sim/cost/cost_model.h"
#include "sim/plan/step_flops.h"
#include "sim/predict/hardware.h"
#include "sim/predict/step_limits.h"
#include "sim/report/expectation.h"
#include "sim/report/open_switches.h"
#include "sim/report/period.h"
#include "sim/report/rank_mean.h"
#include "sim/report/run_step.h"
#include "sim/scenario/rank_placement.h"
#include "sim/scenario/stack_domain.h"

namespace stepcast {
namespace {

/// Of the power limit, drawn by a GPU while kernels run: large GEMMs reach the limit, memory-bound
/// kernels 80 % of it (H200 and B200, long metered loops of published GEMM and attention tables).
constexpr double kBusyPower = 0.9;

void sort_shares(std::vector<Share>& shares) {
  std::erase_if(shares, [](const Share& share) { return share.time <= Seconds(0); });
  std::stable_sort(shares.begin(), shares.end(),
                   [](const Share& a, const Share& b) { return a.time > b.time; });
}

std::vector<Share> compute_shares(const Simulation& simulation) {
  std::vector<Share> shares;
  for (const KernelInfo& row : kernel_table()) {
    const Seconds time = mean_over_ranks(simulation, [&](const RankReport& rank) {
      return rank.compute_by_kind.empty()
                 ? Seconds(0)
                 : rank.compute_by_kind[static_cast<std::size_t>(row.kind)];
    });
    const auto same = std::find_if(shares.begin(), shares.end(), [&](const Share& share) {
      return share.name == row.report_class;
    });
    if (same != shares.end())
      same->time += time;
    else
      shares.push_back({std::string(row.report_class), time});
  }
  sort_shares(shares);
  return shares;
}

/// A line for each report key of the programs' channels. Where stages of a pipeline meet, the line
/// has the time in which bytes move, and waiting for the others is the bubble.
std::vector<Share> idle_shares(const Scenario& scenario, const Job& job,
                               const Simulation& simulation) {
  std::vector<Share> shares;
  std::set<std::string_view> keys;
  Seconds bubble;
  for (const Program& program : job.programs)
    for (const ChannelRow& channel : program.channels) {
      if (!keys.insert(channel.report_key).second) continue;
      const auto mean = [&](Seconds ChannelWait::*part) {
        return mean_over_ranks(simulation, [&](const RankReport& rank) {
          return rank.time.wait(channel.report_key).*part;
        });
      };
      Seconds time = mean(&ChannelWait::time);
      if (channel.joins_stages && (scenario.plan.pp > 1 || channel.kind != ChannelKind::kGroup)) {
        const Seconds moving = mean(&ChannelWait::moving);
        bubble += time - moving;
        time = moving;
      }
      const bool between_stages = channel.joins_stages && channel.kind != ChannelKind::kGroup;
      shares.push_back(
          {between_stages ? channel.report_key + " transfers" : channel.report_line, time});
    }
  shares.push_back({"pipeline bubble", bubble});
  const auto mean = [&](Seconds TimeByCause::*member) {
    return mean_over_ranks(simulation, [&](const RankReport& rank) { return rank.time.*member; });
  };
  shares.push_back({"waiting for the CPU", mean(&TimeByCause::wait_host)});
  // The tail is a difference of two sums, which rounding keeps from being exactly zero.
  if (const Seconds tail = mean(&TimeByCause::tail); tail > simulation.step_time * 1e-9)
    shares.push_back({"waiting for the last rank", tail});
  sort_shares(shares);
  return shares;
}

/// GEMM and attention flops that one rank executes in one step.
Flops executed_flops(const Program& program) {
  std::vector<Flops> of_block(program.blocks.size());
  for (std::size_t b = 0; b < program.blocks.size(); ++b)
    for (const Op& op : program.blocks[b].ops)
      if (const auto* compute = std::get_if<Compute>(&op.what))
        if (info(compute->kernel.kind).family != KernelFamily::kMemoryBound)
          of_block[b] += flops_of(compute->kernel);
  Flops sum;
  for (const Call& call : program.calls) sum += of_block[call.block];
  return sum;
}

Flops executed_flops(const Job& job) {
  std::vector<double> ranks(job.programs.size());
  for (const RankPlace& place : job.ranks) ++ranks[place.program];
  Flops sum;
  for (std::size_t p = 0; p < job.programs.size(); ++p)
    sum += executed_flops(job.programs[p]) * ranks[p];
  return sum;
}

/// Every step of `mix` must have a job.
Flops mean_executed_flops(const StepMix& mix) {
  Flops sum;
  double count = 0;
  for (const SimulatedStep& step : mix.steps) {
    sum += executed_flops(*step.job) * static_cast<double>(step.times);
    count += static_cast<double>(step.times);
  }
  return sum / count;
}

double communication_share(const Simulation& simulation) {
  const Seconds network = mean_over_ranks(simulation, [](const RankReport& rank) {
    Seconds sum;
    for (const ChannelWait& wait : rank.time.waits)
      sum += wait.joins_stages ? wait.moving : wait.time;
    return sum;
  });
  return network / simulation.step_time;
}

/// Relative one-sigma of the step: parts timed by one profile are off together, profiles apart. The
/// stack's sigma is that of steps with kernels measured on their device; others add their own.
double step_sigma(const Scenario& scenario, const Simulation& simulation,
                  const std::vector<OpenSwitch>& switches) {
  const double share = communication_share(simulation);
  const double compute = (1 - share) * stack_sigma(scenario);
  const double communication = share * scenario.network_profile.relative_sigma;
  const double kernels =
      mean_over_ranks(simulation, [](const RankReport& rank) { return rank.unmeasured_sigma; }) /
      simulation.step_time;
  // Draws beyond the outer tenths lie 1.28 standard deviations from the middle.
  const double routes =
      (simulation.draws_to - simulation.draws_from) / simulation.step_time / (2 * 1.28);
  double variance =
      compute * compute + communication * communication + kernels * kernels + routes * routes;
  for (const OpenSwitch& open : switches) variance += open.relative_sigma * open.relative_sigma;
  return std::sqrt(variance);
}

void add_time(const Scenario& scenario, const Simulation& simulation, Report& report) {
  report.step_time = simulation.step_time;
  report.route_draws = simulation.route_draws;
  report.draws_from = simulation.draws_from;
  report.draws_to = simulation.draws_to;
  report.open_switches = open_switches(scenario, simulation);
  report.input_sigma = step_sigma(scenario, simulation, report.open_switches);
  report.communication_share = communication_share(simulation);
  report.cpu_load =
      mean_over_ranks(simulation, [](const RankReport& rank) { return rank.cpu_work; }) /
      simulation.step_time;
  report.warning = stack_warning(scenario);
  report.grade = prediction_grade(scenario, simulation);
}

void add_speed(const Scenario& scenario, Flops executed, Report& report) {
  const double tokens = step_tokens(scenario.model, scenario.training);
  const double gpus = static_cast<double>(num_gpus(report));
  FlopsPerSec peak{};
  for (std::uint32_t d = 0; d < report.devices.size(); ++d)
    peak += device_of(scenario, d).peak(scenario.training.precision) *
            static_cast<double>(report.devices[d].gpus);
  const auto [model, causal] = step_flops_by_mask(scenario.model, scenario.training);
  report.tokens_per_s = tokens / report.step_time.value();
  report.steps_per_trillion_tokens = 1e12 / tokens;
  report.achieved_per_gpu = model / report.step_time / gpus;
  report.model_flops_utilization = (model / report.step_time) / peak;
  report.causal_flops_share = causal / model;
  report.hardware_flops_utilization = (executed / report.step_time) / peak;
}

std::vector<DeviceUse> device_uses(const Scenario& scenario, const Job& job) {
  std::vector<DeviceUse> devices;
  for (std::uint32_t d = 0; d <= scenario.further_devices.size(); ++d)
    devices.push_back({.name = device_of(scenario, d).name, .gpus = 0, .compute = Seconds(0)});
  const auto gpus = scenario.topology.gpu_of_rank(static_cast<std::int64_t>(job.ranks.size()));
  std::vector<bool> counted(gpus.size());
  for (std::size_t rank = 0; rank < gpus.size(); ++rank)
    if (!counted[gpus[rank]]) {
      counted[gpus[rank]] = true;
      ++devices[job.programs[job.ranks[rank].program].device].gpus;
    }
  return devices;
}

/// Of ranks that share a GPU, times overlap and work adds up.
void add_compute_by_device(const Scenario& scenario, const Job& job, const Simulation& simulation,
                           Report& report) {
  const bool shared = scenario.topology.ranks_per_gpu > 1;
  for (const RankReport& rank : simulation.ranks) {
    DeviceUse& device = report.devices[job.programs[rank.program].device];
    device.compute +=
        (shared ? rank.work : rank.time.compute) * rank.count / static_cast<double>(device.gpus);
  }
}

/// Of a node that the job has a part of, that part, as of its rent.
Watts host_power(const Topology& topology, std::int64_t ranks_left) {
  Watts power{};
  for (const NodeGroup& group : topology.groups_for(ranks_left)) {
    const std::int64_t here = std::min(ranks_left, group.num_nodes * group.node.gpus);
    ranks_left -= here;
    const std::int64_t gpus = topology.gpus_of(group.node);
    // Ranks go round the GPUs of a node, so few of them use all.
    const std::int64_t in_part = std::min(here % group.node.gpus, gpus);
    power += group.node.host_power * (static_cast<double>(here / group.node.gpus) +
                                      static_cast<double>(in_part) / static_cast<double>(gpus));
  }
  return power;
}

Watts average_power(const Scenario& scenario, Seconds step_time,
                    const std::vector<DeviceUse>& devices) {
  const Watts hosts = host_power(scenario.topology, scenario.num_gpus);
  const std::int64_t idle = idle_gpus(scenario);
  Watts all_gpus = scenario.topology.device.idle_power * static_cast<double>(idle);
  for (std::uint32_t d = 0; d < devices.size(); ++d) {
    const Device& device = device_of(scenario, d);
    const double busy = devices[d].compute / step_time;
    const Watts drawn =
        std::min(device.power_limit * kBusyPower, power_limit_of(device, stack_on(scenario, d)));
    const Watts gpu = device.idle_power + (drawn - device.idle_power) * busy;
    all_gpus += gpu * static_cast<double>(devices[d].gpus);
  }
  const Watts network =
      scenario.network_power_per_gpu * static_cast<double>(scenario.num_gpus + idle);
  return (all_gpus + hosts + network) * scenario.topology.power_usage_effectiveness;
}

void add_money(const Scenario& scenario, Report& report) {
  const Topology& topology = scenario.topology;
  report.idle_gpus = idle_gpus(scenario);
  const double gpus = static_cast<double>(num_gpus(report) + report.idle_gpus);
  const double places = static_cast<double>(scenario.num_gpus + report.idle_gpus);
  report.average_power = average_power(scenario, report.step_time, report.devices);
  report.energy_per_step = report.average_power * report.expected_step_time;
  report.electricity_per_step = topology.electricity_price * report.energy_per_step;
  report.rent_per_step = topology.price_per_gpu_hour * report.expected_step_time * gpus;
  report.network_per_step = scenario.network_price_per_gpu * places * report.expected_step_time;
}

void add_run(const Scenario& scenario, Report& report) {
  if (scenario.run.has_length()) report.run = whole_run(scenario.run, run_step(scenario, report));
}

}  // namespace

Joules energy_of_step(const Scenario& scenario, Seconds step_time,
                      const std::vector<DeviceUse>& devices) {
  return average_power(scenario, step_time, devices) * step_time;
}

Report memory_report(const Scenario& scenario, const Job& job) {
  Report report;
  report.devices = device_uses(scenario, job);
  report.memory = assess_memory(scenario, job);
  for (std::size_t s = 0; s < report.memory.size(); ++s)
    if (report.memory[s].share() > report.memory[report.fullest_stage].share())
      report.fullest_stage = s;
  report.memory_capacity = report.memory[report.fullest_stage].capacity;
  for (const StageMemory& stage : report.memory) report.fit = std::max(report.fit, stage.fit);
  if (const auto rank = scenario.published.memory_rank; rank >= 0 && rank < std::ssize(job.ranks))
    report.measured_stage = job.ranks[static_cast<std::size_t>(rank)].program;
  if (report.fit == Fit::kMayFit) report.memory_savings = unmodelled_savings(scenario);
  return report;
}

namespace {

void add_warning(Report& report, const std::string& text) {
  report.warning += (report.warning.empty() ? "" : "; ") + text;
}

/// Groups that would fit into a node are reported by doubts(), since `check` can point them out.
void warn_of_groups_larger_than_nodes(const Scenario& scenario, Report& report) {
  for (const CrossingGroups& groups : crossing_groups(scenario))
    if (!groups.fits_a_node)
      add_warning(report, groups.name + "s (" + groups.field + " = " +
                              std::to_string(groups.degree) +
                              ") are larger than a node (NVLink domain), so they communicate over "
                              "the network in every layer");
}

/// Makes the step as long as `step_time`, and adds the difference to the idle share `name`. The
/// wait is an estimate too, so the step keeps its relative uncertainty.
void wait_until(Seconds step_time, const std::string& name, Report& report) {
  if (step_time <= report.step_time) return;
  auto share = std::ranges::find(report.idle, name, &Share::name);
  if (share == report.idle.end()) share = report.idle.insert(share, {name, Seconds(0)});
  share->time += step_time - report.step_time;
  sort_shares(report.idle);
  const double simulated_share = report.step_time / step_time;
  report.communication_share *= simulated_share;
  report.cpu_load *= simulated_share;
  for (HotLink& link : report.hot_links) link.busy *= simulated_share;
  report.step_time = step_time;
}

/// Software can work on another microbatch while tokens travel.
void warn_of_waits_for_experts(Report& report) {
  constexpr double kWorthAWord = 0.1;
  const auto waits = std::ranges::find(report.idle, "expert-parallel communication", &Share::name);
  if (waits == report.idle.end() || waits->time < kWorthAWord * report.step_time) return;
  add_warning(
      report,
      printed("ranks wait for MoE token dispatch and combine for %.0f %% of the step. ",
              100 * (waits->time / report.step_time)) +
          "Software that overlaps them with another microbatch (DualPipe, Megatron-LM's "
          "--overlap-moe-expert-parallel-comm) may be faster: set plan.ep_overlap to model it");
}

/// Kernels that select and pack are priced by their bytes. The one published timing is of code
/// that took many times as long (tools/manual/accuracy.md).
void warn_of_slow_packing(const GradientCompression& compression, Report& report) {
  if (compression.method != "top_k" && compression.method != "sign") return;
  add_warning(report,
              compression.method +
                  " is modeled with fused kernels. In plain PyTorch it was measured slower than no "
                  "compression (Vogels et al. 2019): benchmark your implementation first");
}

/// What a simulation says by itself, on top of the memory.
Report with_times(const Scenario& scenario, const Job& job, const Simulation& simulation,
                  Report report) {
  add_time(scenario, simulation, report);
  add_compute_by_device(scenario, job, simulation, report);
  report.compute = compute_shares(simulation);
  report.idle = idle_shares(scenario, job, simulation);
  if (!scenario.plan.experts.overlap) warn_of_waits_for_experts(report);
  warn_of_slow_packing(scenario.plan.gradient_compression, report);
  report.hot_links = hot_links(simulation);
  return report;
}

/// What follows from the time of a step.
Report finished(const Scenario& scenario, const Job& job, Flops executed, Report report) {
  warn_of_groups_larger_than_nodes(scenario, report);
  wait_until(data_loading_time(scenario), "waiting for the data loader", report);
  add_speed(scenario, executed, report);
  report.num_nodes = 0;
  for (const NodeGroup& group : scenario.topology.groups_for(std::ssize(job.ranks)))
    report.num_nodes += group.num_nodes;
  add_expectation(scenario, report);
  add_money(scenario, report);
  add_run(scenario, report);
  return report;
}

}  // namespace

Report make_report(const Scenario& scenario, const Job& job, const Simulation& simulation) {
  STEPCAST_CHECK(!microbatches_differ(scenario.training), "unequal microbatches need a StepMix");
  return finished(scenario, job, executed_flops(job),
                  with_times(scenario, job, simulation, memory_report(scenario, job)));
}

Report make_report(const Scenario& scenario, const Job& job, const StepMix& mix,
                   const Report& memory) {
  std::vector<StepReport> reports;
  for (const SimulatedStep& step : mix.steps)
    reports.push_back(
        {with_times(scenario, step.job_or(job), step.simulation, memory), step.times});
  Report report = mean_over_period(reports);
  report.sites = sites_report(scenario, job, reports);
  report.servers = mix.steps.front().servers;
  if (!microbatches_differ(scenario.training))
    return finished(scenario, job, executed_flops(job), std::move(report));
  report.hot_links = reports[mix.shown].report.hot_links;
  wait_until(report.step_time + mix.waits.bubble, "pipeline bubble", report);
  wait_until(report.step_time + mix.waits.replicas, "waiting for slower replicas", report);
  if (report.route_draws > 1) {
    report.draws_from += mix.waits.all();
    report.draws_to += mix.waits.all();
  }
  return finished(scenario, job, mean_executed_flops(mix), std::move(report));
}

}  // namespace stepcast
