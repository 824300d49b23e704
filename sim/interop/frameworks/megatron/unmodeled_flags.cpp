#include "sim/interop/frameworks/megatron/flag_tables.h"

namespace stepcast {

std::span<const FlagFamily> left_out_megatron_flags() {
  static constexpr FlagFamily kFamilies[] = {
      {"rampup-batch-size", "the step has the full global batch"},
      {"data-efficiency-curriculum-learning curriculum-learning curriculum-learning-legacy",
       "the step has the full sequence length"},
      {"reset-attention-mask dataloader-inter-document-masking use-packed-seq-params sft pack "
       "neat-pack fix-sub-seq-length variable-seq-lengths no-pad-to-seq-lengths "
       "hybrid-context-parallel max-seqlen-per-dp-cp-rank",
       "every sequence is one document of the full length, unless you set training.lengths"},
      {"use-checkpoint-args use-mp-args-from-checkpoint-args",
       "the checkpoint is assumed to have the same settings"},
      {"cpu-offloading checkpoint-in-cpu swap-attention swap-layer-input smart-swap "
       "mla-swap-core-attn-out moe-unperm2-mem-optim-swap adaptive-recompute-device-swap",
       "activations are assumed to stay on the GPU"},
      {"activation-offload-fraction delay-offload-until-cuda-graph "
       "delta-offload-bytes-across-pp-ranks fine-grained-offloading-max-inflight-offloads "
       "overlap-cpu-optimizer-d2h-h2d optimizer-offload-policy cpu-torch-adam",
       "offload has its default settings"},
      {"swap-optimizer swap-optimizer-times virtual-optimizer remote-device",
       "the optimizer state is assumed to stay on the GPU"},
      {"distribute-saved-activations distribute-checkpointed-activations partition-activations "
       "recompute-activation-function recompute-activation-function-num-layers recompute-norm "
       "recompute-norm-num-layers recompute-mla-up-proj moe-zero-memory "
       "moe-zero-memory-num-layers mla-zero-memory mtp-mem-efficient-logits "
       "memory-centric-tiled-linear scattered-embeddings split-transformers moe-paged-stash "
       "moe-paged-stash-* mlp-chunks-for-training loss-compute-mode loss-chunk-size "
       "output-layer-slice-num fp16-lm-cross-entropy reuse-fp32-param o2-optimizer o2-gradient "
       "quant-states quant-grads ep-overlap-early-attn-memory-release outer-dp-sharding-strategy "
       "enable-full-sharding-in-hsdp mtp-use-repeated-layer",
       "the prediction does not save this memory"},
      {"fsdp-double-buffer megatron-fsdp-max-pool-double-buffer "
       "fsdp-db-use-persist-buf-on-alloc-fail keep-fp8-transpose-cache "
       "keep-fp8-transpose-cache-when-using-custom-fsdp use-ema param-and-grad-buffer-pad",
       "the prediction lacks these buffers"},
      {"enable-recompute-layers-per-pp-rank", "recomputed layers are counted per virtual stage"},
      {"fp32-residual-connection embedding-weights-in-fp32 fp32-allreduce output-logit-dtype "
       "logit-dtype input-layernorm-in-fp32 rmsnorm-weight-in-fp32 init-norm-weight-in-fp32 "
       "no-fp8-wgrad disable-fp8-wgrad fp8-output-proj main-params-dtype=fp16 "
       "megatron-fsdp-main-params-dtype megatron-fsdp-main-grads-dtype "
       "megatron-fsdp-grad-comm-dtype moe-dispatch-fwd-dtype moe-combine-bwd-dtype "
       "ddp-reduce-scatter-with-fp32-accumulation "
       "ddp-param-name-patterns-for-fp32-local-accumulation",
       "the stack's number formats are used"},
      {"no-bias-gelu-fusion no-bias-swiglu-fusion no-bias-dropout-fusion no-rope-fusion "
       "no-gradient-accumulation-fusion disable-jit-fuser transformer-impl=local "
       "deterministic-mode batch-invariant-mode npu-deterministic use-deter-comp "
       "fused-residual-rmsnorm use-fused-weighted-squared-relu use-transformer-engine-op-fuser "
       "moe-permute-fusion-into-hybridep optimizer-cuda-graph enable-mla-absorb "
       "empty-unused-memory-level synchronize-each-layer",
       "the stack's kernels are used"},
      {"no-overlap-p2p-communication overlap-p2p-communication-warmup-flush "
       "overlap-p2p-comm-warmup-flush overlap-param-gather-with-optimizer-step "
       "delay-wgrad-compute defer-embedding-wgrad-compute "
       "overlap-dispatch-backward-with-experts-wgrad tp-comm-overlap-rs-dgrad no-tp-comm-* "
       "disable-tp-comm-* ddp-num-buckets megatron-fsdp-enable-fine-grained-param-gather "
       "moe-alltoall-overlap-comm moe-allgather-overlap-comm moe-alltoall-mc2 moe-bmm-mc2 "
       "mla-up-proj-tp-overlap coc-* recompute-in-advance recompute-in-bubble dualpipev-dw-detach "
       "optimize-send-recv-comm optimize-vpp-send-recv-comm cp-window-size",
       "the stack's overlap of communication and compute is used"},
      {"use-sharp sharp-enabled-group use-nccl-ub nccl-ub nccl-communicator-config-path "
       "symmetric-ar-type moe-ncclep-zero-copy",
       "collectives run as the topology and the network profile describe"},
      {"xielu xiprelu xiprelup", "the activation function takes the time of GELU"},
      {"qk-l2-norm qk-clip no-rope-freq attn-logit-softcapping output-logit-softcapping "
       "use-normhead input-embeds-norm no-final-layernorm no-post-layer-norm post-layer-norm "
       "disable-bias-linear-fc disable-bias-attn-fc mtp-hsm enable-mla-scale-*",
       "the model has the usual norms, biases and positions"},
      {"moe-router-topk-limited-devices n-group topk-group moe-router-force-biased "
       "moe-expert-rank-capacity-factor",
       "tokens are spread evenly over all experts, unless you set training.expert_load"},
  };
  return kFamilies;
}

std::span<const FlagFamily> unsupported_megatron_flags() {
  static constexpr FlagFamily kFamilies[] = {
      {"hybrid-override-pattern hybrid-layer-pattern hybrid-attention-ratio hybrid-mlp-ratio "
       "is-hybrid-model mtp-hybrid-override-pattern mamba-* disable-mamba-mem-eff-path gdp-*",
       "a model with state-space layers"},
      {"experimental-attention-variant linear-attention-* full-attention-interval use-triton-gdn "
       "linear-conv-kernel-dim linear-key-head-dim linear-value-head-dim linear-num-* dsa-* "
       "no-dsa-* disable-dsa-* index-* enable-dsa-indexer use-sparse-flash-attn kv-compress "
       "compress-ratios",
       "linear or sparse attention"},
      {"attention-output-gate use-gated-attention", "an attention output gate"},
      {"share-kvstates cla-share-factor", "sharing keys and values between layers"},
      {"parallel-attention", "a layer with parallel attention and MLP"},
      {"post-norm transformer-block-type no-attn-layernorm no-mlp-layernorm",
       "another number of norms in a layer"},
      {"enable-mhc-connections enable-mhc mhc-* hc-*", "a model with hyper-connections"},
      {"heterogeneous-* interleave-sliding-window noop-layers num-unique-layers",
       "a model whose layers differ"},
      {"moe-latent-size num-zero-experts n-hash-layers num-experts-switch moe moe-model-type "
       "mlp-type moe-extended-tp moe-input-feature-slicing moe-num-experts",
       "this kind of MoE layer"},
      {"decoder-num-layers decoder-seq-length encoder-tensor-model-parallel-size "
       "encoder-pipeline-model-parallel-size pipeline-model-parallel-split-rank "
       "relative-attention-* noise-density mean-noise-span-length",
       "an encoder-decoder model"},
      {"retro-* retriever-* indexer-* bert-load query-in-block-prob use-one-sent-docs "
       "block-data-path embedding-path ict-head-size ict-load biencoder-* titles-data-path "
       "evidence-data-path",
       "a retrieval model"},
      {"vision-* dino-* swin-backbone-type num-classes num-channels classes-fraction "
       "data-per-class-fraction head-lr-mult mask-type mask-factor iter-per-epoch model-provider "
       "language-model-type mm-* image-size image-folder img-* patch-dim patch-size mrope-section "
       "disable-vision-class-token freeze-ViT freeze-LM freeze-llm freeze-clip-vision-tower "
       "tune-mm-mlp-adapter",
       "a vision model"},
      {"perform-rl-step rl-* no-rl-* refit-method moe-enable-routing-replay grpo-* langrl-* "
       "advantage-estimator rollout-* num-rollout actor-num-* n-samples-per-prompt use-kl-loss",
       "reinforcement learning"},
      {"rlhf-type is-pairwise-dataset dpo-* ref-model", "preference training"},
      {"kd kd-* mos load-teacher num-layers-teacher logits-load-* export-kd-* qad-teacher-load",
       "distillation"},
      {"use-dora dora dora-* lu-lora-final-layer-index qlora quantization-bit load-in-4bit "
       "load-in-8bit modules-to-save lora-modules-to-save",
       "this variant of LoRA"},
      {"only-train-params-name-list freeze-params-name-list", "freezing weights by name"},
      {"skip-train eval-only freeze-all-layers inference ds-inference task-list "
       "target-tensor-* target-pipeline-* target-expert-* inference-dynamic-batching prompt-file "
       "prompts genfile sample-input-file bert-embedder-type num-tokens-to-generate "
       "text-generate-* logits-save-* output-bert-embeddings fake-process-group "
       "convert-checkpoint-from-megatron-to-transformers",
       "a run that does not train"},
      {"export-quant-cfg export-real-quant-cfg qat-scheme compression-training "
       "te-precision-config-file fp8-quantizer-factory fp4-quantizer-factory fp4-recipe "
       "kitchen-config-file kitchen-recipe-number use-kitchen-attention kitchen-attention-backend",
       "a custom quantization recipe"},
      {"tensor-parallel-num-weight-shards expert-tensor-parallel-num-weight-shards gtp-* "
       "expert-gtp-weight-remat-size tp-2d use-nd-matmul enable-zero3 layerzero "
       "ds-sequence-parallel-fpdt standalone-embedding-stage pipeline-num-transformer-layers "
       "use-nanopipe ampipe-degree automated-pipeline auto-settings",
       "this kind of parallelism"},
      {"block-lm", "GLM's blank infilling"},
      {"task", "a downstream task"},
      {"random-ltd", "dropping tokens between layers"},
      {"yaml-cfg", "a run whose settings are in another file"},
  };
  return kFamilies;
}

}  // namespace stepcast
