#include "sim/apps/interop/importers/fine_tuning/logged_lengths.h"

#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// Returns the number of parameters that ZeRO-3 keeps unsharded on every rank, such as the norm
/// weights. These are the tensors with at most 10 * hidden_size elements, the persistence threshold
/// that the Trainer passes to DeepSpeed.
std::int64_t persistent_parameters(const Model& model) {
  const ModelParts parts = parts_of(model);
  std::int64_t sum = 0;
  for (const ModelParts::Run& run : parts.runs)
    for (const Weight& weight :
         parts.kinds[run.kind]({.seq_len = 1, .padded_vocab = model.vocab_size}).weights)
      if (const std::int64_t size =
              weight.shape.matrices * weight.shape.rows * weight.shape.columns;
          size <= 10 * model.hidden_size)
        sum += run.count * size;
  return sum;
}

}  // namespace

bool shows_zero_3(const LoggedWork& work, const Model& model) {
  // A FLOP count that covers all weights is at least 6 * non-embedding parameters * samples, even
  // with one token per sample. A lower count means that the Trainer omitted the weights that ZeRO-3
  // shards.
  const ParameterCount parameters = count_parameters(model);
  return work.flops > 0 &&
         work.flops <
             6 * work.samples * static_cast<double>(parameters.total - parameters.embedding);
}

std::optional<LoggedLength> logged_length(const FineTune& tune) {
  const FrameworkRun& run = tune.run;
  const Plan& plan = run.plan;
  // Infer no length for DPO, or with tensor or context parallelism, because the logged counts may
  // then include the tokens of rejected responses or of other ranks.
  if (tune.objective.kind == ObjectiveKind::kDpo || plan.tp * plan.cp > 1) return std::nullopt;
  const double samples = static_cast<double>(run.num_gpus) *
                         static_cast<double>(plan.micro_batch_size) *
                         static_cast<double>(run.microbatches);
  const LoggedWork& work = tune.options.logged_work;
  const ParameterCount parameters = count_parameters(run.model);
  // The Trainer logs FLOPs = 6 * tokens * (parameters visible to one rank). Set `seen` to that
  // parameter count, or to 0 if it is unknown. With FSDP a rank sees only a shard, and with ZeRO-3
  // only the persistent (unsharded) parameters. The count is unknown for ZeRO-3 with LoRA, because
  // whether an adapter is persistent depends on a threshold that is not logged.
  const bool sees_parameters = plan.zero_stage < 3 && tune.distribution != Distribution::kFsdp;
  const bool may_see_half = work.may_halve_4_bit_weights && !tune.quantized_by.empty();
  std::int64_t seen =
      sees_parameters && !may_see_half ? parameters.total - parameters.embedding : 0;
  if (plan.zero_stage == 3 && tune.distribution == Distribution::kDeepspeed && !tune.has_adapters())
    seen = persistent_parameters(run.model);
  const double by_flops = seen > 0 ? work.flops / 6 / static_cast<double>(seen) : 0;
  const double limit =
      run.training.seq_len > 0 ? static_cast<double>(run.training.seq_len) : 1 << 20;
  constexpr double kShortest = 8, kTolerance = 1.05;
  for (const auto& [tokens, has_padding, counter] :
       {LoggedLength{work.padded_tokens, true, "num_input_tokens_seen"},
        LoggedLength{by_flops, true, "total_flos"},
        LoggedLength{work.real_tokens, false, "num_tokens"}})
    if (const double mean = tokens / samples; mean >= kShortest && mean <= kTolerance * limit)
      return LoggedLength{std::round(std::min(mean, limit)), has_padding, counter};
  return std::nullopt;
}

std::int64_t logged_gpus(const FineTune& tune) {
  const FrameworkRun& run = tune.run;
  const double replicas = tune.options.logged_work.samples /
                          static_cast<double>(run.plan.micro_batch_size) /
                          static_cast<double>(run.microbatches);
  // Accept a replica count within 3 % of an integer, because the last batch of an epoch may be
  // smaller or dropped.
  constexpr double kTolerance = 0.03, kMaxReplicas = 1 << 16;
  if (replicas > kMaxReplicas || std::abs(replicas - std::round(replicas)) > kTolerance * replicas)
    return 0;
  return std::llround(replicas) * run.plan.tp * run.plan.cp;
}

}  // namespace stepcast
