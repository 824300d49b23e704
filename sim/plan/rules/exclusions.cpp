#include "sim/plan/rules/exclusions.h"

#include <functional>

#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/model/tasks.h"
#include "sim/plan/adapters.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"
#include "sim/plan/weight_options.h"

namespace stepcast::exclusions {
namespace {

/// Returns whether `holds(layer, tokens)` is true for any layer type of the model, where `tokens`
/// is the sequence length in that layer.
template <typename Holds>
bool any_layer(const Usage& u, Holds holds) {
  return std::ranges::any_of(u.layers, [&](const LayerType& layer) {
    return holds(layer, layer.tokens.of(u.training.seq_len));
  });
}

bool any_block(const Usage& u, const std::function<bool(const GenericBlock&)>& holds) {
  return any_layer(u, [&](const LayerType& layer, std::int64_t) {
    return std::ranges::any_of(layer.kind.blocks, [&](const std::string& name) {
      return holds(*layer.model.block(name));
    });
  });
}

/// Returns whether gradients accumulate in 16 bits. Sharded gradients accumulate in the dtype in
/// which they were reduced.
bool has_half_gradients(const Usage& u) {
  const Traits& traits = u.traits;
  const bool has_replicas = u.plan.sharers() > 1 || ExpertGrid(u.plan).copies > 1;
  const bool shards = u.plan.zero_stage > 1 && has_replicas;
  const bool widened = shards ? traits.fp32_grad_reduce : traits.fp32_accumulation_copy;
  return size_of(u.training.precision) < 4 && !traits.fp32_gradients && !widened;
}

constexpr Feature kTp{"tensor parallelism", "plan.tp",
                      [](const Usage& u) { return u.plan.tp > 1; }};
constexpr Feature kSp{"sequence parallelism", "plan.sequence_parallel",
                      [](const Usage& u) { return u.plan.sequence_parallel && u.plan.tp > 1; }};
constexpr Feature kTpOverlap{"pipelined TP overlap", "plan.tp_overlap", [](const Usage& u) {
                               return u.plan.tp_overlap >= TensorOverlap::kPipelined;
                             }};
constexpr Feature kRingTpOverlap{"ring TP overlap", "plan.tp_overlap", [](const Usage& u) {
                                   return u.plan.tp_overlap == TensorOverlap::kRing;
                                 }};
constexpr Feature kCp{"context parallelism", "plan.cp",
                      [](const Usage& u) { return u.plan.cp > 1; }};
constexpr Feature kRing{"ring attention", "plan.cp_exchange", [](const Usage& u) {
                          return u.plan.cp > u.plan.head_ranks() &&
                                 u.plan.cp_exchange != ContextExchange::kAllGather;
                        }};
constexpr Feature kPp{"pipeline parallelism", "plan.pp",
                      [](const Usage& u) { return u.plan.pp > 1; }};
constexpr Feature kDualPipe{"DualPipe", "plan.schedule", [](const Usage& u) {
                              return schedule_properties(u.plan.schedule).copies == 2;
                            }};
constexpr Feature kScheduleFile{"a schedule file", "plan.schedule", [](const Usage& u) {
                                  return u.plan.stages && u.plan.stages->schedule;
                                }};
constexpr Feature kZero1{"ZeRO-1", "plan.zero_stage",
                         [](const Usage& u) { return u.plan.zero_stage == 1; }};
constexpr Feature kZero2{"ZeRO-2", "plan.zero_stage",
                         [](const Usage& u) { return u.plan.zero_stage == 2; }};
constexpr Feature kFsdp{"FSDP", "plan.zero_stage",
                        [](const Usage& u) { return u.plan.zero_stage == 3; }};
constexpr Feature kHsdp{"HSDP", "plan.shard_group",
                        [](const Usage& u) { return u.plan.replicas.shard_group > 0; }, &kFsdp};
constexpr Feature kDeferredAllReduce{
    "a deferred all-reduce", "plan.all_reduce_last_microbatch",
    [](const Usage& u) { return u.plan.replicas.all_reduce_last_microbatch; }};
constexpr Feature kSecondaryGroup{
    "a secondary weight partition", "plan.secondary_group",
    [](const Usage& u) { return u.plan.replicas.secondary_group > 0; }};
constexpr Feature kOverlapGradReduce{"overlapped gradient reduction", "plan.overlap_grad_reduce",
                                     [](const Usage& u) { return u.plan.overlap_grad_reduce; }};
constexpr Feature kOverlapParamGather{
    "overlapped parameter all-gather", "plan.overlap_param_gather",
    [](const Usage& u) { return u.plan.replicas.overlap_param_gather; }};
constexpr Feature kOffload{"optimizer offload", "plan.offload", [](const Usage& u) {
                             return u.plan.replicas.offload != Offload::kNone;
                           }};
constexpr Feature kGradientOffload{"gradient offload", "plan.offload", [](const Usage& u) {
                                     return u.plan.replicas.offload >= Offload::kGradients;
                                   }};
constexpr Feature kActivationOffload{
    "activation offload", "plan.offload_activations",
    [](const Usage& u) { return u.plan.replicas.offload_activations; }};
constexpr Feature kRecompute{"activation checkpointing", "plan.recompute",
                             [](const Usage& u) { return u.plan.recompute != Recompute::kNone; }};
constexpr Feature kUniformRecompute{
    "checkpointing of layer groups", "plan.recompute",
    [](const Usage& u) { return u.plan.recompute == Recompute::kUniform; }};
constexpr Feature kOperatorRecompute{
    "per-operator checkpointing", "plan.recompute",
    [](const Usage& u) { return u.plan.recompute == Recompute::kByOperator; }};
constexpr Feature kMoe{"MoE", "model.num_experts",
                       [](const Usage& u) { return u.model.experts.are_used(); }};
constexpr Feature kEp{"expert parallelism", "plan.ep", [](const Usage& u) {
                        return u.model.experts.are_used() && ExpertGrid(u.plan).is_own;
                      }};
constexpr Feature kEpOverlap{"EP overlap", "plan.ep_overlap",
                             [](const Usage& u) { return u.plan.experts.overlap; }};
constexpr Feature kAllGatherDispatcher{
    "the all-gather dispatcher", "plan.dispatcher",
    [](const Usage& u) { return u.plan.experts.dispatcher == ExpertPlan::Dispatcher::kAllGather; }};
constexpr Feature kSites{"multi-site training", "plan.sites",
                         [](const Usage& u) { return u.plan.sites > 1; }};
constexpr Feature kSiteGradients{
    "a gradient exchange between sites", "plan.between_sites",
    [](const Usage& u) { return u.plan.sites > 1 && u.plan.between_sites.touches_gradients(); }};
constexpr Feature kCompression{
    "gradient compression", "plan.gradient_compression",
    [](const Usage& u) { return u.plan.gradient_compression.is_used(); }};
constexpr Feature kLateCompression{
    "compression from a later step", "plan.gradient_compression",
    [](const Usage& u) { return u.plan.gradient_compression.from_step > 1; }};
constexpr Feature kOneBitAdam{"1-bit Adam", "plan.gradient_compression", [](const Usage& u) {
                                return u.plan.gradient_compression.method == "one_bit_adam";
                              }};
constexpr Feature kServers{"a parameter server", "plan.servers",
                           [](const Usage& u) { return u.plan.servers.are_used(); }};
constexpr Feature kWaitingServers{
    "a synchronous parameter server", "plan.servers",
    [](const Usage& u) { return u.plan.servers.are_used() && u.plan.servers.waits; }, &kServers};
constexpr Feature kLowPrecision{"FP8 or FP4", "training.precision",
                                [](const Usage& u) { return size_of(u.training.precision) == 1; }};
constexpr Feature kFrozen{"freezing", "training.frozen",
                          [](const Usage& u) { return has_frozen_weights(u.model, u.training); }};
constexpr Feature kFrozenLayers{
    "freezing by layer", "training.frozen", [](const Usage& u) {
      const WeightOptions* const weights = u.training.smaller_weights.get();
      return weights && (weights->frozen_embedding || weights->frozen_layers > 0);
    }};
constexpr Feature kLora{"LoRA", "training.adapters",
                        [](const Usage& u) { return u.training.adapters != nullptr; }};
constexpr Feature kQlora{"QLoRA", "training.base_weights", [](const Usage& u) {
                           return u.training.adapters &&
                                  u.training.adapters->base_weights != BaseWeights::kUnquantized;
                         }};
constexpr Feature kHeadAdapter{
    "an adapter on lm_head", "training.adapters.targets", [](const Usage& u) {
      return u.training.adapters && std::ranges::count(u.training.adapters->targets, "lm_head") > 0;
    }};
constexpr Feature kQuantizedGather{
    "a quantized all-gather", "plan.quantized_weights",
    [](const Usage& u) { return u.plan.replicas.quantized_weights; }};
constexpr Feature kSparsity{"2:4 sparsity", "training.sparsity", [](const Usage& u) {
                              return u.training.smaller_weights &&
                                     u.training.smaller_weights->sparse;
                            }};
constexpr Feature kQat{"fake quantization", "training.fake_quantization", [](const Usage& u) {
                         return u.training.smaller_weights &&
                                u.training.smaller_weights->rounding.is_used();
                       }};
constexpr Feature kMuon{"Muon", "training.optimizer",
                        [](const Usage& u) { return u.optimizer.name == "muon"; }};
constexpr Feature kAdafactor{"Adafactor", "training.optimizer",
                             [](const Usage& u) { return u.optimizer.name == "adafactor"; }};
constexpr Feature kAdam8Bit{"8-bit Adam", "training.optimizer",
                            [](const Usage& u) { return u.optimizer.name == "adam_8bit"; }};
constexpr Feature kNotAdam{"an optimizer other than Adam", "training.optimizer",
                           [](const Usage& u) { return u.optimizer.update != KernelKind::kAdam; }};
constexpr Feature kLamb{"LAMB", "training.optimizer",
                        [](const Usage& u) { return u.optimizer.name == "lamb"; }};
constexpr Feature kNoMaster{"training without master weights", "training.master_weights",
                            [](const Usage& u) { return !u.training.formats.master_weights; }};
constexpr Feature kHalfMoments{
    "a 16-bit optimizer state", "training.moment_dtype",
    [](const Usage& u) { return u.training.formats.moments == StateDtype::kBf16; }};
constexpr Feature kChosenLoss{"a choice of loss", "training.loss",
                              [](const Usage& u) { return u.training.loss.has_value(); }};
constexpr Feature kChunkedLoss{"a chunked loss", "training.loss",
                               [](const Usage& u) { return is_chunked(u.training.loss); }};
constexpr Feature kChunkedNll{"TRL's chunked loss", "training.loss",
                              [](const Usage& u) { return u.training.loss == Loss::kChunkedNll; }};
constexpr Feature kMlmHead{"BERT's masked-token head", "model.mlm_head",
                           [](const Usage& u) { return u.model.mlm_head; }};
constexpr Feature kLogitsBias{"a bias of the logits", "model.logits_bias",
                              [](const Usage& u) { return u.model.logits_bias; }};
constexpr Feature kDistillation{"distillation", "teacher",
                                [](const Usage& u) { return u.training.teacher != nullptr; }};
constexpr Feature kDpo{"DPO", "training.objective",
                       [](const Usage& u) { return is_dpo(u.training); }};
constexpr Feature kDpoReference{"DPO's reference model", "training.reference",
                                [](const Usage& u) { return runs_dpo_reference(u.training); }};
constexpr Feature kAdaptersOff{
    "a reference with its adapters off", "training.reference",
    [](const Usage& u) { return dpo_reference(u.training) == DpoReference::kAdaptersOff; }};
constexpr Feature kNoAdapters{"a model without adapters", "training.adapters", [](const Usage& u) {
                                return !u.training.adapters || u.training.adapters->rank == 0;
                              }};
constexpr Feature kLengths{"unequal sample length", "training.lengths",
                           [](const Usage& u) { return has_lengths(u.training); }};
constexpr Feature kUnequalMicrobatches{
    "unequal microbatch work", "training.batching",
    [](const Usage& u) { return microbatches_differ(u.training); }};
constexpr Feature kVaryingTokens{
    "a varying sequence length", "training.batching",
    [](const Usage& u) { return has_lengths(u.training) && u.training.lengths->varies_tokens(); }};
constexpr Feature kPaddingFree{"padding-free batching", "training.batching", [](const Usage& u) {
                                 return has_lengths(u.training) &&
                                        u.training.lengths->batching == Batching::kPaddingFree;
                               }};
constexpr Feature kJoinedSamples{"packing", "training.batching", [](const Usage& u) {
                                   return has_lengths(u.training) &&
                                          (u.training.lengths->batching == Batching::kPacked ||
                                           u.training.lengths->batching == Batching::kConcatenated);
                                 }};
constexpr Feature kOtherParts{"a part outside a text decoder", "model.parts",
                              [](const Usage& u) { return !is_text_decoder(u.model); }};
constexpr Feature kSeparateInputs{"an input outside the token sequence", "model.parts",
                                  [](const Usage& u) { return !ends_in_text_decoder(u.model); }};
constexpr Feature kImages{"training on images", "training.images",
                          [](const Usage& u) { return embeds_images(u.model); }};
constexpr Feature kTiedAfterTower{
    "a tied embedding after a vision tower", "training.images",
    [](const Usage& u) { return embeds_images(u.model) && u.model.tied_embeddings; }};
constexpr Feature kTowerAdapters{
    "LoRA in a vision tower", "training.images", [](const Usage& u) {
      const auto is_adapted = [](const Part& part) { return part.images > 0 && !part.frozen; };
      return u.training.adapters && std::ranges::any_of(composition_of(u.model).parts, is_adapted);
    }};
constexpr Feature kSplitSamples{"splitting long samples", "training.too_long", [](const Usage& u) {
                                  return has_lengths(u.training) &&
                                         u.training.lengths->too_long == TooLong::kSplit;
                                }};
constexpr Feature kNoText{"a model without a text of seq_len tokens", "model.parts",
                          [](const Usage& u) { return counts_samples(u.model); }};
constexpr Feature kTextAfterTokens{
    "a varying text length after other tokens", "training.batching", [](const Usage& u) {
      return kVaryingTokens.is_used(u) && any_layer(u, [](const LayerType& layer, std::int64_t) {
               return layer.tokens.texts > 0 && layer.tokens.fixed > 0;
             });
    }};
constexpr Feature kOtherAttention{
    "trained cross-attention or unpacked QKV projections", "model.parts", [](const Usage& u) {
      return any_layer(u, [](const LayerType& layer, std::int64_t) {
        return !layer.frozen && (layer.attends_to_encoder || !layer.scales_products);
      });
    }};
constexpr Feature kTasks{"a multi-task model", "model.tasks",
                         [](const Usage& u) { return !tasks_of(u.model).empty(); }};
constexpr Feature kMaskedTokens{"a masked-token loss", "model.masked_token_fraction",
                                [](const Usage& u) { return u.model.masked_token_fraction < 1; }};
constexpr Feature kMtp{"multi-token prediction", "model.mtp_num_layers",
                       [](const Usage& u) { return u.model.more_predictions > 0; }};
constexpr Feature kPooler{"BERT's pooler", "model.pooler",
                          [](const Usage& u) { return u.model.pooler; }};
constexpr Feature kWindow{"sliding-window attention", "model.layers", [](const Usage& u) {
                            return any_layer(u, [](const LayerType& layer, std::int64_t tokens) {
                              return layer.splits_context && layer.kind.window > 0 &&
                                     layer.kind.window < tokens;
                            });
                          }};
constexpr Feature kChunks{"chunked attention", "model.layers", [](const Usage& u) {
                            return any_layer(u, [](const LayerType& layer, std::int64_t tokens) {
                              return layer.splits_context && layer.kind.chunk > 0 &&
                                     layer.kind.chunk < tokens;
                            });
                          }};
constexpr Feature kGenericBlock{"a generic block", "model.blocks", [](const Usage& u) {
                                  return any_block(u, [](const GenericBlock&) { return true; });
                                }};
constexpr Feature kBlockMixesTokens{
    "a generic block that mixes tokens", "model.blocks", [](const Usage& u) {
      return any_block(u, [](const GenericBlock& block) {
        return block.mixes_tokens || std::ranges::any_of(block.steps, &BlockStep::heads);
      });
    }};
constexpr Feature kBlockPassesTensors{
    "a generic block that passes tensors between layers", "model.blocks",
    [](const Usage& u) { return any_block(u, &GenericBlock::passes_tensors); }};
constexpr Feature kBlockMasksKeys{"a generic block's sparse attention over more than 8,192 tokens",
                                  "model.blocks", [](const Usage& u) {
                                    return u.training.seq_len > 8192 &&
                                           any_block(u, &GenericBlock::masks_keys);
                                  }};
constexpr Feature kBlockWritesAttention{
    "a generic block whose attention is written in Python", "model.blocks",
    [](const Usage& u) { return any_block(u, &GenericBlock::writes_attention); }};
constexpr Feature kFlashAttention{
    "FlashAttention", "stack.attn_implementation",
    [](const Usage& u) { return u.traits.attn_implementation == AttentionApi::kFlash; }};
constexpr Feature kNativeAttention{
    "a stack with its own attention", "stack.attn_implementation",
    [](const Usage& u) { return u.traits.attn_implementation == AttentionApi::kNative; }};
constexpr Feature kSparseAttention{"sparse attention", "model.index_n_heads", [](const Usage& u) {
                                     return any_layer(u, [](const LayerType& layer, std::int64_t) {
                                       return layer.model.has_sparse_attention();
                                     });
                                   }};
constexpr Feature kCompressedAttention{
    "compressed attention", "model.o_groups",
    [](const Usage& u) { return u.model.grouped_output.is_used(); }};
constexpr Feature kQkNormOfAllHeads{"a QK norm across heads", "model.qk_norm", [](const Usage& u) {
                                      return any_layer(u, [](const LayerType& layer, std::int64_t) {
                                        return layer.model.qk_norm == QkNorm::kAllHeads;
                                      });
                                    }};
constexpr Feature kNoScaledLayers{
    "a model without a packed QKV projection", "model.parts", [](const Usage& u) {
      return !any_layer(u,
                        [](const LayerType& layer, std::int64_t) { return layer.scales_products; });
    }};
constexpr Feature kNoDecoder{
    "a model that does not end in a decoder", "model.parts",
    [](const Usage& u) { return !composition_of(u.model).parts.back().splits_context; }};
constexpr Feature kNoLanguageHead{"a model without a single lm_head", "model.parts",
                                  [](const Usage& u) { return !head_of(u.model); }};
constexpr Feature kUnfusedAttention{"unfused attention", "stack.traits.flash_attention",
                                    [](const Usage& u) { return !u.traits.flash_attention; }};
constexpr Feature kZeroByTensor{"ZeRO by tensor", "stack.traits.zero_by_tensor",
                                [](const Usage& u) { return u.traits.zero_by_tensor; }};
constexpr Feature kHalfGradients{"16-bit gradient accumulation", "stack.traits.fp32_gradients",
                                 [](const Usage& u) { return has_half_gradients(u); }};
constexpr Feature kAccumulationCopy{"an fp32 copy of 16-bit gradients",
                                    "stack.traits.fp32_accumulation_copy",
                                    [](const Usage& u) { return u.traits.fp32_accumulation_copy; }};

constexpr const Feature* kMainFeatures[] = {&kTp,
                                            &kSp,
                                            &kTpOverlap,
                                            &kCp,
                                            &kPp,
                                            &kDualPipe,
                                            &kZero1,
                                            &kZero2,
                                            &kFsdp,
                                            &kHsdp,
                                            &kOffload,
                                            &kActivationOffload,
                                            &kRecompute,
                                            &kMoe,
                                            &kEp,
                                            &kEpOverlap,
                                            &kSites,
                                            &kCompression,
                                            &kWaitingServers,
                                            &kLowPrecision,
                                            &kFrozen,
                                            &kLora,
                                            &kMuon,
                                            &kDistillation,
                                            &kDpo,
                                            &kUnequalMicrobatches,
                                            &kOtherParts};

using enum ExclusionKind;

constexpr Exclusion kExclusions[] = {
    {{&kZero1, &kZero2, &kFsdp},
     {&kCompression},
     kInvalid,
     "compressed gradients are reduced in full on every rank, whereas ZeRO reduce-scatters them",
     "use zero_stage 0"},
    {{&kZero1, &kZero2, &kFsdp},
     {&kServers},
     kInvalid,
     "servers return whole gradients, whereas ZeRO reduce-scatters them",
     "use zero_stage 0"},
    {{&kOverlapGradReduce},
     {&kZero2, &kFsdp},
     kInvalid,
     "each layer's gradients are already reduced during the backward pass",
     "remove overlap_grad_reduce"},
    {{&kOverlapParamGather},
     {&kZeroByTensor},
     kInvalid,
     "the stack has no buckets of weights to overlap",
     "remove overlap_param_gather, or use another stack"},
    {{&kZero2, &kFsdp},
     {&kTasks},
     kUnsupported,
     "a microbatch has no gradients to reduce for the other tasks",
     "use zero_stage 0 or 1"},
    {{&kDualPipe, &kScheduleFile},
     {&kTasks},
     kUnsupported,
     "such schedules do not assign tasks to microbatches",
     "use schedule \"one_f_one_b\""},
    {{&kGradientOffload},
     {&kSp},
     kUnsupported,
     "tensor-parallel ranks all-reduce the gradients of norms on the GPU",
     "use offload \"optimizer\""},
    {{&kGradientOffload},
     {&kDeferredAllReduce},
     kUnsupported,
     "shard groups all-reduce the accumulated gradients on the GPU",
     "use offload \"optimizer\""},
    {{&kGradientOffload},
     {&kPp},
     kUnsupported,
     "stages all-reduce shared gradients on the GPU",
     "use offload \"optimizer\""},
    {{&kOffload},
     {&kMuon, &kAdafactor, &kAdam8Bit},
     kUnsupported,
     "the CPU updates fp32 moments only",
     "remove offload, or use \"adam\""},
    {{&kOffload},
     {&kOneBitAdam},
     kUnsupported,
     "it exchanges the optimizer's moments from GPU memory"},
    {{&kOffload}, {&kSites}, kUnsupported, "sites exchange the master weights from GPU memory"},
    {{&kOverlapParamGather},
     {&kSites},
     kUnsupported,
     "sites read all weights when a step begins",
     "remove overlap_param_gather"},
    {{&kCompression}, {&kSiteGradients}, kUnsupported, "sites exchange uncompressed gradients"},
    {{&kCompression}, {&kServers}, kUnsupported, "servers reduce uncompressed gradients"},
    {{&kWaitingServers},
     {&kSites},
     kInvalid,
     "servers reduce the gradients of all replicas, and sites do not",
     "remove one of them, or set servers.wait to false"},
    {{&kOverlapGradReduce},
     {&kCompression},
     kUnsupported,
     "gradients are compressed after the backward pass",
     "remove overlap_grad_reduce"},
    {{&kNotAdam}, {&kOneBitAdam}, kInvalid, "it compresses Adam's first moment", "use \"adam\""},
    {{&kMuon, &kAdafactor, &kAdam8Bit},
     {&kLateCompression},
     kUnsupported,
     "the steps before and after from_step cannot share their optimizer state",
     "use \"adam\", or remove from_step"},
    {{&kCompression, &kSiteGradients},
     {&kHalfGradients},
     kUnsupported,
     "it works on fp32 gradients",
     "set \"gradients\": \"fp32\" in the stack, and training.gradient_dtype to \"fp32\" if you set "
     "it or master_weights"},
    {{&kCompression},
     {&kAccumulationCopy},
     kUnsupported,
     "it works on gradients that exist in fp32 only",
     "set \"gradients\": \"fp32\" in the stack"},
    {{&kAdafactor},
     {&kZero1, &kZero2, &kFsdp},
     kUnsupported,
     "it sums the rows and columns of whole matrices, and has little state to shard",
     "use zero_stage 0"},
    {{&kUniformRecompute},
     {&kFsdp},
     kUnsupported,
     "a group is recomputed at once, and FSDP all-gathers one layer at a time",
     "use recompute \"full\""},
    {{&kUniformRecompute},
     {&kActivationOffload},
     kUnsupported,
     "activations are prefetched one layer at a time",
     "use recompute \"full\""},
    {{&kUniformRecompute},
     {&kEpOverlap},
     kUnsupported,
     "a group is recomputed without interruption",
     "use recompute \"full\""},
    {{&kUniformRecompute},
     {&kFrozen},
     kUnsupported,
     "a group would recompute frozen and trained layers together",
     "use recompute \"full\""},
    {{&kOperatorRecompute},
     {&kRingTpOverlap},
     kUnsupported,
     "it counts whole GEMMs, and the ring splits them",
     "use tp_overlap \"pipelined\", or recompute \"selective\""},
    {{&kEpOverlap},
     {&kAllGatherDispatcher},
     kUnsupported,
     "only all-to-all dispatchers are overlapped",
     "use dispatcher \"all_to_all\" or \"by_node\""},
    {{&kEpOverlap},
     {&kSecondaryGroup},
     kUnsupported,
     "a forward pass would rewrite the partition that a backward pass gathers"},
    {{&kOneBitAdam},
     {&kEp},
     kUnsupported,
     "the moments of experts and of dense weights are on different ranks",
     "use another method, or ep 1"},
    {{&kCp},
     {&kUnfusedAttention},
     kUnsupported,
     "its kernels are those of fused attention",
     "use cp 1, or another stack"},
    {{&kCp},
     {&kPooler},
     kUnsupported,
     "the pooler reads the first token, which only one rank has",
     "use cp 1"},
    {{&kCp}, {&kChunks}, kUnsupported, "chunks would span ranks", "use cp 1"},
    {{&kRing},
     {&kWindow},
     kUnsupported,
     "its kernels are those of full attention",
     "use cp_exchange \"all_gather\" or \"ulysses\""},
    {{&kTp},
     {&kQkNormOfAllHeads},
     kUnsupported,
     "the norm would need an all-reduce over the ranks' heads",
     "use tp 1"},
    {{&kTp},
     {&kCompressedAttention},
     kUnsupported,
     "neither Transformers nor Megatron-Core splits its heads",
     "use tp 1"},
    {{&kSparsity},
     {&kMoe, &kOtherParts},
     kUnsupported,
     "only the GEMMs of dense transformers are pruned",
     "remove sparsity"},
    {{&kCp},
     {&kBlockMixesTokens},
     kUnsupported,
     "its trace does not show what it needs from other ranks",
     "use cp 1"},
    {{&kPp},
     {&kBlockPassesTensors},
     kUnsupported,
     "stages send only the residual stream",
     "use pp 1"},
    {{&kOperatorRecompute, &kTpOverlap},
     {&kGenericBlock},
     kUnsupported,
     "it needs the block's real operators",
     "use recompute \"full\" and tp_overlap \"bulk\""},
    {{&kBlockWritesAttention},
     {&kNativeAttention, &kFlashAttention},
     kUnsupported,
     "its trace stores all scores, which a fused kernel does not",
     "use the stack transformers with its default attention"},
    {{&kNativeAttention},
     {&kBlockMasksKeys},
     kUnsupported,
     "only dense attention was traced, which a sparse kernel would beat by far",
     "use the stack transformers, or a shorter sequence"},
    {{&kSparseAttention},
     {&kUnfusedAttention},
     kUnsupported,
     "only its fused kernels are modeled",
     "use another stack, or set index_n_heads to 0"},
    {{&kSparsity}, {&kLowPrecision, &kQat}, kUnsupported, "sparse GEMMs read 16-bit weights"},
    {{&kTpOverlap},
     {&kSparsity},
     kUnsupported,
     "sparse GEMMs are not split",
     "use tp_overlap \"bulk\""},
    {{&kQat},
     {&kLowPrecision},
     kInvalid,
     "these GEMMs read quantized operands already",
     "use precision \"bf16\""},
    {{&kQat},
     {&kSp},
     kUnsupported,
     "inputs are not quantized after their all-gather",
     "turn sequence_parallel off"},
    {{&kQat},
     {&kOtherParts},
     kUnsupported,
     "only the GEMMs of a text decoder are quantized",
     "remove fake_quantization"},
    {{&kCp},
     {&kNoDecoder},
     kUnsupported,
     "ranks shard only self-attention layers between an embedding or a join and the only lm_head",
     "use cp 1"},
    {{&kLowPrecision},
     {&kNoScaledLayers},
     kUnsupported,
     "only the GEMMs of such transformer layers are quantized",
     "use precision \"bf16\""},
    {{&kDistillation},
     {&kNoLanguageHead},
     kUnsupported,
     "the loss compares logits over a vocabulary",
     "remove teacher"},
    {{&kDpo}, {&kDistillation}, kInvalid, "each replaces the loss"},
    {{&kDpo},
     {&kNoLanguageHead, &kMlmHead, &kPooler},
     kUnsupported,
     "it compares the log-probabilities of answers",
     "remove objective"},
    {{&kMaskedTokens, &kMtp},
     {&kDpo},
     kUnsupported,
     "the loss sums the next-token log-probabilities of all tokens"},
    {{&kCp},
     {&kDpo},
     kUnsupported,
     "the log-probability of an answer would need an all-reduce over its ranks",
     "use cp 1"},
    {{&kEpOverlap},
     {&kDpoReference},
     kUnsupported,
     "its forward pass is not interleaved with a backward pass",
     "remove ep_overlap"},
    {{&kAdaptersOff},
     {&kNoAdapters},
     kInvalid,
     "the reference would change with the trained weights",
     "add training.adapters, or use reference \"copy\""},
    {{&kAdaptersOff},
     {&kLowPrecision},
     kUnsupported,
     "the reference computes in 16 bits",
     "use reference \"copy\", or precision \"bf16\""},
    {{&kNoMaster, &kHalfMoments},
     {&kAdafactor, &kLamb},
     kUnsupported,
     "these optimizers keep their weights and state in fp32",
     "remove it, or use \"adamw\""},
    {{&kHalfMoments}, {&kAdam8Bit}, kInvalid, "its moments have 8 bits", "remove moment_dtype"},
    {{&kNoMaster, &kHalfMoments},
     {&kOneBitAdam, &kSites},
     kUnsupported,
     "it exchanges fp32 weights or moments"},
    {{&kChosenLoss},
     {&kNoLanguageHead, &kDistillation},
     kUnsupported,
     "it selects the cross entropy over a vocabulary",
     "remove loss"},
    {{&kChunkedLoss},
     {&kMlmHead},
     kUnsupported,
     "only the output projection of a decoder is chunked",
     "use loss \"fused\""},
    {{&kChunkedNll},
     {&kTp, &kDpo},
     kUnsupported,
     "it is the loss of SFTTrainer, on the whole vocabulary",
     "use loss \"chunked\" or \"plain\""},
    {{&kChunkedLoss, &kDistillation, &kDpo},
     {&kLogitsBias},
     kUnsupported,
     "only the plain cross entropy adds that bias"},
    {{&kLora},
     {&kOtherAttention},
     kUnsupported,
     "adapters are modeled for packed self-attention projections",
     "set \"frozen\": true in these parts"},
    {{&kLora}, {&kTasks}, kUnsupported, "a task may have no trained weights"},
    {{&kFrozenLayers, &kSparsity, &kQat},
     {&kLora},
     kUnsupported,
     "it applies to the model's own weights, which adapters leave frozen"},
    {{&kOperatorRecompute},
     {&kLora},
     kUnsupported,
     "an adapter adds to the output of a GEMM, which would be saved or recomputed without it",
     "use recompute \"full\" or \"selective\""},
    {{&kHeadAdapter},
     {&kChunkedLoss},
     kUnsupported,
     "the fused kernel reads the output matrix only",
     "use loss \"fused\", or move the head to also_trained"},
    {{&kQlora},
     {&kLowPrecision},
     kUnsupported,
     "its GEMMs read weights that were dequantized to 16 bits",
     "use precision \"bf16\""},
    {{&kQuantizedGather},
     {&kQlora},
     kInvalid,
     "the base weights are all-gathered in their quantized form already",
     "remove quantized_weights"},
    {{&kMaskedTokens, &kMtp},
     {&kDistillation},
     kUnsupported,
     "the loss compares the next-token logits of all tokens"},
    {{&kJoinedSamples},
     {&kDpo},
     kUnsupported,
     "the loss needs both answers of a pair in one microbatch",
     "use batching \"padded\" or \"padding_free\""},
    {{&kLengths},
     {&kNoText, &kTasks},
     kUnsupported,
     "the model sets the lengths",
     "remove lengths"},
    {{&kSplitSamples},
     {&kImages},
     kUnsupported,
     "only one of the pieces would have the images",
     "use too_long \"cut\" or \"drop\""},
    {{&kFrozenLayers},
     {&kImages},
     kUnsupported,
     "it counts layers from the first one of the vision tower",
     "use freeze_tower and freeze_projector of training.images"},
    {{&kPp},
     {&kTiedAfterTower},
     kUnsupported,
     "only the first and the last stage can share weights",
     "use pp 1"},
    {{&kSp},
     {&kTowerAdapters},
     kUnsupported,
     "its adapters would shard the tokens of images, which the tower does not",
     "freeze the tower and the projector, or turn sequence_parallel off"},
    {{&kJoinedSamples, &kPaddingFree},
     {&kSeparateInputs},
     kUnsupported,
     "a sequence would hold the other inputs of several samples",
     "use batching \"padded\""},
    {{&kCp},
     {&kTextAfterTokens},
     kUnsupported,
     "only the text is padded to a multiple of 2 * cp",
     "use cp 1, or batching \"padded_to_max\""},
    {{&kUnequalMicrobatches},
     {&kSites},
     kUnsupported,
     "the wait for the slowest replica is modeled for steps that synchronize all replicas",
     "use batching \"padded_to_max\" or \"concatenated\""},
    {{&kVaryingTokens},
     {&kChunks},
     kUnsupported,
     "sequences must consist of whole chunks",
     "use batching \"packed\", or a seq_len of at most one chunk"},
    {{&kPaddingFree},
     {&kUnfusedAttention},
     kUnsupported,
     "only fused attention skips the scores between joined samples",
     "use batching \"padded\""},
};

}  // namespace

std::span<const Exclusion> all() { return kExclusions; }
Features main_features() { return kMainFeatures; }

}  // namespace stepcast::exclusions
