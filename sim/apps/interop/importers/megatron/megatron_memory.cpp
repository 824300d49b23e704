#include "sim/apps/interop/importers/megatron/megatron_memory.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/model/operators.h"

namespace stepcast {
namespace {

/// Returns the element size of a dtype flag's value, such as "bf16" or a log's "torch.bfloat16".
/// Megatron-LM stores FP8 moments as torch.uint8.
int dtype_flag_bytes(FlagList& flags, const char* flag) {
  const std::string dtype = flags.word(flag, "fp32");
  const std::string name = dtype.substr(dtype.rfind('.') + 1);
  if (is_listed(name, "fp8 uint8 float8_*")) return 1;
  if (is_listed(name, "bf16 fp16 bfloat16 float16 half")) return 2;
  if (flags.from_settings && !is_listed(name, "fp32 float32 float"))
    flags.refuse(flag, "= \"" + dtype + "\" is not supported; known: fp32 fp16 bf16 fp8");
  return 4;
}

/// Reads the moments of the precision-aware optimizer. Both get the size of the larger one.
void read_moment_dtypes(FlagList& flags, FrameworkRun& run) {
  const int first = dtype_flag_bytes(flags, "--exp-avg-dtype");
  const int second = dtype_flag_bytes(flags, "--exp-avg-sq-dtype");
  if (!flags.has("--use-precision-aware-optimizer")) return;
  int bytes = flags.has("--bf16") || flags.has("--fp16") ? std::max(first, second) : 4;
  if (bytes == 1 && (flags.has("--optimizer-cpu-offload") || flags.has("--fp16"))) bytes = 4;
  if (bytes == 1 && !run.training.optimizer.starts_with("adam")) bytes = 4;
  if (bytes == 1) run.training.optimizer = "adam_8bit";
  if (bytes == 2) run.training.formats.moments = StateDtype::kBf16;
  if (bytes != std::min(first, second))
    leave_out(run.left_out, "--exp-avg-dtype, --exp-avg-sq-dtype: both moments are counted in " +
                                std::to_string(8 * bytes) + " bits");
}

void read_state_dtypes(FlagList& flags, FrameworkRun& run) {
  read_moment_dtypes(flags, run);
  const bool aware = flags.has("--use-precision-aware-optimizer");
  const bool main_gradients = dtype_flag_bytes(flags, "--main-grads-dtype") == 2;
  const bool reduces_in_bf16 = flags.has("--grad-reduce-in-bf16");
  const bool bf16 = flags.has("--bf16");
  NumberFormats& formats = run.training.formats;
  if (bf16 && (reduces_in_bf16 || main_gradients)) formats.gradients = StateDtype::kBf16;
  // Megatron-FSDP has separate dtype flags since Megatron Core 0.17. A log prints "auto" as None.
  const bool has_fsdp_dtypes = flags.from_log
                                   ? flags.peek("--megatron-fsdp-main-params-dtype") != nullptr
                                   : !flags.from_settings && !flags.peek("--use-custom-fsdp");
  const std::string of_fsdp =
      flags.word("--megatron-fsdp-main-grads-dtype", has_fsdp_dtypes ? "auto" : "");
  const bool fsdp_decides = flags.peek("--use-megatron-fsdp") && !of_fsdp.empty();
  const bool accumulates_in_fp32 = flags.has("--accumulate-allreduce-grads-in-fp32");
  const bool in_fp32 = fsdp_decides ? of_fsdp.ends_with("32") : accumulates_in_fp32;
  if (bf16 && fsdp_decides) formats.gradients = in_fp32 ? StateDtype::kFp32 : StateDtype::kBf16;
  // With --fp16, gradients stay in FP16 unless --accumulate-allreduce-grads-in-fp32 is given.
  // Megatron-LM enables that flag implicitly only for --bf16.
  if (flags.has("--fp16") && !bf16 && !flags.from_settings && !flags.has("--deepspeed") && !in_fp32)
    run.choices.emplace_back("gradients", "as_weights");
  if (flags.peek("--no-gradient-accumulation-fusion") && run.stack != "megatron-deepspeed")
    run.traits.emplace_back("stand_in_gradients", false);
  if (!bf16 || !aware) return;
  // Transformer Engine's FusedAdam stores only the bits that a bf16 weight lacks
  // (store_param_remainders). Other weights and optimizers have a full master copy.
  formats.master_remainders = can_store_remainders(run.plan, run.training) &&
                              !flags.has("--optimizer-cpu-offload") &&
                              !flags.has(kNoRemaindersFlag);
  if (flags.has(kNoRemaindersFlag)) run.traits.emplace_back("half_moments_use_remainders", false);
  if (!formats.master_remainders)
    leave_out(run.left_out, "--use-precision-aware-optimizer: master weights are counted in fp32");
}

void read_offload(FlagList& flags, FrameworkRun& run) {
  ReplicaPlan& plan = run.plan.replicas;
  const std::string fraction = flags.word("--optimizer-offload-fraction", "1.0");
  if (flags.has("--optimizer-cpu-offload")) {
    if (number_of<double>(fraction) == 1.0)
      plan.offload = Offload::kOptimizer;
    else
      leave_out(run.left_out, "--optimizer-offload-fraction " + fraction +
                                  ": the optimizer state is assumed to stay on the GPU");
  }
  if (const std::int64_t layers = flags.whole("--cpu-offloading-num-layers", 0); layers > 0) {
    if (layers > std::max<std::int64_t>(run.model.num_layers - 2, 1))
      leave_out(run.left_out,
                "--cpu-offloading-num-layers: with one layer on the GPU, the run waits for copies "
                "that the prediction overlaps");
    if (layers >= run.model.num_layers - 2)
      plan.offload_activations = true;
    else
      leave_out(run.left_out, "--cpu-offloading-num-layers " + std::to_string(layers) +
                                  ": activations are assumed to stay on the GPU");
  }
  const Flag* const modules = flags.find("--offload-modules");
  if (!flags.has("--fine-grained-activation-offloading") || !modules) return;
  for (const std::string& name : modules->values) {
    const auto row = std::ranges::find(offload_module_table(), name, &OffloadModule::name);
    if (row == offload_module_table().end())
      return flags.refuse("--offload-modules", "= " + name + " is not supported; remove it");
    plan.offload_modules.insert(row->submodule);
    plan.offload_activations = true;
  }
}

/// Reports saved tensors of the run that the prediction lacks, or the reverse.
void report_unmodeled_tensors(FlagList& flags, FrameworkRun& run) {
  const bool has_masks = has_hidden_dropout(run.model);
  const char* const by_default = flags.from_settings || flags.from_log ? "" : "0.1";
  if (const auto dropout = number_of<double>(flags.word("--hidden-dropout", by_default));
      dropout && (*dropout > 0) != has_masks)
    leave_out(
        run.left_out,
        has_masks
            ? "--hidden-dropout 0: a model with LayerNorm saves two dropout masks per layer"
            : "--hidden-dropout: its masks, 2 bytes per layer and element of the hidden state");
  // The data loader's mask has one byte for each pair of tokens, and is copied to the GPU even if
  // the attention kernel does not read it (get_batch() in pretrain_gpt.py).
  constexpr std::int64_t kLengthOfLargeMask = 32768;
  const bool has_mask = flags.from_log
                            ? flags.peek("--create-attention-mask-in-dataloader") != nullptr
                            : !flags.peek(
                                  "--no-create-attention-mask-in-dataloader "
                                  "--dataloader-inter-document-masking");
  if (has_mask && run.model.causal && run.training.seq_len >= kLengthOfLargeMask)
    leave_out(run.left_out,
              "the data loader's attention mask, " +
                  to_text(Bytes(run.training.seq_len * run.training.seq_len)) +
                  " per sequence; --no-create-attention-mask-in-dataloader removes it");
}

}  // namespace

void read_megatron_memory(FlagList& flags, FrameworkRun& run) {
  read_state_dtypes(flags, run);
  read_offload(flags, run);
  report_unmodeled_tensors(flags, run);
  if (flags.has("--cross-entropy-loss-fusion"))
    set_loss_form(run.training, flags.word("--cross-entropy-fusion-impl") == "te"
                                    ? LossForm::kInPlace
                                    : LossForm::kMegatronFused);
  if (!flags.has("--defer-embedding-wgrad-compute")) return;
  const std::int64_t limit = flags.whole("--wgrad-deferral-limit", 0);
  run.integer_traits.emplace_back("deferred_head_gradients",
                                  limit > 0 ? limit : run.training.global_batch_size);
}

}  // namespace stepcast
