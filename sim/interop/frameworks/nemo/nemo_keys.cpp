#include "sim/interop/frameworks/nemo/nemo_keys.h"

namespace stepcast {
namespace {

/// No value is neutral: only another kind of model has such a key.
constexpr std::string_view kAnyValue;

constexpr KeyRow kNemoRejected[] = {
    {"model.mm_cfg.* model.vision.* model.vision_* model.img_h model.patch_dim",
     "importing a vision model", kAnyValue},
    {"model.unet* model.first_stage_config.* model.noise_scheduler.* model.nerf.* model.renderer.*",
     "importing an image generator", kAnyValue},
    {"model.preprocessor.* model.sample_rate", "importing a speech model", kAnyValue},
    {"model.encoder.* model.decoder.* model.decoder_arch model.decoder_tokenizer.* "
     "model.data.seq_length_dec model.retro.* model.chunk_size",
     "importing an encoder-decoder model", kAnyValue},
    {"model.hybrid_* model.is_hybrid_model model.hyena.* model.block_types",
     "importing state-space or convolution layers", "false 0"},
    {"model.model_config", "importing a model whose sizes are in another file"},
    {"peft._target_ model.peft.peft_scheme", "importing adapters"},
    {"model.virtual_prompt_style model.language_model_path model.use_soft_prompts",
     "prompt tuning"},
    {"model.ppo.* model.dpo.* model.reward_* trainer.ppo.* trainer.dpo.* trainer.rm.*",
     "importing RLHF or preference training"},
    {"model.teacher.* model.kd_*", "importing distillation"},
    {"model.data.hard_negatives_to_train", "training an embedding model", kAnyValue},
    {"trainer.strategy.* model.config.*", "the recipe format of NeMo 2"},
    {"trainer.accelerator", "training without GPUs", "gpu cuda auto ddp"},
    {"trainer.accumulate_grad_batches", "gradient accumulation by Lightning", "1"},
    {"model.mcore_customization_config.parallel_attention "
     "model.mcore_customization_config.new_decoder_architecture",
     "importing parallel attention and MLP"},
    {"model.transformer_block_type",
     "a layer with further norms, or with parallel attention and MLP", "pre_ln post_ln"},
    {"model.pre_process model.post_process model.add_lm_head",
     "a model without its embedding or head", "true"},
};

constexpr KeyRow kNemoLeftOut[] = {
    {"model.megatron_amp_O2", "weights are kept in 16 bits, with master weights in fp32", "true"},
    {"model.mcore_gpt model.mcore_bert model.transformer_engine",
     "the layers run as in Megatron-Core with Transformer Engine", "true"},
    {"model.optim.dtype", "the optimizer state is in fp32", "fp32 32"},
    {"model.activations_checkpoint_layers_per_pipeline "
     "model.num_micro_batches_with_partial_activation_checkpoints",
     "all stages and microbatches recompute the same layers", "0"},
    {"model.data.reset_attention_mask dataset.reset_attention_mask "
     "dataset.packed_sequence_specs.packed_sequence_size",
     "attention spans the whole sequence"},
};

constexpr KeyTables kNemoKeys = {
    .rejected = kNemoRejected,
    .left_out = kNemoLeftOut,
    .harmless =
        // NeMo
    "name defaults.*tp_overlap@model.ub_tp_comm_overlap_cfg restore_from_path run.* exp_manager.* "
    "hydra.* s3_checkpointing.* env_vars.* "
    "*_dir trainer.logger* trainer.enable_* trainer.max_* trainer.min_* trainer.log_* "
    "trainer.limit_* trainer.val_* trainer.check_val_* trainer.num_sanity_val_steps "
    "trainer.gradient_clip_* trainer.benchmark trainer.use_distributed_sampler "
    "trainer.replace_sampler_ddp trainer.strategy trainer.resume_from_checkpoint "
    "trainer.checkpoint_callback "
    "model.data.* model.tokenizer.* model.optim.lr model.optim.betas model.optim.eps "
    "model.optim.weight_decay model.optim.sched.* model.optim.contiguous_* "
    "model.optim.lock_timeout model.optim.nccl_ub model.optim.average_in_collective "
    "model.optim.align_* model.optim.check_for_nan_in_grad model.optim.capturable "
    "model.optim.store_param* model.optim.*_sync_dtype model.nsys_profile.* "
    "model.memory_profile.* model.ub_tp_comm_overlap_cfg* model.peft.* model.dist_ckpt_* "
    "model.restore_from_* model.resume_from_checkpoint model.save_nemo_* model.reset_lr* "
    "model.precision model.target model.nemo_version model.seed model.gc_interval "
    "model.native_amp_* model.apex_transformer_log_level model.*megatron_timers "
    "model.megatron_timer_kwargs.* model.megatron_legacy model.do_layer_norm_weight_decay "
    "model.use_scaled_init_method model.openai_gelu model.onnx_safe model.headscale "
    "model.normalize_attention_scores model.apply_embedding_scaling model.use_emha "
    "model.use_flash_attention model.get_attention_mask_from_fusion model.sync_batch_comm "
    "model.grad_allreduce_chunk_size_mb model.gradient_as_bucket_view model.async_grad_* "
    "model.validation_* model.scale_positional_embedding model.reduce_amax model.fp8_e4m3 "
    "model.fp8_hybrid model.fsdp_sharded_checkpoint model.fsdp_use_orig_params "
    "model.fsdp_grad_reduce_dtype model.sharp model.add_pooler "
    "model.deteministic_mode "
    // Megatron Bridge
    "_target_ _checkpoint_* checkpoint.* dataset.* logger.* scheduler.* tokenizer.* rng.* "
    "profiling.* validation.* rerun_state_machine.* ft.* straggler.* nvrx_straggler.* "
    "inprocess_restart.* tensor_inspect.* optimizer_config_override_provider.*"};

constexpr KeyRow kCoreRejected[] = {
    {"attention_output_gate", "importing attention output gates"},
    {"experimental_attention_variant linear_attention_type", "importing this kind of attention"},
    {"moe_latent_size", "importing latent experts"},
    {"heterogeneous_block_specs", "importing layers of different sizes"},
    {"enable_mhc_connections", "a model with hyper-connections"},
    {"attention_chunk_size", "importing chunked attention"},
    {"mtp_use_repeated_layer mtp_standalone", "this placement of multi-token prediction"},
    {"hybrid_context_parallel", "context parallelism that changes with the samples"},
    {"tensor_parallel_num_weight_shards expert_tensor_parallel_num_weight_shards "
     "*gtp_weight_remat_size",
     "generalized tensor parallelism", "1"},
    {"use_kitchen* quant_recipe* *_quantizer_factory restore_modelopt_state",
     "a custom quantization"},
    {"freeze_*", "importing frozen modules"},
    {"skip_train", "a job that does not train"},
    {"moe_layer_recompute", "this older form of recompute_modules: [moe]"},
    {"use_layer_wise_distributed_optimizer", "sharding the optimizer by layer"},
};

constexpr KeyRow kCoreLeftOut[] = {
    {"fp32_residual_connection", "residuals are in 16 bits"},
    {"fp8_dot_product_attention fp8_multi_head_attention fp8_output_proj "
     "activation_func_fp8_input_store",
     "these operators and their inputs stay in 16 bits"},
    {"fp8_wgrad", "weight gradients are computed in FP8 too", "true"},
    {"moe_dispatch_fwd_dtype moe_combine_bwd_dtype", "tokens are dispatched in 16 bits", "bf16"},
    {"defer_embedding_wgrad_compute delay_wgrad_compute "
     "overlap_dispatch_backward_with_experts_wgrad "
     "overlap_param_gather_with_optimizer_step optimizer_cuda_graph use_sharp",
     "the time that this saves"},
    {"distribute_saved_activations moe_paged_stash memory_efficient_layer_norm",
     "the memory that this saves"},
    {"mlp_chunks_for_training", "the memory that a chunked MLP saves", "1"},
    {"activation_offload_fraction", "all activations of the listed modules are offloaded", "1"},
    {"num_microbatches_with_partial_activation_checkpoints",
     "all microbatches recompute the same layers", "0"},
    {"outer_dp_sharding_strategy", "the state is replicated across shard groups", "no_shard"},
    {"deterministic_mode batch_invariant_mode", "the time of deterministic kernels"},
    {"qk_l2_norm qk_clip", "the time of normalizing or clipping queries and keys"},
    {"variable_seq_lengths step_batch_size_schedule", "all steps have the same size"},
    {"moe_token_dropping moe_expert_rank_capacity_factor", "no token is dropped"},
};

/// A field is also harmless if Megatron-LM's flag of that name is (megatron/flag_tables.h).
constexpr KeyTables kCoreKeys = {
    .rejected = kCoreRejected,
    .left_out = kCoreLeftOut,
    .harmless =
        // Objects of the running job, and how a dump spells objects and enumerators.
    "_* *._call_ *._args_ *._name_ *._partial_ *_func *_func._target_ timers* "
    "transformer_layer_spec.* generation_config.* hf_* "
    // Initialization, numerics and losses.
    "*init_method init_method.* embedding_init_method.* output_layer_init_method.* "
    "*init_method_std perform_initialization *_dropout layernorm_* softmax_scale qk_clip_* "
    "fp16_lm_cross_entropy parallel_output should_pad_vocab mtp_enabled mtp_hsm "
    // Positions.
    "no_rope_freq seq_len_interpolation_factor *_freq_factor scale_factor old_context_len mscale* "
    // Number formats that follow from the precision.
    "fp32 params_dtype* pipeline_dtype* autocast_* enable_autocast logit_dtype* main_params_dtype* "
    "store_param_remainders *loss_scale fp8_param fp4_param fp4_recipe tp_only_amax_red "
    "keep_fp8_transpose_cache* disable_parameter_transpose_cache kitchen_attention_backend "
    // Kernels and their tuning, which the stack's costs include.
    "*_fusion *_fusion_impl fused_* use_fused_* persist_layer_norm attention_backend* "
    "use_transformer_engine_* use_te_* *_grouped_gemm use_grouped_gemm_* disable_jit_fuser "
    "use_arbitrary_attention_mask cuda_graph_* tp_comm_* *_p2p deallocate_pipeline_outputs "
    "wgrad_deferral_limit *scatter_output_in_embedding scatter_embedding_sequence_parallel "
    "symmetric_ar_type async_tensor_model_parallel_allreduce high_priority_* "
    "ep_overlap_early_attn_memory_release overlap_p2p_comm* batch_p2p_* "
    "pipeline_model_parallel_split_rank max_seqlen_per_dp_cp_rank "
    // Experts.
    "moe_router_* moe_enable_* moe_flex_* moe_deepep_* moe_ncclep_* "
    "moe_permute_fusion_into_hybridep moe_use_* *_glu_interleave_size moe_paged_stash_* "
    "moe_extended_tp "
    // Parameters of features that another key turns on.
    "mamba_* use_mamba_* gdp_* dsa_* linear_* mhc_* mrope_section gtp_remat_opt_in_modules "
    "cpu_offloading_* *_offloaded_tensor_size delay_offload_* delta_offload_* "
    "fine_grained_offloading_* batch_invariant_backend "
    // Inference.
    "use_inference_* *_for_prefill "
    // The optimizer and data parallelism.
    "*lr decoupled_weight_decay sgd_* soap_* adaptive_muon_* grad_norm_skip_threshold pin_cpu_* "
    "use_torch_optimizer_for_cpu_offload overlap_cpu_optimizer_d2h_h2d align_* check_* "
    "pad_buckets_for_high_nccl_busbw average_in_collective num_buckets nccl_* "
    "reduce_scatter_with_fp32_accumulation param_name_patterns_* suggested_communication_* fsdp_* "
    "megatron_fsdp_* preserve_fp32_weights data_parallel_size "
    // The job around the steps.
    "barrier_with_L1_time hetereogenous_dist_checkpoint train_* eval_* num_epochs manual_gc* "
    "empty_unused_memory_level skip_sync_grad_norm_across_mp distributed_* lazy_* "
    "use_gloo_process_groups sharp_enabled_group external_gpu_device_mapping "
    "enable_megatron_core_experimental use_decentralized_pg"};

}  // namespace

const KeyTables& nemo_keys() { return kNemoKeys; }

const KeyTables& megatron_core_keys() { return kCoreKeys; }

}  // namespace stepcast
