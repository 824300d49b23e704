#include "sim/interop/frameworks/megatron/megatron_attention.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Flags that Megatron-LM removed before Transformer Engine became its default, and flags of
/// Megatron-DeepSpeed and BigCode, which forked before that.
constexpr std::string_view kLegacyFlags =
    "--DDP-impl --data-impl --checkpoint-activations --activations-checkpoint-* "
    "--model-parallel-size --batch-size --warmup --layernorm-epsilon --no-query-key-layer-scaling "
    "--use-contiguous-buffers-in-ddp --no-contiguous-buffers-in-local-ddp --deepspeed* "
    "--zero-stage --no-pipeline-parallel --train-tokens --lr-decay-tokens --lr-warmup-tokens "
    "--attention-head-type";

/// Flags that need Megatron Core's models or Transformer Engine.
constexpr std::string_view kCoreFlags =
    "--use-mcore-models --spec --attention-backend --fp8-format --fp4-format --tp-comm-overlap "
    "--moe-grouped-gemm --moe-token-dispatcher-type --multi-latent-attention --use-te";

/// Returns the last flag among `names`, or null. It does not count as read, so it is still reported
/// if it is left out.
const Flag* peek(const FlagList& flags, std::string_view names) {
  const Flag* found = nullptr;
  for (const Flag& flag : flags.all())
    if (is_listed(flag.name, names)) found = &flag;
  return found;
}

bool is_turned_off(const FlagList& flags, const char* variable) {
  const auto found = flags.environment.find(variable);
  return found != flags.environment.end() && found->second == "0";
}

/// Without Transformer Engine, attention is fused only on request.
bool has_unfused_attention(FlagList& flags, FrameworkRun& run) {
  if (is_one_of(flags.word("--attention-backend"), {"unfused", "local"})) return true;
  if (run.plan.cp > 1) return false;
  if (is_turned_off(flags, "NVTE_FUSED_ATTN") && is_turned_off(flags, "NVTE_FLASH_ATTN"))
    return true;
  if (peek(flags, "--use-flash-* --flash-att*")) return false;
  if (const Flag* const layers = peek(flags, "--transformer-impl");
      layers && !layers->values.empty())
    return layers->values.front() == "local";
  if (flags.from_log) return peek(flags, "--DDP-impl") != nullptr;
  if (flags.from_settings || peek(flags, kCoreFlags) || size_of(run.training.precision) == 4)
    return false;
  const Flag* const legacy = peek(flags, kLegacyFlags);
  run.assumed.push_back(
      legacy ? "attention is unfused, as in the releases and forks that have " + legacy->name +
                   " (--set transformer-impl=transformer_engine)"
             : "attention is fused, as by default in Megatron-LM since 2024 (for an older "
               "release, --set attention-backend=unfused)");
  return legacy != nullptr;
}

/// Returns whether the run calls FlashAttention, where the stack would let Transformer Engine
/// choose the kernel.
bool calls_flash_attention(FlagList& flags, const FrameworkRun& run) {
  if (flags.word("--attention-backend") == "flash" || is_turned_off(flags, "NVTE_FUSED_ATTN"))
    return true;
  if (run.stack != "megatron-core" || flags.from_log || !peek(flags, "--use-flash-attn*"))
    return false;
  if (const Flag* const layers = peek(flags, "--transformer-impl");
      layers && !layers->values.empty())
    return layers->values.front() == "local";
  return peek(flags, kLegacyFlags) && !peek(flags, kCoreFlags);
}

}  // namespace

void read_megatron_attention(FlagList& flags, FrameworkRun& run) {
  // Only this stack of the import has unfused attention, with dropout.
  const bool is_unfused_stack = run.stack == "megatron-deepspeed";
  if (is_unfused_stack || has_unfused_attention(flags, run)) {
    if (!is_unfused_stack) run.choices.emplace_back("attention", "unfused");
    const bool drops = number_of<double>(flags.word("--attention-dropout")).value_or(0.1) > 0;
    if (drops != is_unfused_stack && !flags.from_settings)
      run.traits.emplace_back("attention_dropout", drops);
  } else if (!flags.from_settings && size_of(run.training.precision) < 4 &&
             calls_flash_attention(flags, run)) {
    const std::string version = flags.word("--flash-attention-version");
    run.choices.emplace_back("attention", version == "3" ? "flash3" : "flash2");
    if (!is_one_of(version, {"2", "3"}))
      run.assumed.emplace_back("FlashAttention has version 2 (--set flash-attention-version=3)");
  }
}

}  // namespace stepcast
