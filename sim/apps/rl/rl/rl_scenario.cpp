#include "sim/apps/rl/rl/rl_scenario.h"

#include <algorithm>
#include <memory>
#include <numeric>
#include <utility>

#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/plan_summary.h"
#include "sim/scenario/references.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

void reject_other_workloads(const JsonValue& root, Problems& problems) {
  const auto reject = [&](const std::optional<JsonValue>& value, const char* why, bool is_limit) {
    if (!value) return;
    Problem problem = value->problem(why);
    problem.unsupported = is_limit;
    problems.add(std::move(problem));
  };
  for (const char* const key : {"teacher", "capture", "data_loader"})
    reject(root.member(key), ": not supported with rl; remove it", true);
  for (const char* const key : {"measured", "published"})
    reject(root.member(key), ": the times of an RL step belong in rl.measured", false);
  const auto training = root.member("training");
  if (!training) return;
  for (const char* const key : {"global_batch_size", "seq_len", "lengths", "batching"})
    reject(training->member(key),
           ": follows from rl; remove it, and set --prompts, --samples-per-prompt and "
           "--response-length",
           false);
  for (const char* const key : {"objective", "images"})
    reject(training->member(key), ": not supported with rl; remove it", true);
}

/// Returns the number of GPUs for the trainer: num_gpus minus the dedicated generation GPUs.
/// Returns 0 if num_gpus is not set, in which case the plan determines the count.
std::int64_t trainer_gpus(const JsonValue& root, const RlSettings& rl, Problems& problems) {
  const auto given = root.member("num_gpus");
  const std::int64_t all = given ? given->as_integer().value_or(0) : 0;
  if (all > 0 && all <= rl.pool_gpus)
    problems.add(given->problem("= " + std::to_string(all) +
                                " leaves no GPU to train on; it includes rl.generation.gpus = " +
                                std::to_string(rl.pool_gpus)));
  return std::max<std::int64_t>(all - rl.pool_gpus, 0);
}

void check_model_and_cluster(const JsonValue& root, const RlScenario& scenario,
                             Problems& problems) {
  const Scenario& trainer = scenario.trainer;
  const auto add = [&](const char* key, const std::string& message) {
    Problem problem = root.member(key).value_or(root).problem(message);
    problem.unsupported = true;
    problems.add(std::move(problem));
  };
  if (const std::string why = why_not_decodable(trainer.model); !why.empty())
    add("model", ": generation with " + trainer.model.name + " is not supported, because " + why);
  if (!trainer.topology.has_one_device() || trainer.topology.device.generation == "cpu")
    add("topology", ": RL is supported only on one kind of GPU");
}

RlScenario read_rl_scenario(const JsonValue& root, const Library& library) {
  Problems problems;
  RlScenario scenario;
  scenario.rl = read_rl_settings(*root.member("rl"), problems);
  reject_other_workloads(root, problems);
  const std::int64_t gpus = trainer_gpus(root, scenario.rl, problems);
  problems.raise_if_any();
  const JsonValue any_batch =
      parse_json(R"({"training": {"global_batch_size": 1, "seq_len": 1024}})", file_of(root))
          .root();
  Scenario& trainer = scenario.trainer =
      read_open_scenario_files(root.over(any_batch, {"rl"}), library, gpus, {},
                               scenario.rl.pool_gpus)
          .scenario;
  scenario.has_plan = root.member("plan").has_value();
  check_model_and_cluster(root, scenario, problems);
  problems.raise_if_any();
  take_natural_routing(trainer.model, /*fine_tunes=*/true, trainer.training);
  scenario.rl.engine.has_adapters = trainer.training.adapters != nullptr;
  if (scenario.rl.steps > 0) {
    trainer.run.samples = static_cast<double>(scenario.rl.steps * scenario.rl.prompts);
    trainer.run.epochs = 1;
    trainer.run.tokens = 0;
  }
  return scenario;
}

}  // namespace

RlScenario load_rl_scenario(const std::string& scenario, const Library& library,
                            std::span<const std::string> changes) {
  const JsonValue root = open_own_or_named(scenario, library, &Library::scenario_file).root();
  if (changes.empty()) return read_rl_scenario(root, library);
  try {
    return read_rl_scenario(parse_json(write_out(scenario, library, changes).text,
                                       scenario.starts_with('{') ? "scenario" : scenario)
                                .root(),
                            library);
  } catch (const Error& error) {
    // Clear the line and column numbers, because they refer to generated JSON that the user never
    // sees.
    std::vector<Problem> problems = error.problems();
    for (Problem& problem : problems) problem.line = problem.column = 0;
    throw Error(error.kind(), std::move(problems));
  }
}

std::string why_not_engine_tp(const RlScenario& scenario, std::int64_t tp) {
  if (scenario.engine_gpus() % tp != 0)
    return "must divide the " + counted(scenario.engine_gpus(), "GPU") + " of the engines";
  return why_not_divisible(scenario.trainer.model, tp);
}

std::string why_not_verl_batch(const RlScenario& scenario) {
  const RlSettings& rl = scenario.rl;
  const Plan& plan = scenario.trainer.plan;
  const bool has_fixed_microbatches = rl.token_budget == 0;
  const std::int64_t parts = plan.dp * (has_fixed_microbatches ? plan.micro_batch_size : 1);
  std::int64_t responses = parts * rl.minibatches;
  // With FSDP and a fixed microbatch size, verl also requires the number of responses to be
  // divisible by the total number of trainer GPUs.
  if (has_fixed_microbatches && plan.zero_stage == 3)
    responses = std::lcm(responses, plan.world_size());
  // Compute the smallest valid number of prompts, `unit`. The prompts must split evenly into
  // minibatches, and prompts * samples_per_prompt must be a multiple of `responses`.
  const std::int64_t unit =
      std::lcm(responses / std::gcd(responses, rl.samples_per_prompt), rl.minibatches);
  if (rl.prompts % unit == 0) return "";
  return "verl cannot divide " + counted(rl.prompts, "prompt") + " of " +
         counted(rl.samples_per_prompt, "response") + " into " +
         counted(rl.minibatches, "minibatch") + " for " + counted(plan.dp, "replica") +
         (parts > plan.dp ? " with microbatches of " + std::to_string(plan.micro_batch_size) : "") +
         "; use --prompts " +
         std::to_string(std::max<std::int64_t>((rl.prompts + unit / 2) / unit, 1) * unit) +
         " --minibatches " + std::to_string(rl.minibatches);
}

void require_runnable(const RlScenario& scenario) {
  Problems problems;
  const auto add = [&](const char* path, const std::string& message) {
    problems.add({.file = scenario.trainer.file, .path = path, .message = message});
  };
  const Topology& topology = scenario.trainer.topology;
  if (!scenario.has_plan)
    problems.add(
        {.file = scenario.trainer.file,
         .path = "plan",
         .message = ": missing; `stepcast search FILE -o OUTPUT` finds and saves the best plan",
         .code = problem_code::kMissing});
  problems.raise_if_any();
  if (const std::string why = why_not_engine_tp(scenario, scenario.rl.engine.tp); !why.empty())
    add("rl.generation.tp", "= " + std::to_string(scenario.rl.engine.tp) + " " + why);
  if (scenario.num_gpus() > topology.num_gpus())
    add("num_gpus", "= " + std::to_string(scenario.num_gpus()) + ": " + topology.name + " has " +
                        counted(topology.num_gpus(), "GPU"));
  if (const std::int64_t sequences = scenario.rl.sequences() / scenario.rl.minibatches;
      sequences < scenario.trainer.plan.dp)
    add("rl.minibatches", "= " + std::to_string(scenario.rl.minibatches) + " leaves " +
                              counted(sequences, "response") +
                              " for plan.dp = " + std::to_string(scenario.trainer.plan.dp) +
                              " replicas; use fewer of either");
  problems.raise_if_any(ErrorKind::kInfeasible);
}

std::string engine_settings_key(const RlScenario& scenario) {
  const EngineSettings& engine = scenario.rl.engine;
  return counted(scenario.engine_gpus() / engine.tp, "engine") + " of tp " +
         std::to_string(engine.tp) + ", gpu_memory_utilization " +
         number_text(engine.memory_utilization) + (engine.fp8 ? ", FP8" : "") +
         (engine.cuda_graphs ? "" : ", no CUDA graphs") +
         (scenario.rl.pool_gpus > 0 ? ", on " + counted(scenario.rl.pool_gpus, "separate GPU")
                                    : "");
}

std::string trainer_summary(const RlScenario& scenario) {
  const RlSettings& rl = scenario.rl;
  Plan plan = scenario.trainer.plan;
  if (rl.token_budget > 0) plan.micro_batch_size = 1;
  std::string text = plan_summary(plan);
  if (rl.token_budget > 0) {
    const std::string budget =
        with_thousands(static_cast<double>(rl.token_budget)) + " tokens per microbatch";
    if (plan.world_size() > 1) {
      text += ", " + budget;
    } else {
      const std::string settings = plan_settings_text(plan);
      text = settings.empty() ? budget : budget + ", " + settings;
    }
  }
  return text + (rl.offload ? ", offload" : "");
}

std::string trainer_settings_key(const RlScenario& scenario) {
  const RlSettings& rl = scenario.rl;
  std::string text = scenario.trainer.stack.name;
  for (const FieldRow<Plan>& row : plan_fields())
    if (rl.token_budget > 0 && row.spec.key == "micro_batch_size")
      text += ", token_budget " + std::to_string(rl.token_budget);
    else
      text += summary_of<Plan>({&row, 1}, scenario.trainer.plan);
  return text + (rl.engine.has_adapters ? ", LoRA" : "") + (rl.padded ? ", padded" : "") +
         (rl.offload ? ", offload between phases" : "");
}

}  // namespace stepcast
