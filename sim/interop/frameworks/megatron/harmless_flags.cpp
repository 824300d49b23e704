#include "sim/interop/frameworks/megatron/flag_tables.h"

namespace stepcast {

std::span<const std::string_view> harmless_megatron_flags() {
  // NOLINTBEGIN(bugprone-suspicious-missing-comma): each list is one text of several lines
  static constexpr std::string_view kLists[] = {
      // Launchers: torchrun, deepspeed and their logs.
      "master-addr master-port node-rank local-rank rdzv-* max-restarts monitor-interval "
      "standalone tee redirects role start-method local-addr local-ranks-filter hostfile launcher "
      "no-local-rank no-python use-env deepspeed-mpi deepspeed-config deepscale-config use-mpi "
      "rank dist-url",
      // Logging, profiling and tracing.
      "log-* no-log-* disable-log-* logging-level tensorboard-* use-tensorboard wandb-* use-wandb "
      "one-logger-* no-one-logger enable-one-logger app-tag-* otel-* timing-log-* "
      "no-barrier-with-level-1-timing profile profile-* use-pytorch-profiler pytorch-profiler-* "
      "record-memory-history record-shapes memory-snapshot-* nvtx-ranges config-logger-dir "
      "moe-per-layer-logging moe-routing-trace-* straggler-* disable-straggler-on-startup "
      "codecarbon-dir run-workload-inspector-server flight-recorder-* no-flight-recorder-* "
      "disable-flight-recorder-* dump-param-to-param-group-map transformer-timers "
      "print-expert-load op-cal-tflops async-log-allreduce structured-logs structured-logs-dir "
      "trace trace-* do-trace continuous-trace-iterations job-name exp-name experiment-name "
      "experiment-run-id experiment-root-dir",
      // Checkpoints.
      "save save-* no-save-* disable-save-* persistent-save-interval non-persistent-* load load-* "
      "no-load-* ckpt-* no-ckpt-* disable-ckpt-* dist-ckpt-* async-save async-strategy "
      "async-ckpt-* use-persistent-ckpt-worker use-dist-ckpt auto-detect-ckpt-format finetune "
      "pretrained-checkpoint no-use-tokenizer-model-from-checkpoint-args "
      "disable-use-tokenizer-model-from-checkpoint-args no-strict-fsdp-dtensor-load "
      "disable-strict-fsdp-dtensor-load distrib-optim-fully-reshardable-mem-efficient replication "
      "replication-* verify-integrity override-ckpt-iteration universal-checkpoint "
      "reset-iteration reset-progress moe-use-upcycling moe-upcycling-granularity enable-msc "
      "disable-msc keep-last no-shared-storage model-type-hf enable-hf2mg-convert "
      "enable-mg2hf-convert only-convert-last-checkpoint mg-save-dir hf-save-dir hf-cfg-dir "
      "lora-load lora-ckpt-filter dataloader-save keep-last-checkpoint-only no-shared-fs",
      // The length of the run, restarts and health checks.
      "train-iters train-samples train-tokens train-data-exact-num-epochs train-sync-interval "
      "exit-interval exit-duration-in-mins exit-signal exit-signal-* exit-on-missing-checkpoint "
      "epochs iterations-to-skip skip-train-iteration-range kill-switch-* trigger-path "
      "adlr-autoresume adlr-autoresume-interval inprocess-* enable-ft-package calc-ft-timeouts "
      "ft-num-warmup-iters rerun-mode error-injection-* fault-injector-* "
      "result-rejected-tracker-filename check-for-* no-check-for-nan-in-loss-and-grad "
      "check-weight-hash-across-dp-replicas-interval gpu-sniff-test-interval test-mode "
      "enable-high-availability enable-hbmfault-repair enable-worker-reboot ttp-* manual-gc "
      "manual-gc-* no-manual-gc-eval disable-manual-gc-eval "
      "abort-on-unmet-fused-kernel-constraints decrease-batch-size-if-needed",
      // Validation.
      "eval-iters eval-interval eval-global-batch-size eval-micro-batch-size eval-dev "
      "start-eval-at-iter full-validation multiple-validation-sets validation-set-names",
      // Data.
      "data-path data-args-path data-cache-path data-impl data-dir data-parallel-random-init "
      "no-data-sharding train-data train-data-path valid-data valid-data-path test-data-path "
      "train-weighted-split-* valid-weighted-split-* test-weighted-split-* train-idx-path "
      "train-desc-path train-doc-idx-path train-sample-idx-path train-shuffle-idx-path "
      "per-split-data-args-path per-dataset-sequences-path phase-transition-iterations split "
      "mock-data dataset dataset-* dataloader-type dataloader-fast-cache-load "
      "dataloader-defer-npy-index-mmap repeated-dataloader num-workers valid-num-workers "
      "num-dataset-builder-threads no-mmap-bin-files mmap-warmup object-storage-cache-path "
      "s3-cache-path aml-data-download-path mid-level-dataset-surplus renormalize-blend-weights "
      "sample-rate mask-prob short-seq-prob reset-position-ids eod-mask-loss "
      "no-create-attention-mask-in-dataloader allow-ambiguous-pad-tokens fim-* goldfish-* "
      "return-data-index use-dataset-only loss-on-targets-only "
      "reweight-loss-based-on-position-frequency answer-loss-only norm-target-loss "
      "calculate-per-token-loss train-mode handler-name json-keys map-keys workers streaming "
      "cache-dir overwrite-cache max-samples mix-strategy interleave-probs append-eod no-shuffle "
      "full-shuffle-instruction-dataset is-instruction-dataset padded-samples pad-to-multiple-of "
      "no-cut-token enable-share-memory enable-thinking prompt-type prompt-type-path "
      "finetune-data-split finetune-hf-dataset data-file-list use-cached-dataset",
      // Tokenizers, and a few rows more in the vocabulary.
      "tokenizer-* no-tokenizer-* disable-tokenizer-* patch-tokenizer-type legacy-tokenizer "
      "tiktoken-* null-tokenizer-pad-id vocab-file merge-file trust-remote-code chat-template "
      "use-gigatoken sft-tokenizer-prompt-format make-vocab-size-divisible-by no-pad-vocab-size "
      "disable-pad-vocab-size vocab-extra-ids extra-vocab-size special-tokens-file",
      // The optimizer's hyperparameters, loss scaling and initialization.
      "lr lr-* min-lr warmup decoupled-lr decoupled-min-lr override-opt-param-scheduler "
      "override-lr-scheduler use-checkpoint-opt-param-scheduler use-checkpoint-lr-scheduler "
      "weight-decay weight-decay-incr-style start-weight-decay end-weight-decay "
      "no-weight-decay-cond-type apply-wd-to-qk-layernorm clip-grad adam-* sgd-momentum muon-* "
      "lion-* ademamix-* loss-scale loss-scale-window initial-loss-scale min-loss-scale "
      "hysteresis seed te-rng-tracker init-method-* embedding-init-method-std layernorm-init "
      "layernorm-init-weight "
      "init-model-with-meta-device use-cpu-initialization no-initialization lazy-mpu-init use-mup "
      "mup-*",
      // Constants of the model's functions.
      "norm-epsilon layernorm-epsilon apply-layernorm-1p add-rmsnorm-offset "
      "apply-residual-connection-post-layernorm attention-dropout hidden-dropout "
      "apply-query-key-layer-scaling no-query-key-layer-scaling attention-softmax-in-fp32 "
      "openai-gelu gelu-tanh onnx-safe glu-linear-offset activation-func-clamp-value swiglu-limit "
      "rotary-* rope-* use-rope-scaling yarn-* no-yarn-correction-range-round-to-int mscale "
      "mscale-all-dim beta-fast beta-slow low-freq-factor high-freq-factor long-factor "
      "short-factor long-mscale short-mscale longrope-freqs-type dynamic-factor "
      "original-max-position-embeddings partial-rotary-factor use-glm-rope "
      "input-embeddings-multiplier embedding-multiplier-scale output-multiplier-scale scale-emb "
      "scale-depth dim-model-base query-pre-attn-scalar use-z-loss z-loss-weight "
      "mtp-loss-scaling-factor "
      "mtp-detach-heads qk-clip-alpha qk-clip-threshold fp8-amax-* fp8-margin fp8-interval "
      "fp4-recipe=nvfp4",
      // The router's losses and scores. The load of the experts is a field of the scenario.
      "moe-router-load-balancing-type moe-aux-loss-coeff moe-z-loss-coeff moe-loss-coeff "
      "moe-device-level-aux-loss-coeff moe-comm-aux-loss-coeff seq-aux use-global-aux-loss "
      "moe-input-jitter-eps input-jitter moe-router-dtype moe-router-pre-softmax "
      "moe-router-topk-scaling-factor routed-scaling-factor norm-topk-prob "
      "moe-router-bias-update-rate moe-router-quantile-balancing-ema "
      "moe-router-force-load-balancing fix-router router-gating-in-fp32 topk-softmax-in-fp32 "
      "moe-revert-type-after-topk moe-apply-probs-on-input moe-token-drop-policy "
      "moe-token-dropping enable-shared-expert",
      // Kernels and settings of libraries that a stack's fitted costs stand for.
      "use-mcore-models use-legacy-models transformer-impl transformer-type use-te "
      "enable-experimental attention-backend flash-attention-version use-flash-attn "
      "use-flash-attn-* no-masked-softmax-fusion no-scaled-masked-softmax-fusion "
      "scaled-upper-triang-masked-softmax-fusion no-persist-layer-norm disable-mem-efficient-ln "
      "cross-entropy-fusion-impl qknorm-impl use-te-activation-func disable-te-fused-rope "
      "disable-bf16-reduced-precision-matmul accumulate-allreduce-grads-in-fp32 "
      "no-gradient-reduce-div-fusion no-clone-scatter-output-in-embedding "
      "disable-clone-scatter-output-in-embedding cuda-graph-warmup-steps use-fused-rmsnorm "
      "use-fused-swiglu use-fused-rotary-pos-emb use-fused-ring-attention-update "
      "use-fusion-attn-v2 gemm-gradient-accumulation-fusion moe-use-legacy-grouped-gemm "
      "moe-use-grouped-tensor moe-single-grouped-* moe-mlp-glu-interleave-size "
      "moe-shared-expert-glu-interleave-size use-grouped-gemm-for-* moe-router-padding-for-* "
      "mla-down-proj-fusion mla-mm-split mla-fa-without-pad mla-fa-divide-qk ds-fused-adam "
      "lora-fusion shape-order attention-mask-type cp-attention-mask-type sparse-mode pre-tockens "
      "next-tockens square-alibi-mask fill-neg-inf alibi-fusion-attn-type ai-framework "
      "jit-compile optimization-level create-moe-param-group",
      // Process groups, and tuning of communication that a stack's fitted costs stand for.
      "distributed-backend distributed-timeout-* disable-gloo-process-groups disable-gloo-group "
      "high-priority-stream-groups high-priority-a2a-comm-stream create-all-gather-group "
      "pipeline-model-parallel-comm-backend use-ring-exchange-p2p "
      "no-scatter-gather-tensors-in-pipeline overlap-p2p-communication "
      "no-async-tensor-model-parallel-allreduce tp-comm-overlap-cfg tp-comm-bootstrap-backend "
      "DDP-impl use-contiguous-buffers-in-ddp no-contiguous-buffers-in-local-ddp "
      "ddp-average-in-collective ddp-pad-buckets-for-high-nccl-busbw no-align-grad-reduce "
      "disable-align-grad-reduce no-align-param-gather no-delay-grad-reduce delay-param-gather "
      "no-use-layer-wise-param-layout fsdp-manual-registration disable-symmetric-registration "
      "suggested-communication-unit-size megatron-fsdp-version moe-enable-deepep "
      "moe-flex-dispatcher-* moe-deepep-num-sms moe-hybridep-* moe-permutation-async-comm "
      "use-cp-send-recv-overlap megatron-cp-in-bnsd hccl-* no-pipeline-parallel "
      "force-ds-sequence-parallel deepspeed-activation-checkpointing contigious-checkpointing "
      "zero-reduce-scatter zero-contigious-gradients zero-reduce-bucket-size "
      "zero-allgather-bucket-size use-pin-memory sync-tp-duplicated-parameters",
      // Text generation, which a training step does not run.
      "inference-* no-inference-* max-tokens-to-oom flash-decode decode-only-cuda-graphs "
      "enable-chunked-prefill disable-chunked-prefill mlp-chunks-for-prefill "
      "nccl-all-reduce-for-prefill cache-mla-latents mamba-inference-* "
      "moe-pad-experts-for-cuda-graph-inference use-legacy-static-engine num-speculative-tokens "
      "use-same-sampling-seed-across-dp-ranks",
      // Defaults of flags that the other tables list.
      "tensor-parallel-num-weight-shards=1 expert-tensor-parallel-num-weight-shards=1 "
      "mlp-chunks-for-training=1 outer-dp-sharding-strategy=no_shard "
      "megatron-fsdp-main-params-dtype=fp32 megatron-fsdp-main-grads-dtype=auto "
      "megatron-fsdp-grad-comm-dtype=auto moe-dispatch-fwd-dtype=bf16 moe-combine-bwd-dtype=bf16 "
      "activation-offload-fraction=1.0 ds-sequence-parallel-size=1 mlp-type=standard "
      "cla-share-factor=1 output-layer-slice-num=1 loss-compute-mode=default "
      "moe-zero-memory=disable compress-dense=disable ampipe-degree=1 cp-window-size=1 "
      "moe-model-type=megatron_moe optimizer-selection=fused_adamw transformer-block-type=pre_ln "
      "transformer-block-type=post_ln export-model-type=GPTModel",
  };
  // NOLINTEND(bugprone-suspicious-missing-comma)
  return kLists;
}

std::string_view dependent_megatron_flags() {
  return "fp8-e4m3 main-params-dtype batch-invariant-backend encoder-num-layers mtp-standalone "
         "enable-zbh1-exact-semantics lora-register-forward-hook expert-tensor-parallel-size "
         "moe-ffn-hidden-size moe-layer-freq moe-router-topk moe-router-score-function "
         "moe-router-enable-expert-bias moe-router-num-groups moe-router-group-topk "
         "moe-router-fusion moe-grouped-gemm moe-permute-fusion moe-token-dispatcher-type "
         "moe-expert-capacity-factor moe-pad-expert-input-to-capacity "
         "moe-shared-expert-intermediate-size moe-shared-expert-gate moe-shared-expert-overlap "
         "overlap-moe-expert-parallel-comm moe-tp-extend-ep n-shared-experts "
         "first-k-dense-replace topk expert-interval moe-expert-parallel-size "
         "moe-train-capacity-factor moe-eval-capacity-factor moe-min-capacity "
         "disable-moe-token-dropping disable-moe-top2-2nd-expert-sampling "
         "enable-expert-tensor-parallelism use-tutel moe-topk router-type q-lora-rank "
         "kv-lora-rank qk-head-dim qk-pos-emb-head-dim v-head-dim window-attn-skip-freq "
         "bert-no-binary-head bert-binary-head zero-stage pp-partition-method "
         "fsdp-sharding-strategy torch-fsdp2-no-reshard-after-forward lora-alpha lora-dropout "
         "no-pin-cpu-grads no-pin-cpu-params use-torch-optimizer-for-cpu-offload "
         "min-offloaded-tensor-size cpu-offloading-retain-pinned-cpu-buffers wgrad-deferral-limit";
}

std::string_view always_logged_megatron_arguments() {
  return "data-parallel-size transformer-pipeline-model-parallel-size params-dtype "
         "consumed-train-* consumed-valid-samples skipped-train-samples gigaflos-no-embeds "
         "exit-trigger ds-pipeline-enabled dynamic-loss-scale min-scale "
         "is-global-batch-size-explicitly-specified gtp-weight-remat-size=1 "
         "expert-gtp-weight-remat-size=1 tensor-parallel-num-weight-shards "
         "expert-tensor-parallel-num-weight-shards add-bias-linear add-bias-linear-fc "
         "add-bias-attn-fc add-position-embedding attn-layernorm mlp-layernorm final-layernorm "
         "layernorm-zero-centered-gamma align-grad-reduce align-param-gather delay-grad-reduce "
         "apply-rope-fusion async-tensor-model-parallel-allreduce barrier-with-L1-time "
         "bias-dropout-fusion bias-gelu-fusion bias-swiglu-fusion masked-softmax-fusion "
         "scaled-masked-softmax-fusion gradient-accumulation-fusion gradient-reduce-div-fusion "
         "mem-efficient-ln clone-scatter-output-in-embedding create-attention-mask-in-dataloader "
         "data-sharding mmap-bin-files enable-gloo-process-groups use-gloo-process-groups "
         "enable-parallel-output fp8-wgrad overlap-p2p-comm scatter-gather-tensors-in-pipeline "
         "perform-initialization pin-cpu-grads pin-cpu-params pad-vocab-size "
         "strict-fsdp-dtensor-load torch-fsdp2-reshard-after-forward tp-comm-bulk-* "
         "tp-comm-overlap-ag tp-comm-overlap-rs tp-comm-split-* "
         "use-contiguous-buffers-in-local-ddp use-layer-wise-param-layout "
         "use-tokenizer-model-from-checkpoint-args use-dist-ckpt-deprecated "
         "disable-msc-deprecated deprecated-use-mcore-models metadata-path special-tokens "
         "offset-sampling-seed-by-dp-rank moe-top2-2nd-expert-sampling "
         "megatron-fsdp-main-params-dtype=torch.float32 "
         "megatron-fsdp-main-grads-dtype=torch.float32 "
         "megatron-fsdp-grad-comm-dtype=torch.float32 use-mamba-mem-eff-path mamba-* gdp-* "
         "linear-conv-kernel-dim linear-key-head-dim linear-value-head-dim linear-num-* dsa-* "
         "mhc-* hc-* index-* indexer-* moe-paged-stash-* kitchen-attention-backend rl-* grpo-* "
         "langrl-* refit-method logits-save-top-p-min-k logits-save-dtype "
         "logits-load-decode-threads logits-load-prefetch-factor logits-load-msc-prefetch-depth "
         "logits-load-kd-loss-alpha kd-alpha-ce kd-beta-ce kd-temp num-experts-teacher "
         "relative-attention-* bert-embedder-type query-in-block-prob retriever-seq-length "
         "retro-encoder-* retro-num-* retro-attention-gate retro-verify-neighbor-count "
         "patch-size temporal-patch-size spatial-merge-size num-classes num-channels img-* "
         "patch-dim classes-fraction data-per-class-fraction "
         "head-lr-mult vision-pretraining-type vision-backbone-type swin-backbone-type mask-type "
         "mask-factor iter-per-epoch dino-* ds-sequence-parallel-fpdt-chunk-size tile-factor "
         "param-sharing-style input-len out-seq-length temperature repetition-penalty top-k top-p "
         "image-aspect-ratio version=plain task-list=all verbosity vision-model-type=clip "
         "max-num-tiles num-frames optimizer-offload-policy=static "
         "optimizer-offload-auto-threshold optimizer-offload-chunk-size output-prefix n-subs "
         "drop-thinking dpo-* refer-model-iter evaluation-batch-size eval-language max-length "
         "max-new-tokens history-turns lu-lora-lr lu-lora-lr-ratio use-gmm-fp8 te-gmm-mode "
         "loss-chunk-size skip-bias-add shared-expert-gate-output-dimension "
         "kv-head-repeat-before-uly-alltoall o-groups o-lora-rank sliding-window-size "
         "max-batch-size original-seq-len compress-rope-theta padded-base-length coc-parallel-num "
         "use-rts moe-adaptive-recompute-activation-scale adaptive-recompute-profiling-step "
         "swap-modules swap-optimizer-times pipe-experts-multi-data ema-decay save-memory-ratio "
         "recompute-type optimized-mbs-mode nd1-dim1-size nd2-dim1-size tp-x=1 tp-y=1 "
         "auto-settings-* target-nnodes balanced-moe-hot-expert-num trans-hot-expert-group-num "
         "expert-placement-freq fine-grained-expert-placement-thre kl-temperature kl-loss-weight "
         "kl-loss-reduction aiqos-mode use-fused-mlp";
}

}  // namespace stepcast
