#include "sim/interop/frameworks/torchtitan/torchtitan_keys.h"

#include <utility>

namespace stepcast {
namespace {

struct MovedTitanKeys {
  std::string_view keys;  ///< as for is_listed()
  std::string_view name;  ///< If it ends with a dot, the last part of the key follows.
};
constexpr MovedTitanKeys kMovedTitanKeys[] = {
    {"training.data_parallel_degree", "parallelism.data_parallel_shard_degree"},
    {"training.data_parallel_* training.*_parallel_degree training.*_loss_parallel "
     "training.fsdp_reshard_after_forward experimental.*_parallel "
     "experimental.expert_parallel_degree experimental.pipeline_parallel_* "
     "experimental.context_parallel_* experimental.enable_compiled_autograd "
     "compile.enable_async_tensor_parallel",
     "parallelism."},
    {"training.batch_size", "training.local_batch_size"},
    {"training.compile", "compile.enable"},
    {"model_spec.name model_spec.flavor quantize.converters", "model."},
    {"training.enable_fp8_linear", "float8.enable_float8_linear"},
    {"training.enable_float8_linear *.enable_fsdp_float8_all_gather", "float8."},
};

constexpr KeyRow kTitanRejected[] = {
    {"encoder.* training.classifier_free_guidance_prob training.img_size", "a diffusion model"},
    {"data.max_images_per_batch data.patch_size model_spec.model.vision_encoder.*",
     "a vision tower"},
    {"hf_transformers.*", "the Transformers backend"},
    {"model_spec.model.*.alpha lora.*", "importing LoRA from torchtitan"},
    {"model_spec.model.*.recipe_name", "importing quantized layers from a dump"},
    {"training.fp8_linear", "FP8 of early 2024"},
    {"fault_tolerance.semi_sync_method", "importing DiLoCo or local SGD"},
    {"comm.mode", "a run without real communication", "default torchcomms"},
    {"comm.backend", "a collective library other than NCCL and its ports", "*ccl ncclx rcclx"},
    {"override.imports", "replacing components with custom code"},
    {"checkpoint.create_seed_checkpoint memory_estimation.enable*", "a job that does not train"},
};

constexpr KeyRow kTitanLeftOut[] = {
    {"training.mixed_precision_reduce optimizer.state_dtype", "the stack's number formats are used",
     "float32"},
    {"optimizer.early_step_in_backward",
     "the run frees each gradient in the backward pass; the prediction keeps all gradients"},
    {"parallelism.disable_loss_parallel", "the logits stay sharded over tp"},
    {"parallelism.enable_loss_parallel", "the logits stay sharded over tp", "true"},
    {"parallelism.enable_compiled_autograd parallelism.enable_fsdp_symm_mem",
     "the time that this saves"},
    {"*float8.recipe_name", "FP8 scales are per tensor", "tensorwise"},
    {"*float8.emulate", "FP8 runs on tensor cores"},
    {"model.norm_type", "the model has RMSNorm", "*rmsnorm"},
    {"model.attn_mask_type", "attention spans the whole sequence", "causal"},
    {"training.deterministic debug.deterministic debug.detect_anomaly debug.spmd_typechecking",
     "the time of deterministic kernels and of checks"},
    {"fault_tolerance.enable", "the time of torchft's quorum, and the other replica groups"},
    {"experimental.custom_* job.custom_config_module", "whatever the custom code changes"},
    {"compile.backend", "the model is compiled by Inductor", "inductor"},
};

constexpr KeyTables kTitanKeys = {
    .rejected = kTitanRejected,
    .left_out = kTitanLeftOut,
    .harmless =
        "job.* dump_folder hf_assets_path profiling.* profiler.* metrics.* checkpoint.* "
        "comm.*_seconds comm.trace_* comm.save_traces_* "
        "debug.* validation.* validator.* lr_scheduler.* tokenizer.* dataloader.* "
        "memory_estimation.* fault_tolerance.* model_spec.model.* model.tokenizer_path "
        "model.hf_assets_path model.print_after_conversion model_converters.print_after_conversion "
        "model.use_flex_attn optimizer.lr optimizer.beta* optimizer.eps "
        "optimizer.weight_decay optimizer.param_groups.* training.dataset* training.dataloader.* "
        "training.steps training.warmup_steps training.max_norm training.gc_* training.seed "
        "training.debug_moe_force_load_balance training.precompute_float8_* training.float8_* "
        "loss.global_vocab_size loss.loss_fn.global_vocab_size float8.* mx.* quantize.* "
        "*.preserve_rng_state *.determinism_check *.early_stop activation_checkpoint.debug "
        "*force_recompute_mm_shapes_by_fqns *.visualize_memory_budget_pareto "
        "parallelism.spmd_backend parallelism.full_dtensor "
        // The reader asks for the following keys only where they have an effect.
        "parallelism.pipeline_parallel_* parallelism.num_pp_microbatches "
        "parallelism.module_fqns_per_model_part* parallelism.context_parallel_* "
        "parallelism.expert_tensor_parallel_degree parallelism.expert_parallel_comm_backend "
        "parallelism.hybridep_* *.selective_ac_option *.memory_budget compile.components"};

}  // namespace

FlagList with_current_titan_names(const FlagList& settings) {
  std::vector<Flag> flags = settings.all();
  for (Flag& flag : flags) {
    const auto* const moved = std::ranges::find_if(
        kMovedTitanKeys, [&](const MovedTitanKeys& row) { return is_listed(flag.name, row.keys); });
    if (moved == std::end(kMovedTitanKeys)) continue;
    std::string name(moved->name);
    if (name.ends_with('.')) name += flag.name.substr(flag.name.rfind('.') + 1);
    flag.written_as = std::exchange(flag.name, name);
  }
  FlagList current(settings.file(), std::move(flags));
  current.empty_settings = settings.empty_settings;
  return current;
}

const KeyTables& titan_keys() { return kTitanKeys; }

}  // namespace stepcast
