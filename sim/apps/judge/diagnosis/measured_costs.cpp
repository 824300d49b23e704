#include "sim/apps/judge/diagnosis/measured_costs.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/apps/judge/diagnosis/causes.h"
#include "sim/apps/judge/diagnosis/diagnosis.h"
#include "sim/base/numerics/statistics.h"

namespace stepcast {
namespace {

/// For a normal distribution, the standard deviation divided by the median absolute deviation.
constexpr double kSigmasPerDeviation = 1.4826;
constexpr double kLeastPointSigma = 0.02;
/// The valid range of a software stack's efficiency factors, such as gemm_efficiency.
constexpr double kLeastEfficiency = 0.01, kMaxEfficiency = 2;

MeasuredKernel point_of(const Kernel& kernel, std::vector<double> times) {
  const double middle = median(times);
  for (double& time : times) time = std::abs(time - middle);
  const double sigma =
      std::clamp(kSigmasPerDeviation * median(times) / middle, kLeastPointSigma, 1.0);
  return {.kernel = kernel,
          .time = from_micros(middle),
          .relative_sigma = std::round(sigma * 1e4) / 1e4,
          .condition = TimedUnder::kTraining};
}

Seconds time_in(const StepSplit& split, std::initializer_list<KernelClass> classes) {
  Seconds sum;
  for (const KernelClass one : classes) sum += split.by_class[static_cast<std::size_t>(one)];
  return sum;
}

/// Returns the time of `work` if a trace shows it as part of launching, and otherwise 0.
Seconds launch_time(const HostWork& work, const CostModel& costs) {
  const auto times = static_cast<double>(work.times);
  if (work.what == HostTask::kLaunch)
    return costs.issue_compute({.kind = KernelKind::kCopy}) * times;
  if (work.what == HostTask::kFsdp) return costs.per_fsdp_tensor() * times;
  if (work.what == HostTask::kShard) return costs.per_shard() * times;
  return work.what == HostTask::kCounts ? costs.issue_counts() : Seconds(0);
}

/// Returns the CPU's time to launch the ops of one step.
Seconds launch_time(const Program& program, const CostModel& costs) {
  Seconds sum;
  for (const Call& call : program.calls)
    for (const Op& op : program.blocks[call.block].ops) {
      if (op.captured) continue;
      if (const auto* compute = std::get_if<Compute>(&op.what))
        sum += costs.issue_compute(compute->kernel);
      else if (const auto* work = std::get_if<HostWork>(&op.what))
        sum += launch_time(*work, costs);
      else if (std::holds_alternative<Collective>(op.what))
        sum += costs.issue_collective();
      else if (std::holds_alternative<Send>(op.what) || std::holds_alternative<Recv>(op.what))
        sum += costs.issue_p2p();
    }
  return sum;
}

class StackOverrides {
 public:
  /// Overrides the stack's efficiency factor `key`. Its current value, `efficiency`, is scaled so
  /// that the predicted time matches the measured time.
  void scale_efficiency(const char* key, double efficiency, Seconds predicted, Seconds measured) {
    if (predicted <= Seconds(0) || measured <= Seconds(0)) return;
    set_efficiency(key, efficiency * (predicted / measured), predicted, measured);
  }
  void set_efficiency(const char* key, double scaled, Seconds predicted, Seconds measured) {
    if (scaled < kLeastEfficiency || scaled > kMaxEfficiency)
      throw Error(ErrorKind::kInput,
                  std::string("the stack's ") + key + " would be " + number_text(scaled, 3) +
                      ", outside of 0.01 to 2: the trace has " + to_text(measured) +
                      " where the prediction has " + to_text(predicted) +
                      "; give the scenario of the traced run");
    set(key, number_text(scaled, 4));
  }
  void set(const char* key, const std::string& value) {
    changes.push_back(std::string("stack.") + key + "=" + value);
  }
  void set_time(const char* key, Seconds time) {
    set(key, number_text(time.value() * 1e6, 4) + " us");
  }

  std::vector<std::string> changes = {std::string("stack.source=") + kDiagnosedCostsMark,
                                      "stack.collective_sms=0", "stack.collective_memory_share=0"};
};

void add_network(const TracedRun& run, const Scenario& scenario, StackOverrides& overrides) {
  Hardware hardware(scenario);
  const std::vector<Micros> times = expected_transfers(run, &hardware);
  Micros expected = 0, measured = 0;
  for (std::size_t m = 0; m < times.size(); ++m) {
    const TracedCollective& what = run.collective(run.meetings[m]);
    if (times[m] < 0 || what.operation == "sendrecv" || !hardware.spans_nodes(what.ranks)) continue;
    expected += times[m];
    measured += run.meetings[m].transfer();
  }
  overrides.scale_efficiency("network_efficiency", scenario.stack.network_efficiency,
                             from_micros(expected), from_micros(measured));
}

void add_host(const TracedRun& run, const RankTimeline& trace, const Scenario& scenario,
              const Prediction& prediction, StackOverrides& overrides) {
  const Job& job = prediction.job;
  const StackProfile& stack = scenario.stack;
  const Program& program =
      job.programs[job.ranks[static_cast<std::size_t>(trace.process.rank)].program];
  const Seconds launching = launch_time(program, cost_models(scenario)[program.device]);
  if (launching > Seconds(0)) {
    const double factor = from_micros(trace.launching / run.steps(trace)) / launching;
    overrides.set_time("issue_forward", stack.issue_forward * factor);
    overrides.set_time("issue_backward", stack.issue_backward * factor);
    overrides.set_time("issue_linear", stack.issue_linear * factor);
    overrides.set_time("issue_update", stack.issue_update * factor);
    overrides.set_time("issue_expert", stack.issue_expert * factor);
    overrides.set_time("issue_routing", stack.issue_routing * factor);
    overrides.set_time("issue_collective", stack.issue_collective * factor);
    overrides.set_time("issue_p2p", stack.issue_p2p * factor);
    overrides.set_time("issue_counts", stack.issue_counts * factor);
    overrides.set_time("per_fsdp_tensor", stack.per_fsdp_tensor * factor);
    overrides.set_time("per_shard", stack.per_shard * factor);
  }
  overrides.set_time("per_microbatch", Seconds(0));
  // Stalls count only as far as they delay the GPU. The simulation runs per_step during the
  // optimizer's kernels, which hide that much of it again.
  const Seconds stalls = from_micros(total_of(host_time(run, trace, HostActivity::kStall)));
  const auto is_stall = [](std::size_t, const HostSpan& span) {
    return span.activity == HostActivity::kStall ? 1.0 : 0.0;
  };
  const Seconds exposed = time_saved(run, {.host = is_stall});
  const Seconds hidden =
      time_in(predicted_split(prediction, trace.process.rank), {KernelClass::kOptimizer});
  overrides.set_time("per_step",
                     exposed > stalls * 0.01 ? std::min(stalls, exposed + hidden) : Seconds(0));
}

}  // namespace

std::vector<MeasuredKernel> measured_points(const TracedRun& run) {
  std::map<std::tuple<std::string_view, KernelDims, Dtype, bool>, OperatorSamples> all;
  for (const RankTimeline& trace : run.traces)
    for (const auto& [kernel, times] : trace.kernels) {
      OperatorSamples& timed =
          all[{info(kernel.kind).name, kernel.dims, kernel.dtype, kernel.causal}];
      timed.kernel = kernel;
      timed.times.insert(timed.times.end(), times.begin(), times.end());
    }
  std::vector<MeasuredKernel> points;
  for (const auto& [key, timed] : all)
    if (!timed.times.empty()) points.push_back(point_of(timed.kernel, timed.times));
  return points;
}

DeviceProfile with_points(DeviceProfile profile, const std::vector<MeasuredKernel>& points) {
  for (MeasuredKernel point : points)
    if (point.kernel.kind == KernelKind::kGemmWgrad) {
      std::swap(point.kernel.dims[0], point.kernel.dims[1]);
      profile.points.set(point);
    }
  for (const MeasuredKernel& point : points) profile.points.set(point);
  return profile;
}

std::vector<std::string> measured_stack_costs(const TracedRun& run, const RankTimeline& trace,
                                              const Scenario& scenario) {
  using enum KernelClass;
  // Predict without the slowdown that concurrent collectives cause in kernels. The traced kernel
  // times already include that slowdown, so it becomes part of the fitted efficiencies.
  Scenario undisturbed = scenario;
  undisturbed.stack.collective_sms = undisturbed.stack.collective_memory_share = 0;
  // gemm_efficiency does not act on times from training, so it is found without them.
  MeasuredKernels& points = undisturbed.device_profile.points;
  points = {};
  for (const MeasuredKernel& point : scenario.device_profile.points.all())
    if (!is_training_time(point)) points.set(point);
  const Prediction prediction = predict(undisturbed);
  const StepSplit predicted = predicted_split(prediction, trace.process.rank);
  const StepSplit measured = measured_split(run, trace);
  const StackProfile& stack = scenario.stack;
  StackOverrides overrides;
  const auto scale = [&](const char* key, double efficiency,
                         std::initializer_list<KernelClass> of) {
    overrides.scale_efficiency(key, efficiency, time_in(predicted, of), time_in(measured, of));
  };
  const auto gemms = [](const StepSplit& split) { return time_in(split, {kGemm, kConvolution}); };
  const bool has_gemms = std::min(gemms(predicted), gemms(measured)) > Seconds(0);
  if (has_gemms) {
    undisturbed.stack.gemm_efficiency =
        scaled_gemm_efficiency(stack, scenario.topology.device, gemms(predicted) / gemms(measured));
    overrides.set_efficiency("gemm_efficiency", undisturbed.stack.gemm_efficiency, gemms(predicted),
                             gemms(measured));
  }
  // Costs with their own source do not inherit these two figures.
  if (stack.tensor_core_efficiency != 1)
    overrides.set("tensor_core_efficiency", number_text(stack.tensor_core_efficiency));
  if (stack.fp32_score_ratio != 1)
    overrides.set("fp32_score_ratio", number_text(stack.fp32_score_ratio));
  scale("attention_efficiency", stack.attention_efficiency, {kAttention});
  scale("memory_efficiency", stack.memory_efficiency, {kNorm, kOptimizer, kOther});
  // The medians of the shapes miss GEMMs without recorded shapes, and those that collectives slow.
  if (points.all().size() < scenario.device_profile.points.all().size() && has_gemms) {
    points = scenario.device_profile.points;
    overrides.scale_efficiency("traced_gemm_efficiency", stack.traced_gemm_efficiency,
                               gemms(predicted_split(predict(undisturbed), trace.process.rank)),
                               gemms(measured));
  }
  add_network(run, scenario, overrides);

  if (trace.has_launches || trace.on_cpu) add_host(run, trace, scenario, prediction, overrides);
  return std::move(overrides.changes);
}

}  // namespace stepcast
