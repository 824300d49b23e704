// Compares the facts that a framework's log states with the scenario of its run.
#include <cmath>

#include "sim/apps/interop/importers/logs/log_measurement.h"
#include "sim/apps/interop/importers/logs/rl_signs.h"
#include "sim/apps/interop/importers/logs/torchtitan_messages.h"
#include "sim/apps/interop/importers/megatron/megatron_flags.h"
#include "sim/apps/interop/importers/torchtitan/torchtitan.h"
#include "sim/apps/interop/importers/torchtitan/torchtitan_flavors.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"
#include "sim/plan/adapted_model.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {
namespace {

struct FactRow {
  RunFact fact;
  const char* name;
  std::int64_t (*of)(const Scenario& scenario);
  double tolerance = 0;  ///< allowed relative difference
};

// clang-format off
constexpr FactRow kFactRows[] = {
    {RunFact::kGpus, "number of GPUs", [](const Scenario& s) { return s.num_gpus; }},
    {RunFact::kDataParallel, "data-parallel size", [](const Scenario& s) { return s.plan.dp; }},
    {RunFact::kTensorParallel, "tensor-parallel size", [](const Scenario& s) { return s.plan.tp; }},
    {RunFact::kPipelineParallel, "pipeline-parallel size", [](const Scenario& s) { return s.plan.pp; }},
    {RunFact::kPipelineStages, "number of pipeline stages", [](const Scenario& s) { return s.plan.pp * s.plan.virtual_stages; }},
    {RunFact::kContextParallel, "context-parallel size", [](const Scenario& s) { return s.plan.cp; }},
    {RunFact::kGlobalBatch, "global batch size", [](const Scenario& s) { return s.training.global_batch_size; }},
    {RunFact::kMicroBatch, "micro-batch size", [](const Scenario& s) { return s.plan.micro_batch_size; }},
    {RunFact::kSeqLen, "sequence length", [](const Scenario& s) { return s.training.seq_len; }},
    {RunFact::kLayers, "number of layers", [](const Scenario& s) { return s.model.num_layers; }},
    {RunFact::kHiddenSize, "hidden size", [](const Scenario& s) { return s.model.hidden_size; }},
    // Allow a 30 % difference in the parameter count. Some framework versions count tied embeddings
    // twice, which adds up to 30 % for a small model.
    {RunFact::kParameters, "number of parameters", [](const Scenario& s) { return count_parameters(s.model).total; }, 0.3},
};
// clang-format on

/// Returns descriptions of the precision, recomputation, virtual stages and expert parallelism.
/// Like the numbers in kFactRows, these settings must agree between a log and its scenario.
std::vector<std::string> main_settings(const Plan& plan, const Training& training) {
  return {"precision " + std::string(name_of(training.precision)),
          std::string(plan.recompute == Recompute::kFull ? "" : "no ") + "full recomputation",
          counted(plan.virtual_stages, "virtual stage"),
          "expert-parallel size " + std::to_string(plan.experts.ranks)};
}

Problem log_mismatch(const TrainingLog& log, std::int64_t line, const std::string& logged,
                     const std::string& configured) {
  return {.file = log.file,
          .line = static_cast<int>(line),
          .message = logged + " in the log, but " + configured + " in the configuration"};
}

void compare_logged_facts(const TrainingLog& log, const Scenario& scenario,
                          std::vector<Problem>& problems) {
  for (const FactRow& row : kFactRows) {
    if (scenario.recorded && row.fact != RunFact::kGpus) continue;
    const std::int64_t logged = log.stated(row.fact), configured = row.of(scenario);
    if (logged == 0 || std::abs(static_cast<double>(logged - configured)) <=
                           row.tolerance * static_cast<double>(configured))
      continue;
    if (row.fact == RunFact::kParameters && has_titan_parameters(scenario.model, logged)) continue;
    problems.push_back(
        log_mismatch(log, log.facts.at(row.fact).line,
                     "the " + std::string(row.name) + " is " + std::to_string(logged),
                     std::to_string(configured)));
    if (row.fact == RunFact::kGlobalBatch && logged == configured * scenario.plan.cp)
      problems.back().message +=
          ". If the framework splits sequences without the Trainer, as ms-swift does, its log's "
          "sizes and rates are too large; give the step time instead of the log";
  }
}

void compare_logged_settings(const TrainingLog& log, const Scenario& scenario,
                             std::vector<Problem>& problems) {
  if (!log.megatron_arguments) return;
  FrameworkRun run;
  try {
    run = read_megatron_arguments(*log.megatron_arguments, log.file,
                                  {{"vocab-size", std::to_string(scenario.model.vocab_size)}});
  } catch (const Error&) {
    // Skip the comparison if the logged arguments cannot be imported. That may be the very reason
    // why the user imports the launch script instead of the log.
    return;
  }
  const std::vector<std::string> logged = main_settings(run.plan, run.training);
  const std::vector<std::string> configured = main_settings(scenario.plan, scenario.training);
  for (std::size_t i = 0; i < logged.size(); ++i)
    if (logged[i] != configured[i])
      problems.push_back(log_mismatch(log, log.megatron_arguments->first_line,
                                      "the run has " + logged[i], configured[i]));
}

/// Compares the scenario with the pipeline schedule, activation checkpointing mode and FP8 setting
/// in torchtitan's log messages. These messages are the only evidence of command-line overrides of
/// the config file.
void compare_titan_messages(const TrainingLog& log, const Scenario& scenario,
                            std::vector<Problem>& problems) {
  const auto logged = [&](const char* key) {
    return log.torchtitan_settings.contains(key) ? log.torchtitan_settings.at(key) : "";
  };
  const Plan& plan = scenario.plan;
  std::string schedule = lower_case(logged(kTitanScheduleKey));
  std::erase(schedule, '_');
  const std::string_view titan_name = schedule_properties(plan.schedule).frameworks.torchtitan;
  const std::string configured(titan_name.empty() ? plan.schedule : titan_name);
  if (!schedule.empty() && plan.pp > 1 && schedule != lower_case(configured))
    problems.push_back(
        log_mismatch(log, 0, "the pipeline schedule is " + logged(kTitanScheduleKey), configured));
  const std::string mode = logged(kTitanRecomputeKey);
  if ((mode == "full" && plan.recompute != Recompute::kFull) ||
      (mode == "selective" && plan.recompute == Recompute::kNone))
    problems.push_back(log_mismatch(log, 0, "activation checkpointing is " + mode,
                                    plan.recompute == Recompute::kNone ? "off" : "selective"));
  const std::string converters = logged(kTitanConvertersKey);
  if (const Dtype precision = is_listed("nvfp4", converters) ? Dtype::kFp4 : Dtype::kFp8;
      !converters.empty() && scenario.training.precision != precision)
    problems.push_back(log_mismatch(log, 0, "the precision is " + std::string(name_of(precision)),
                                    std::string(name_of(scenario.training.precision))));
}

/// Compares the logged and expected numbers of trainable parameters, which reveals a different
/// model or a mismatch in the use of adapters.
void compare_trained_parameters(const TrainingLog& log, const Scenario& scenario,
                                std::vector<Problem>& problems) {
  if (log.trainable_parameters == 0) return;
  const auto logged = static_cast<double>(log.trainable_parameters);
  const auto trained = static_cast<double>(trainable_parameters(scenario.model, scenario.training));
  // Accept a logged count as small as one rank's shard, because under FSDP the Trainer may count
  // only the local parameters.
  const double shards = scenario.plan.zero_stage == 3 ? static_cast<double>(scenario.num_gpus) : 1;
  if (logged <= 1.5 * trained && logged * shards >= trained / 1.5) return;
  problems.push_back(log_mismatch(
      log, 0, "the run trains " + with_thousands(logged) + " parameters", with_thousands(trained)));
  if (!scenario.training.adapters && logged < trained / 10)
    problems.back().message += ", so it seems to use LoRA (for TRL: --set use_peft=true)";
}

/// Checks that the log and the scenario agree on the tokens per GPU and step, which are needed to
/// convert torchtitan's throughput into a step time. The log's value is estimated from its
/// throughput and timestamps. The check is skipped if the log states the GPU count, sequence length
/// and batch size, which are compared directly.
void compare_tokens_per_gpu(const TrainingLog& log, const Scenario& scenario,
                            std::vector<Problem>& problems) {
  if (log.stated(RunFact::kGpus) > 0 && log.stated(RunFact::kSeqLen) > 0 &&
      log.stated(RunFact::kGlobalBatch) > 0)
    return;
  if (log.format != LogFormat::kTorchtitan) return;
  const auto gpus = static_cast<double>(scenario.num_gpus);
  const double tokens = measurement_of(log, scenario).times.tokens_per_step / gpus;
  const double configured = static_cast<double>(scenario.training.global_batch_size) *
                            static_cast<double>(scenario.training.seq_len) / gpus;
  if (tokens > 0 && std::abs(tokens / configured - 1) > 0.1)
    problems.push_back(log_mismatch(log, 0,
                                    "a step has about " + with_thousands(tokens) +
                                        " tokens per GPU by the throughput and time stamps",
                                    with_thousands(configured)));
}

}  // namespace

std::vector<Problem> contradictions(const TrainingLog& log, const Scenario& scenario) {
  if (!log.rl_sign.empty()) return {{.file = log.file, .message = rl_run_message(log.rl_sign)}};
  std::vector<Problem> problems;
  compare_logged_facts(log, scenario, problems);
  // A capture has no model or plan to compare.
  if (!scenario.recorded)
    for (const auto compare : {compare_logged_settings, compare_titan_messages,
                               compare_trained_parameters, compare_tokens_per_gpu})
      compare(log, scenario, problems);
  return problems;
}

}  // namespace stepcast
