#include "sim/apps/interop/importers/megatron/megatron_release.h"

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

}  // namespace

bool needs_megatron_core(const FlagList& flags) { return flags.peek(kCoreFlags) != nullptr; }

const Flag* legacy_release_flag(const FlagList& flags) {
  // In a log, rely only on --DDP-impl. Newer releases still define other legacy arguments in order
  // to reject them, so those arguments appear in their logs too.
  if (flags.from_log) return flags.peek("--DDP-impl");
  return needs_megatron_core(flags) ? nullptr : flags.peek(kLegacyFlags);
}

}  // namespace stepcast
