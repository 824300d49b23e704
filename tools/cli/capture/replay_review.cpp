#include "tools/cli/capture/replay_review.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/base/quantity_text.h"
#include "sim/capture/profiled_calls.h"
#include "sim/capture/recorded_kernels.h"
#include "sim/predict/hardware.h"

namespace stepcast::cli {
namespace {

/// The total time of all calls of one operator: `replayed` as measured in the replay, and
/// `reference` according to the cost model or a traced real step.
struct ComparedTimes {
  Seconds replayed, reference;

  double difference() const { return std::abs((replayed - reference).value()); }
};

using TimesByName = std::map<std::string, ComparedTimes>;

ComparedTimes sum_of_operators(const TimesByName& times) {
  ComparedTimes sum;
  for (const auto& [name, each] : times) {
    sum.replayed += each.replayed;
    sum.reference += each.reference;
  }
  return sum;
}

Seconds time_of_kernels(const std::vector<Kernel>& kernels, const CostModel& costs) {
  Seconds time;
  for (const Kernel& kernel : kernels) time += costs.kernel(kernel).time;
  return time;
}

/// Removes from `review` the times that are faster than the device's peak throughput allows.
/// Returns the remaining times by operator name, each paired with the cost model's estimate.
TimesByName reject_impossible(const Record& record, const Scenario& scenario,
                              const CostModel& costs, ReplayReview& review) {
  const Device& device = scenario.topology.device;
  TimesByName accepted;
  Seconds rejected;
  for (const auto& [key, call] : distinct_calls(record, device)) {
    const auto timed = review.timed.find(key);
    if (timed == review.timed.end()) continue;
    const auto count = static_cast<double>(call.count);
    const Seconds modeled = time_of_kernels(call.launched, costs) * count;
    if (timed->second.time >= call.least_time) {
      accepted[call.name].replayed += timed->second.time * count;
      accepted[call.name].reference += modeled;
      continue;
    }
    review.left_out[call.name] = "a call took " + to_text(timed->second.time) +
                                 ", but needs at least " + to_text(call.least_time) +
                                 " at the peak rates of " + device.name;
    rejected += modeled;
    review.timed.erase(timed);
  }
  if (rejected > sum_of_operators(accepted).reference) {
    const auto& [name, reason] = *review.left_out.begin();
    throw Error(ErrorKind::kLiveRank,
                scenario.file + ": most of the measured times are impossible, so no profile is " +
                    "written (" + name + ": " + reason +
                    "); check that the GPU is real, and that its kernels run");
  }
  return accepted;
}

/// Warns of measured times that differ greatly from the cost model's. They are kept, since the
/// model may be wrong.
void warn_of_surprising_times(const TimesByName& times, ReplayReview& review) {
  constexpr double kSurprisingFactor = 3, kNoticeableShare = 0.05;
  const double noticeable = kNoticeableShare * sum_of_operators(times).replayed.value();
  for (const auto& [name, each] : times) {
    const auto [shorter, longer] = std::minmax(each.replayed, each.reference);
    if (longer > shorter * kSurprisingFactor && each.difference() > noticeable)
      review.warnings.push_back(
          {.code = "surprising_operator_time",
           .text = name + " takes " + to_text(each.replayed) + " in a step, and " +
                   to_text(each.reference) +
                   " by its model; check it against a real step on an idle GPU",
           .fields = {{"operator", name}}});
  }
}

/// Pairs each operator's replayed time on `rank` with its time in the traced real step. To match
/// the trace, host-device copies are skipped and all compiled kernels are summed under the name
/// "inductor". A call that was not replayed uses the cost model's time.
TimesByName beside_traced_step(const RankRecord& rank, const TimedOperators& timed,
                               const Published& measured, const CostModel& costs) {
  TimesByName times;
  RecordedKernels kernels(rank, timed);
  for (const StepEntry& entry : rank.step)
    if (const auto* op = std::get_if<RecordedOperator>(&entry)) {
      const std::string& name = rank.text(op->name);
      if (name != "host_to_device" && name != "device_to_host")
        times[name.starts_with("inductor.") ? "inductor" : name].replayed +=
            time_of_kernels(kernels.launched(*op).kernels, costs);
    }
  for (const auto& [name, time] : measured.operator_times) times[name].reference = time;
  return times;
}

void compare_with_traced_step(const TimesByName& times, const Device& device,
                              ReplayReview& review) {
  const ComparedTimes sum = sum_of_operators(times);
  review.replay_ratio =
      std::clamp(std::round(1000 * (sum.replayed / sum.reference)) / 1000, 0.001, 1000.0);
  for (auto& [key, timed] : review.timed) timed.replay_ratio = review.replay_ratio;
  if (replay_agrees(review.replay_ratio, device)) {
    review.check = "check passed: " + replay_ratio_text(review.replay_ratio);
    return;
  }
  const auto& [name, worst] = *std::ranges::max_element(
      times, {}, [](const auto& entry) { return entry.second.difference(); });
  review.check = "check failed: " + replay_ratio_text(review.replay_ratio) + "; " + name +
                 " differs most, with " + to_text(worst.replayed) + " instead of " +
                 to_text(worst.reference);
}

}  // namespace

ReplayReview review_replay(TimedOperators timed, const Record& record, const Scenario& scenario) {
  const CostModel costs = cost_models(scenario).front();
  const Device& device = scenario.topology.device;
  ReplayReview review{.timed = std::move(timed)};
  const TimesByName accepted = reject_impossible(record, scenario, costs, review);
  // Skip the comparison with the cost model on CPUs. Their cost model describes stepcast's own
  // kernels on a different machine, so it says little about these PyTorch times.
  if (device.generation != "cpu") warn_of_surprising_times(accepted, review);
  if (scenario.published.operator_times.empty())
    review.check = "not checked against a real step; run `stepcast capture --measure` first";
  else
    compare_with_traced_step(
        beside_traced_step(record.ranks.front(), review.timed, scenario.published, costs), device,
        review);
  return review;
}

}  // namespace stepcast::cli
