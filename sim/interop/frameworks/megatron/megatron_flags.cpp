#include "sim/interop/frameworks/megatron/megatron_flags.h"

#include <algorithm>
#include <array>
#include <string_view>
#include <utility>

#include "sim/interop/frameworks/fine_tuning/megatron_adapters.h"
#include "sim/interop/frameworks/flag_list.h"
#include "sim/interop/frameworks/megatron/argument_table.h"
#include "sim/interop/frameworks/megatron/megatron_experts.h"
#include "sim/interop/frameworks/megatron/megatron_memory.h"
#include "sim/interop/frameworks/megatron/megatron_model.h"
#include "sim/interop/frameworks/megatron/megatron_plan.h"
#include "sim/interop/frameworks/megatron/megatron_training.h"

namespace stepcast {
namespace {

/// Marks a model that would get a wrong size if it were read as an ordinary transformer.
struct ForeignModel {
  std::string_view flag;
  std::string_view part;  ///< The flag's value contains this.
  std::string_view what;
};
constexpr ForeignModel kForeignModels[] = {
    {kProgramFlag, "pretrain_mamba", "state-space layers"},
    {kProgramFlag, "pretrain_vision", "vision models"},
    {kProgramFlag, "pretrain_vlm", "vision models"},
    {kProgramFlag, "pretrain_retro", "encoder-decoder models"},
    {"--spec", "mamba", "state-space layers"},
    {"--spec", "gemma2", "norms after attention and MLP"},
    {"--spec", "gemma3", "norms after attention and MLP"},
    {"--hybrid-override-pattern", "", "state-space layers"},
    {"--hybrid-layer-pattern", "", "state-space layers"},
    {"--is-hybrid-model", "", "state-space layers"},
    {"--decoder-seq-length", "", "encoder-decoder models"},
    {"--parallel-attention", "", "layers with parallel attention and MLP"},
    {"--transformer-block-type", "normformer", "further norms in a layer"},
    {"--attention-output-gate", "", "attention output gates"},
    {"--experimental-attention-variant", "", "other kinds of attention"},
    {"--linear-attention-type", "", "other kinds of attention"},
    {"--moe-latent-size", "", "latent experts"},
    {"--heterogeneous-block-specs", "", "layers of different sizes"},
};

void refuse_foreign_models(FlagList& flags) {
  // A flag that is harmless here stays among those that were never asked for.
  for (const Flag& flag : flags.all())
    for (const auto& [name, part, what] : kForeignModels)
      if (flag.name == name &&
          (part.empty() ||
           (!flag.values.empty() && flag.values.front().find(part) != std::string::npos)))
        flags.refuse(name, ": " + std::string(what) + " can't be imported");
}

void read_gpus(FlagList& flags, FrameworkRun& run) {
  const std::int64_t per_node = flags.whole("--nproc-per-node", 0);
  const std::int64_t nodes = flags.whole("--nnodes", 1);
  run.num_gpus = flags.whole("--world-size", per_node * nodes);
}

/// Flags that change the step a little, and that the prediction leaves out.
constexpr std::array<std::pair<std::string_view, std::string_view>, 2> kLeftOut = {{
    {"--rampup-batch-size", "the step has the full global batch"},
    {"--cpu-offloading", "activations are assumed to stay on the GPU"},
}};

/// Beginnings of flags without an effect on a step, or with one that a stack's costs hold.
constexpr std::string_view kWithoutEffect[] = {"--adam-",
                                               "--attention-backend",
                                               "--attention-dropout",
                                               "--attention-softmax",
                                               "--ckpt-",
                                               "--clip-grad",
                                               "--flash-attention-version",
                                               "--init-model-with-meta-device",
                                               "--moe-router-dtype",
                                               "--moe-router-force-load-balancing",
                                               "--moe-router-pre-softmax",
                                               "--cross-entropy-fusion-impl",
                                               "--apply-layernorm-1p",
                                               "--fp8-amax",
                                               "--data-",
                                               "--dataloader",
                                               "--dist-ckpt",
                                               "--distributed-",
                                               "--eval-",
                                               "--exit-",
                                               "--hidden-dropout",
                                               "--init-method",
                                               "--initial-loss",
                                               "--load",
                                               "--log-",
                                               "--loss-scale",
                                               "--lr",
                                               "--make-vocab-size-divisible-by",
                                               "--manual-gc",
                                               "--master",
                                               "--merge-file",
                                               "--min-lr",
                                               "--mock-data",
                                               "--no-create",
                                               "--no-load",
                                               "--no-masked-softmax-fusion",
                                               "--no-mmap",
                                               "--no-save",
                                               "--node-rank",
                                               "--norm-epsilon",
                                               "--num-workers",
                                               "--override-opt",
                                               "--profile",
                                               "--rdzv",
                                               "--rotary-",
                                               "--save",
                                               "--seed",
                                               "--split",
                                               "--tensorboard-",
                                               "--tokenizer-",
                                               "--timing",
                                               "--train-",
                                               "--transformer-impl",
                                               "--use-checkpoint",
                                               "--use-flash-attn",
                                               "--use-mcore-models",
                                               "--valid-",
                                               "--vocab-file",
                                               "--wandb",
                                               "--weight-decay"};

void name_what_is_left_out(FlagList& flags, FrameworkRun& run) {
  for (const auto& [flag, what] : kLeftOut)
    if (flags.has(flag)) run.left_out.push_back(std::string(flag) + ": " + std::string(what));
  if (flags.from_log) return;
  std::string unknown;
  for (const std::string& flag : flags.never_asked())
    if (!is_harmless_megatron_flag(flag)) unknown += " " + flag;
  if (!unknown.empty())
    run.left_out.push_back("unknown flags, assumed to have no effect:" + unknown);
}

/// A switch that refers to something unknown must not pass for one that is on.
void refuse_open_references(FlagList& flags) {
  std::vector<std::string> unused = flags.never_asked();
  std::ranges::sort(unused);
  for (const Flag& flag : flags.all())
    if (!flag.values.empty() && flag.values.front().starts_with("${") &&
        !std::ranges::binary_search(unused, flag.name))
      flags.refuse(flag.name,
                   "= \"" + flag.values.front() +
                       "\": the file gives no concrete value: set it with --set NAME=VALUE",
                   /*unsupported=*/false);
  flags.raise_problems();
}

}  // namespace

bool is_harmless_megatron_flag(std::string_view name) {
  return std::ranges::any_of(kWithoutEffect, [&](auto begin) { return name.starts_with(begin); });
}

FrameworkRun read_megatron_arguments(ArgumentTable table, const std::string& file,
                                     const std::map<std::string, std::string>& variables) {
  if (table.is_cut)
    throw Error(ErrorKind::kInput,
                {{.file = file,
                  .line = table.first_line,
                  .message = "the table of arguments that begins here is cut off; import a log "
                             "that has it up to \"end of arguments\""}});
  FlagList flags(file, with_set_flags(std::move(table.flags), variables));
  flags.from_log = true;
  FrameworkRun run = read_megatron_flags(flags);
  if (table.earlier_tables > 0)
    run.assumed.push_back("the last of the log's " + std::to_string(table.earlier_tables + 1) +
                          " runs is meant, whose arguments begin in line " +
                          std::to_string(table.first_line));
  return run;
}

FrameworkRun read_megatron_run(const std::string& text, const std::string& file,
                               const std::map<std::string, std::string>& variables) {
  if (auto table = last_argument_table(text, file))
    return read_megatron_arguments(std::move(*table), file, variables);
  FlagList flags = read_flags(text, file, "--num-layers", variables);
  return read_megatron_flags(flags);
}

FrameworkRun read_megatron_flags(FlagList& flags) {
  FrameworkRun run;
  run.stack = "megatron-core";
  refuse_foreign_models(flags);
  flags.raise_problems();
  read_megatron_training(flags, run);
  read_megatron_model(flags, run);
  read_megatron_plan(flags, run);
  read_megatron_latent_attention(flags, run.model);
  read_megatron_experts(flags, run);
  read_megatron_memory(flags, run);
  read_gpus(flags, run);
  read_megatron_adapters(flags, run);
  flags.raise_problems();
  if (flags.from_settings) refuse_open_references(flags);
  name_what_is_left_out(flags, run);
  if (!flags.branches.empty()) {
    std::string lines;
    for (const int line : flags.branches) lines += " " + std::to_string(line);
    run.assumed.push_back("every branch of the script is taken; conditions are in lines" + lines);
  }
  return run;
}

}  // namespace stepcast
