#include "sim/interop/frameworks/megatron/megatron_training.h"

#include <algorithm>

#include "sim/interop/frameworks/megatron/megatron_flags.h"

namespace stepcast {
namespace {

void read_low_precision(FlagList& flags, FrameworkRun& run) {
  Training& training = run.training;
  const auto has_any = [&](std::string_view one, std::string_view other) {
    const bool first = flags.has(one), second = flags.has(other);
    return first || second;
  };
  const bool fp8 = has_any("--fp8-format", "--fp8");
  const bool fp4 = has_any("--fp4-format", "--fp4");
  const std::string recipe = flags.word("--fp8-recipe", "delayed");
  const bool gather = has_any("--fp8-param-gather", "--fp4-param-gather");
  const bool reuses = flags.has("--reuse-grad-buf-for-mxfp8-param-ag");
  const bool ends = flags.has("--first-last-layers-bf16");
  const std::int64_t at_start = flags.whole("--num-layers-at-start-in-bf16", 1);
  const std::int64_t at_end = flags.whole("--num-layers-at-end-in-bf16", 1);
  if (!fp8 && !fp4) return;
  training.precision = fp4 ? Dtype::kFp4 : Dtype::kFp8;
  NumberFormats& formats = training.formats;
  const auto* const known =
      std::ranges::find(kScaleRecipes, recipe, [](auto& row) { return row.first; });
  if (known == std::end(kScaleRecipes))
    return flags.refuse(
        "--fp8-recipe",
        "= " + recipe + " is not supported; known: delayed, tensorwise, blockwise, mxfp8");
  formats.recipe = fp4 ? ScaleRecipe::kNvfp4 : known->second;
  formats.low_precision_gather = gather || reuses;
  if (!ends) return;
  formats.full_precision_layers = std::max(at_start, at_end);
  if (at_start != at_end)
    run.left_out.push_back(
        "--num-layers-at-start-in-bf16: as many layers stay in 16 bits at "
        "the start as at the end");
}

/// CUDA graphs of whole steps, or of the parts of a layer.
void read_launch(FlagList& flags, FrameworkRun& run) {
  const std::string how =
      flags.word("--cuda-graph-impl", flags.has("--enable-cuda-graph") ? "local" : "none");
  const std::string scope = flags.word("--cuda-graph-scope", "");
  if (how == "none" || how == "None") return;
  run.launch =
      how == "full_iteration" || scope == "full_iteration" ? "captured" : "captured_layers";
}

}  // namespace

void read_megatron_training(FlagList& flags, FrameworkRun& run) {
  Training& training = run.training;
  training.seq_len = flags.size("--seq-length");
  training.global_batch_size = flags.whole("--global-batch-size", 0);
  training.precision = Dtype::kFp32;
  if (flags.has("--fp16")) training.precision = Dtype::kFp16;
  if (flags.has("--bf16")) training.precision = Dtype::kBf16;
  read_low_precision(flags, run);
  read_launch(flags, run);
  training.optimizer = flags.word("--optimizer", "adam");
}

}  // namespace stepcast
