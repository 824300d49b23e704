#include "tools/cli/common/adapter_advice.h"

#include "sim/base/messages/audience.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/plan/adapters.h"
#include "sim/report/training_cost.h"

namespace stepcast::cli {
namespace {

/// Summarizes a prediction, as in "9.2 GiB, 3.1 s per step, 16 h 9 min, 6.46 USD".
std::string figures_of(const Scenario& asked, const Report& report) {
  const StageMemory& fullest = report.memory[report.fullest_stage];
  std::string text = to_text(fullest.reserved) + ", ";
  if (fullest.on_host > Bytes(0)) text += to_text(fullest.on_host) + " offloaded, ";
  if (report.fit != Fit::kFits) text += std::string(name_of(report.fit)) + ", ";
  text += to_text(report.expected_step_time) + " per step";
  if (!report.run || !report.run->ends) return text;
  text += ", " + duration_text(report.run->time);
  const Dollars money = money_of_training(asked, report);
  return money > Dollars(0) ? text + ", " + to_text(money) : text;
}

}  // namespace

std::string adapter_advice(
    const ScenarioArguments& arguments, const Scenario& asked,
    const std::function<std::optional<FittingRun>(const ScenarioArguments&)>& fit) {
  const Adapters* const adapters = asked.training.adapters.get();
  std::string text;
  const auto add = [&](const std::string& name, const std::string& flag) {
    try {
      const std::optional<FittingRun> run = fit(arguments.quietly().with_flag(flag));
      text +=
          "\n" + asked.file + ": " + name +
          (run ? " fits (" + figures_of(asked, run->report) + "): " +
                     or_for_form(flag + run->settings,
                                 "choose it under “Job”" +
                                     (run->settings.empty() ? "" : ", with" + run->settings) + ".")
               : " does not fit either");
    } catch (const Error&) {
      return;  // The scenario is invalid with this kind of adapter, so add no advice for it.
    }
  };
  if (adapters == nullptr) add("LoRA", "--lora");
  if (adapters == nullptr || adapters->base_weights == BaseWeights::kUnquantized ||
      adapters->base_weights == BaseWeights::kInt8)
    add("QLoRA", "--qlora");
  return text;
}

}  // namespace stepcast::cli
