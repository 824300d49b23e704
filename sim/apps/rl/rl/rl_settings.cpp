#include "sim/apps/rl/rl/rl_settings.h"

#include <cmath>

#include "sim/base/nearest_name.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

constexpr double kMaxTokens = 1 << 20;
constexpr std::int64_t kMaxResponses = 1 << 20;
/// The supported algorithms, none of which uses a critic. They are simulated identically, because
/// they differ only in how they compute advantages and losses, which takes negligible time.
constexpr std::string_view kCriticFreeAlgorithms = "grpo rloo gspo dr_grpo reinforce++ gpg";

using Rl = RlSettings;

constexpr FieldRow<Rl> kPromptFields[] = {
    field<&Rl::prompt_mean>("mean", "Mean tokens of a prompt").range(1, kMaxTokens).required(),
    field<&Rl::prompt_max>("max", "Their limit, to which the batch is padded between phases")
        .range(1, kMaxTokens)
        .by_default("`mean`", [](const Rl& rl) {
          return FieldValue(static_cast<std::int64_t>(std::ceil(rl.prompt_mean)));
        })};

constexpr FieldRow<Rl> kResponseFields[] = {
    field<&Rl::responses, &ResponseLengths::mean>("mean", "Mean tokens of a response")
        .range(1, kMaxTokens)
        .required(),
    field<&Rl::responses, &ResponseLengths::max>("max", "Their limit")
        .range(1, kMaxTokens)
        .required(),
    field<&Rl::responses, &ResponseLengths::clip_ratio>(
        "clip_ratio", "Share of the responses that reach the limit")
        .range(0, 1)
        .by_default("at least 0.001"),
    field<&Rl::responses, &ResponseLengths::longest>("longest",
                                                     "The longest response of a usual step")
        .range(0, kMaxTokens)
        .by_default("the limit")};

constexpr FieldRow<Rl> kEngineFields[] = {
    field<&Rl::engine, &EngineSettings::tp>("tp", "Tensor-parallel size of an engine")
        .range(1, 1024)
        .always_written(),
    field<&Rl::engine, &EngineSettings::memory_utilization>(
        "gpu_memory_utilization", "Share of a GPU's memory for the engine's weights and KV cache")
        .range(0.01, 1)
        .always_written(),
    field<&Rl::engine, &EngineSettings::cuda_graphs>("cuda_graphs",
                                                     "The opposite of vLLM's `enforce_eager`"),
    field<&Rl::engine, &EngineSettings::max_num_seqs>("max_num_seqs",
                                                      "Most sequences in an engine's batch")
        .range(1, 16384),
    field<&Rl::engine, &EngineSettings::fp8>("fp8", "The engine has FP8 weights"),
    field<&Rl::pool_gpus>("gpus", "GPUs of `num_gpus` that only generate")
        .range(0, 1e6)
        .by_default("none; generation and training are colocated")};

template <Seconds MeasuredPhases::*kTime>
constexpr FieldRow<Rl> measured_time(std::string_view key, std::string_view description) {
  return field<&Rl::measured, kTime>(key, description).range(0, 1e7).by_default("not known");
}

constexpr FieldRow<Rl> kMeasuredFields[] = {
    measured_time<&MeasuredPhases::step_time>("step_time", "The whole step, with rewards")
        .required(),
    measured_time<&MeasuredPhases::weight_sync>(
        "weight_sync", "verl's `update_weights`, `reshard` or `sync_rollout_weights`"),
    measured_time<&MeasuredPhases::generation>(
        "generation", "`generate_async` or `gen`; with the synchronization unless that is given"),
    measured_time<&MeasuredPhases::log_probs>("log_probs", "`old_log_prob`"),
    measured_time<&MeasuredPhases::reference>("reference", "`ref`"),
    measured_time<&MeasuredPhases::update>("update", "`update_actor`"),
    field<&Rl::measured, &MeasuredPhases::source>("source", "Where the times come from")};

void read_observations(const JsonValue& list, Problems& problems, Rl& rl) {
  if (!list.is_array()) problems.add(list.problem(": expected a list, as --measured writes it"));
  for (const JsonValue& value : list.elements()) {
    Fields fields(value, problems);
    RlObservation run{fields.text("model"), fields.text("gpu"), fields.text("engine"),
                      fields.text("trainer")};
    for (const RlPhase phase : kRlPhases)
      run.ratios[phase] = fields.number(kPhaseKeys[phase], {.min = 1e-3, .max = 1e3}, 0);
    // Only resolve() needs these fields, to simulate the run with other profiles.
    fields.text("cluster", "");
    fields.child("inputs");
    fields.finish();
    rl.observations.push_back(std::move(run));
  }
}

constexpr FieldRow<Rl> kRlFields[] = {
    field<&Rl::algorithm>(
        "algorithm",
        "`grpo`, `rloo`, `gspo`, `dr_grpo`, `reinforce++` or `gpg`, which all cost the same"),
    field<&Rl::prompts>("prompts", "Prompts of a step").range(1, kMaxResponses).required(),
    field<&Rl::samples_per_prompt>("samples_per_prompt",
                                   "Responses to each; a step has at most 1,048,576")
        .range(1, 4096)
        .required(),
    field<&Rl::minibatches>("minibatches", "Optimizer steps into which the responses are split")
        .range(1, kMaxResponses),
    field<&Rl::epochs>("epochs", "Passes of the update over the responses").range(1, 100),
    field<&Rl::steps>("steps",
                      "Steps of the whole run, instead of `run.samples`, which counts prompts")
        .range(0, 1e9)
        .by_default("not stated"),
    object_field<Rl>("prompt_lengths", "See below", kPromptFields).required(),
    object_field<Rl>("response_lengths", "See below", kResponseFields).required(),
    field<&Rl::old_log_probs>(
        "old_log_probs", "The trainer computes the policy's log-probabilities before the update"),
    field<&Rl::reference>("reference", "A reference model computes them too, for a KL term"),
    field<&Rl::reward_time>("reward_time", "Time to score all responses").range(0, 1e6),
    field<&Rl::offload>("offload", "The trainer's state is on the host between its phases"),
    field<&Rl::token_budget>("token_budget", "Most unpadded tokens in a replica's microbatch")
        .range(0, 1e8)
        .by_default("a microbatch has `plan.micro_batch_size` sequences"),
    field<&Rl::log_prob_token_budget>("log_prob_token_budget", "The same for log-probabilities")
        .range(0, 1e8)
        .by_default("as in the update"),
    field<&Rl::log_prob_micro_batch_size>("log_prob_micro_batch_size",
                                          "Or their sequences in a microbatch")
        .range(0, 1e5)
        .by_default("as in the update"),
    field<&Rl::padded>("padded", "The trainer pads every sequence to the limits"),
    object_field<Rl>("generation", "The inference engines", kEngineFields),
    field<&Rl::staleness>("staleness",
                          "With 1, a separate pool generates the next step during the update")
        .range(0, 1000),
    object_field<Rl>("measured", "The times of a real step", kMeasuredFields),
    custom_field<Rl>("observations", "The runs that `--measured` has added", R"({"type": "array"})",
                     read_observations,
                     [](const Rl& rl) {
                       return rl.observations.empty() ? "" : observations_json(rl.observations);
                     }),
    custom_field<Rl>(
        "costs", "Replaces [costs of the software](#costs)", R"({"type": "object"})",
        [](const JsonValue& value, Problems& problems, Rl& rl) {
          read_rl_costs(value, problems, rl.costs);
        },
        [](const Rl&) { return std::string(); })};

void check_scope(Fields& fields, const Rl& rl) {
  const auto meant = nearest_name(rl.algorithm, split_at(kCriticFreeAlgorithms, " "));
  if (meant && *meant != rl.algorithm && !is_listed(rl.algorithm, "ppo dapo"))
    fields.reject("algorithm",
                  "= \"" + rl.algorithm + "\" is unknown; did you mean \"" + *meant + "\"?");
  else if (meant != rl.algorithm)
    fields.reject_as_unsupported(
        "algorithm",
        "= \"" + rl.algorithm +
            "\" is not supported; known: " + std::string(kCriticFreeAlgorithms) +
            ". A critic, as in PPO, and dynamic sampling, as in DAPO, are not modeled");
  if (rl.staleness > 1)
    fields.reject_as_unsupported(
        "staleness",
        "= " + std::to_string(rl.staleness) +
            " is not supported: fully asynchronous training is not modeled; use 0 or 1");
  if (rl.staleness == 1 && rl.pool_gpus == 0)
    fields.reject("staleness", "= 1 needs GPUs that only generate; set rl.generation.gpus");
}

void check_sizes(Fields& fields, const Rl& rl) {
  const auto at_most = [&](const char* key, const std::string& what, double value, double limit,
                           const char* name) {
    if (value > limit)
      fields.reject(
          key, ": " + what + number_text(value) + " must be at most " + name + number_text(limit));
  };
  const auto sequences = static_cast<double>(rl.sequences());
  at_most("prompts", "prompts x samples_per_prompt = ", sequences, kMaxResponses, "");
  at_most("minibatches", "", static_cast<double>(rl.minibatches), sequences,
          "the number of responses, ");
  at_most("prompt_lengths", "mean = ", rl.prompt_mean, static_cast<double>(rl.prompt_max),
          "max = ");
  at_most("response_lengths", "mean = ", rl.responses.mean, static_cast<double>(rl.responses.max),
          "max = ");
  for (const auto& [key, budget] : {std::pair("token_budget", rl.token_budget),
                                    std::pair("log_prob_token_budget", rl.log_prob_token_budget)})
    if (budget > 0 && budget < rl.longest_sequence())
      fields.reject(key, "= " + std::to_string(budget) +
                             " must hold the longest prompt and response; use at least " +
                             std::to_string(rl.longest_sequence()));
}

}  // namespace

FieldTable<RlSettings> rl_fields() { return kRlFields; }

RlSettings read_rl_settings(const JsonValue& value, Problems& problems) {
  RlSettings rl;
  rl.costs = shipped_rl_costs();
  Fields fields(value, problems);
  read_fields(rl_fields(), fields, problems, rl);
  for (const char* const key : {"prompt_lengths", "response_lengths"})
    fields.required_child(key, R"(an object such as {"mean": 1200, "max": 8192})");
  rl.algorithm = lower_case(rl.algorithm);
  check_scope(fields, rl);
  if (problems.empty()) check_sizes(fields, rl);
  fields.finish();
  return rl;
}

std::string observations_json(const std::vector<RlObservation>& observations) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_array();
  for (const RlObservation& run : observations) {
    json.begin_object();
    json.member("model", run.model);
    json.member("gpu", run.gpu);
    json.member("engine", run.engine);
    json.member("trainer", run.trainer);
    for (const RlPhase phase : kRlPhases)
      if (run.ratios[phase] > 0) json.member(kPhaseKeys[phase], run.ratios[phase]);
    json.end_object();
  }
  json.end_array();
  return json.text();
}

}  // namespace stepcast
