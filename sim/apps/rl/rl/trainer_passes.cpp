#include "sim/apps/rl/rl/trainer_passes.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "sim/lowering/forward_only.h"
#include "sim/model/layer_runs.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/described/described_facts.h"
#include "sim/predict/programs.h"
#include "sim/predict/step_mix.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// The bytes per logit in a forward-only pass. The pass holds the logits, and their softmax for
/// computing the policy's entropy, both in 16 bits.
constexpr std::int64_t kForwardBytesPerLogit = 4;
/// The tokens whose logits verl's use_fused_kernels holds at once.
constexpr double kFusedLogitRows = 512;
/// The activation memory of a forward-only pass, in bytes per element of the hidden state. The pass
/// saves no activations, so only one layer's tensors exist at a time. Their size is assumed to
/// equal 20 hidden states in 16 bits, a rough estimate that has not been measured.
constexpr std::int64_t kForwardBytesPerHiddenElement = 40;
/// The token count of a run's largest microbatch is assumed to be this many standard deviations
/// above the mean.
constexpr double kLargestMicrobatchSigmas = 3;
/// The simulation replaces the varying sequence lengths with one representative length. It is a
/// multiple of this value, so that the GEMM dimensions are aligned.
constexpr std::int64_t kSequenceAlignment = 16;

/// How microbatches are formed: with at most `tokens` tokens each, or with a fixed number of
/// `sequences` if `tokens` is 0.
struct MicrobatchRule {
  std::int64_t tokens = 0, sequences = 1;
};

MicrobatchRule update_rule(const RlScenario& scenario) {
  return {scenario.rl.token_budget, scenario.trainer.plan.micro_batch_size};
}

MicrobatchRule forward_rule(const RlScenario& scenario) {
  const RlSettings& rl = scenario.rl;
  if (rl.log_prob_token_budget > 0) return {.tokens = rl.log_prob_token_budget};
  return rl.log_prob_micro_batch_size > 0
             ? MicrobatchRule{.sequences = rl.log_prob_micro_batch_size}
             : update_rule(scenario);
}

std::int64_t rounded_up(double count, std::int64_t unit) {
  return std::max<std::int64_t>(std::llround(std::ceil(count / static_cast<double>(unit))), 1) *
         unit;
}

/// The number and sizes of one replica's microbatches in one pass.
struct Microbatches {
  std::int64_t count = 1;
  double mean_tokens = 0, max_tokens = 0;
};

/// Splits the sequences generated in one RL step into `parts` equal minibatches. Returns the
/// microbatches that one data-parallel replica runs for one minibatch.
Microbatches microbatches_of(const RlScenario& scenario, const SequenceMoments& lengths,
                             std::int64_t parts, MicrobatchRule rule) {
  const Plan& plan = scenario.trainer.plan;
  const double sequences =
      static_cast<double>(scenario.rl.sequences()) / static_cast<double>(parts * plan.dp);
  const double tokens = sequences * lengths.mean;
  const bool has_token_budget = rule.tokens > 0;
  // verl's rearrange_micro_batches() does not count padding against the budget.
  const RlSettings& rl = scenario.rl;
  const double unpadded = rl.padded ? rl.prompt_mean + rl.responses.mean : lengths.mean;
  const auto budget = static_cast<double>(rule.tokens);
  const double needed = has_token_budget ? sequences * unpadded / budget
                                         : sequences / static_cast<double>(rule.sequences);
  // An interleaved schedule needs a multiple of pp microbatches.
  const std::int64_t count = rounded_up(needed, plan.virtual_stages > 1 ? plan.pp : 1);

  // Estimate the run's largest microbatch as one sequence of the maximum length plus n = `others`
  // sequences. If their lengths are independent, their sum has the mean n * mean and the standard
  // deviation sqrt(n) * sd.
  const double max_sequences = has_token_budget ? sequences : static_cast<double>(rule.sequences);
  const double others = std::max(std::min(sequences, max_sequences) - 1, 0.0);
  const double sd = std::sqrt(std::max(lengths.mean_square - lengths.mean * lengths.mean, 0.0));
  const auto longest = static_cast<double>(scenario.rl.longest_sequence());
  const double other_tokens =
      others * lengths.mean + kLargestMicrobatchSigmas * sd * std::sqrt(others);
  const double most = longest + std::min(other_tokens, others * longest);
  return {
      .count = count,
      .mean_tokens = tokens / static_cast<double>(count),
      .max_tokens = has_token_budget ? std::min(most, budget * (lengths.mean / unpadded)) : most};
}

/// Returns the keys that a token of a sequence of `length` tokens attends to, summed over layers.
double attended_keys(const Model& model, double length) {
  double keys = 0;
  for (const LayerRun& layer : single_layers(model)) {
    const auto span = static_cast<double>(std::max(layer.window, layer.chunk));
    keys += span > 0 ? std::min(length / 2, span) : length / 2;
  }
  return keys;
}

/// Returns `trainer` configured for `count` microbatches of about `tokens` tokens each. The real
/// sequence lengths L are replaced by a single length S. Attention over T tokens costs (T / E[L]) *
/// E[L^2] with the real lengths, and T * S with the length S. Choosing S = E[L^2] / E[L] therefore
/// preserves the work of both attention and the GEMMs. A microbatch holds a whole number of
/// sequences, so attention's rate makes up for the difference to S.
Scenario with_microbatches(Scenario trainer, const SequenceMoments& lengths, double tokens,
                           std::int64_t count) {
  Plan& plan = trainer.plan;
  plan.micro_batch_size =
      std::max<std::int64_t>(std::llround(tokens * lengths.mean / lengths.mean_square), 1);
  const auto length = [&] {
    return rounded_up(tokens / static_cast<double>(plan.micro_batch_size),
                      std::lcm(2 * plan.cp * plan.tp, kSequenceAlignment));
  };
  // Rounding the number of sequences down must not stretch them beyond a position table.
  const std::int64_t positions = trainer.model.max_positions;
  if (trainer.model.position_embedding == PositionEmbedding::kLearned && length() > positions &&
      lengths.mean_square <= lengths.mean * static_cast<double>(positions))
    ++plan.micro_batch_size;
  trainer.training.seq_len = length();
  trainer.stack.attention_efficiency *=
      attended_keys(trainer.model, static_cast<double>(length())) /
      attended_keys(trainer.model, lengths.mean_square / lengths.mean);
  trainer.training.global_batch_size = count * plan.micro_batch_size * plan.dp;
  trainer.run = default_run_settings();
  return trainer;
}

/// Returns the time of a forward-only pass over M = all.count microbatches. Once the pipeline is
/// full, each further microbatch adds the same time. So with h = pp + 1, two simulations give
///   T(M) = T(2h) + (T(2h) - T(h)) (M - 2h) / h.
Seconds forward_time(Scenario trainer, const SequenceMoments& lengths, const Microbatches& all) {
  trainer.plan = forward_first(trainer.plan);
  trainer.traits.stage_balance = trainer.plan.stage_balance.value_or(trainer.traits.stage_balance);
  trainer.plan.replicas.overlap_param_gather = false;  // The update's time includes the all-gather.
  const std::int64_t half = trainer.plan.pp + 1, simulated = std::min(all.count, 2 * half);
  trainer = with_microbatches(std::move(trainer), lengths, all.mean_tokens, simulated);
  Job job = lower_scenario(trainer, ProgramUse::kTimeOnly);
  // Each call only removes microbatches from the job.
  const auto time_of = [&](std::int64_t count) {
    job = forward_only(std::move(job), static_cast<std::uint32_t>(count));
    return simulate_busy_time(trainer, job);
  };
  const Seconds time = time_of(simulated);
  if (simulated == all.count) return time;
  return time + (time - time_of(half)) *
                    (static_cast<double>(all.count - simulated) / static_cast<double>(half));
}

}  // namespace

SequenceMoments sequence_moments(const RlSettings& rl, std::span<const std::int64_t> responses) {
  SequenceMoments moments;
  const auto count = static_cast<double>(responses.size());
  for (const std::int64_t response : responses) {
    const double length = rl.padded ? static_cast<double>(rl.longest_sequence())
                                    : rl.prompt_mean + static_cast<double>(response);
    moments.mean += length;
    moments.mean_square += length * length;
  }
  return {moments.mean / count, moments.mean_square / count};
}

Scenario update_scenario(const RlScenario& scenario, const SequenceMoments& lengths) {
  const Microbatches all =
      microbatches_of(scenario, lengths, scenario.rl.minibatches, update_rule(scenario));
  return with_microbatches(scenario.trainer, lengths, all.mean_tokens, all.count);
}

TrainerTimes trainer_times(const RlScenario& scenario, const SequenceMoments& lengths) {
  const Scenario update = update_scenario(scenario, lengths);
  const auto updates = static_cast<double>(scenario.rl.minibatches * scenario.rl.epochs);
  const std::int64_t microbatches =
      update.training.global_batch_size / (update.plan.micro_batch_size * update.plan.dp);
  const Microbatches forward = microbatches_of(scenario, lengths, 1, forward_rule(scenario));
  return {
      .update = predict_step_time(update, lower_scenario(update, ProgramUse::kTimeOnly)) * updates,
      .forward = forward_time(scenario.trainer, lengths, forward),
      .update_microbatches = updates * static_cast<double>(microbatches),
      .forward_microbatches = static_cast<double>(forward.count)};
}

TrainerMemory trainer_memory(const RlScenario& scenario, const SequenceMoments& lengths) {
  const Plan& plan = scenario.trainer.plan;
  const Microbatches all =
      microbatches_of(scenario, lengths, scenario.rl.minibatches, update_rule(scenario));
  // Use at most two groups of microbatches. The pipeline has then reached its steady state, so more
  // microbatches would not raise the peak memory.
  const std::int64_t group =
      std::max(plan.pp, plan.stages ? plan.stages->microbatch_group_size : 0);
  const Scenario largest =
      with_microbatches(scenario.trainer, lengths, all.max_tokens, std::min(all.count, 2 * group));
  const StageMemory stage = std::ranges::max(
      assess_stages(largest, write_programs(largest), workload_regime(largest, largest.plan)), {},
      &StageMemory::share);
  const Bytes weights = stage.peak.resident[static_cast<std::size_t>(BufferCategory::kParameters)];
  const Model& model = scenario.trainer.model;
  const double tokens = microbatches_of(scenario, lengths, 1, forward_rule(scenario)).max_tokens /
                        static_cast<double>(plan.cp);
  const double logit_rows =
      is_chunked(scenario.trainer.training.loss) ? std::min(tokens, kFusedLogitRows) : tokens;
  const double forward_bytes =
      (logit_rows * static_cast<double>(kForwardBytesPerLogit * model.vocab_size) +
       tokens * static_cast<double>(kForwardBytesPerHiddenElement * model.hidden_size)) /
      static_cast<double>(plan.tp);
  // The reference model needs its own GPU memory only without FSDP and without LoRA. FSDP keeps it
  // on the host, and with LoRA it is the policy with its adapters disabled.
  const bool holds_reference =
      scenario.rl.reference && plan.zero_stage < 3 && !scenario.rl.engine.has_adapters;
  const bool streams_reference =
      scenario.rl.reference && plan.zero_stage == 3 && !scenario.rl.engine.has_adapters;
  const Bytes reference = holds_reference ? weights : Bytes(0);
  Bytes on_host = stage.on_host;
  // Each rank stores a shard of the reference model's 16-bit weights in host memory.
  if (streams_reference)
    on_host += Bytes(2 * count_parameters(model).total / (plan.sharers() * plan.tp * plan.pp));
  const Bytes gradients = stage.peak.resident[static_cast<std::size_t>(BufferCategory::kGradients)];
  return {.weights = weights,
          .state = stage.peak.resident_total,
          .forward = Bytes(std::llround(forward_bytes)),
          .update = stage.reserved,
          .reference = reference,
          .on_host = on_host,
          // Offloading frees the gradients and does not copy them to the host, so exclude them.
          .offloaded = stage.peak.resident_total - gradients + reference,
          .host_capacity = stage.host_capacity};
}

}  // namespace stepcast
