#include "sim/interop/frameworks/megatron/flag_synonyms.h"

#include <algorithm>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/interop/frameworks/megatron/flag_checks.h"

namespace stepcast {
namespace {

struct FlagSynonym {
  std::string_view written;  ///< a flag, and optionally the only value that the row is for
  std::string_view meaning;  ///< a flag, and optionally a value that replaces the written ones
};

/// A later row overrides an earlier one.
constexpr FlagSynonym kFlagSynonyms[] = {
    // Older releases, and arguments that a log names differently from their flags.
    {"--model-parallel-size", "--tensor-model-parallel-size"},
    {"--batch-size", "--micro-batch-size"},
    {"--encoder-seq-length", "--seq-length"},
    {"--fp8", "--fp8-format"},
    {"--fp4", "--fp4-format"},
    {"--fp4-param", "--fp4-param-gather"},
    {"--enable-cuda-graph", "--cuda-graph-impl local"},
    {"--external-cuda-graph", "--cuda-graph-impl transformer_engine"},
    {"--cuda-graph-scope", "--cuda-graph-modules"},
    {"--use-custom-fsdp", "--use-megatron-fsdp"},
    {"--use-layer-wise-distributed-optimizer", "--use-distributed-optimizer"},
    {"--optimizer dist_muon", "--use-distributed-optimizer"},
    {"--optimizer dist_muon", "--optimizer muon"},
    {"--microbatch-group-size-per-vp-stage", "--microbatch-group-size-per-virtual-pipeline-stage"},
    {"--moe-token-dispatcher-type alltoall_seq", "--moe-token-dispatcher-type alltoall"},
    // Megatron-DeepSpeed.
    {"--ds-sequence-parallel-size", "--context-parallel-size"},
    {"--ds-sequence-parallel-size", "--cp-comm-type a2a"},
    {"--cpu-optimizer", "--optimizer-cpu-offload"},
    {"--use-bnb-optimizer", "--optimizer adam_8bit"},
    {"--enable-zbh1-pipeline", "--schedules-method zbh1"},
    // Pai-Megatron-Patch.
    {"--intermediate-size", "--ffn-hidden-size"},
    {"--n-head-kv", "--num-key-value-heads"},
    {"--use-llama2-rotary-position-embeddings", "--use-rotary-position-embeddings"},
    {"--use-mistral-rotary-position-embeddings", "--use-rotary-position-embeddings"},
    {"--use-alibi-mask", "--position-embedding-type alibi"},
    {"--num-shared-experts", "--n-shared-experts"},
    {"--shared-moe-ffn-hidden-size", "--moe-shared-expert-intermediate-size"},
    // Megatron-LLaMA, FlagScale and Intel's forks.
    {"--RMSNorm", "--normalization RMSNorm"},
    {"--apply-layernorm-rms", "--normalization RMSNorm"},
    {"--overlapped-distributed-optimizer", "--use-distributed-optimizer"},
    {"--overlapped-distributed-optimizer", "--overlap-grad-reduce"},
    {"--optimizer fusedadamw", "--optimizer adam"},
    // MindSpeed.
    {"--geglu", "--glu-activation geglu"},
    {"--multi-head-latent-attention", "--multi-latent-attention"},
    {"--qk-nope-head-dim", "--qk-head-dim"},
    {"--qk-rope-head-dim", "--qk-pos-emb-head-dim"},
    {"--moe-intermediate-size", "--moe-ffn-hidden-size"},
    {"--shared-expert-gate", "--moe-shared-expert-gate"},
    {"--use-fused-moe-token-permute-and-unpermute", "--moe-permute-fusion"},
    {"--moe-fb-overlap", "--overlap-moe-expert-parallel-comm"},
    {"--use-mc2", "--tp-comm-overlap"},
    {"--use-ascend-mc2", "--tp-comm-overlap"},
    {"--use-ascend-coc", "--tp-comm-overlap"},
    {"--context-parallel-algo", "--cp-comm-type"},
    {"--context-parallel-algo megatron_cp_algo", "--cp-comm-type p2p"},
    {"--context-parallel-algo ulysses_cp_algo", "--cp-comm-type a2a"},
    {"--context-parallel-algo hybrid_cp_algo", "--cp-comm-type a2a+p2p"},
    {"--context-parallel-algo kvallgather_cp_algo", "--cp-comm-type all_gather"},
    {"--ulysses-degree-in-cp", "--hierarchical-context-parallel-sizes"},
};

}  // namespace

void translate_synonyms(FlagList& flags) {
  for (const FlagSynonym& synonym : kFlagSynonyms) {
    const std::vector<std::string> written = split_at(synonym.written, " ");
    const std::vector<std::string> meaning = split_at(synonym.meaning, " ");
    const Flag* const source = flags.find(written.front());
    if (source == nullptr || has_no_effect(flags, *source)) continue;
    if (written.size() > 1 && flags.word(written.front()) != written.back()) continue;
    // A flag without a line comes from --set, which overrides the file.
    if (const Flag* const own = flags.find(meaning.front());
        own && own->line == 0 && source->line > 0)
      continue;
    Flag flag = *source;
    if (flag.written_as.empty()) flag.written_as = flag.name;
    flag.name = meaning.front();
    if (meaning.size() > 1) flag.values = {meaning.back()};
    flags.add(std::move(flag));
  }
}

}  // namespace stepcast
