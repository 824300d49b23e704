#include "sim/interop/frameworks/nemo.h"

#include <algorithm>
#include <array>
#include <charconv>
#include <utility>

#include "sim/interop/frameworks/settings.h"

namespace stepcast {
namespace {

/// Settings whose names, or whose sense, are not those of the flags. A value without a row is
/// refused, so a value that needs no flag has a row with an empty one.
struct Renamed {
  std::string_view setting;
  std::string_view flag;       ///< has the value of the setting, but where `only` says
  std::string_view only = {};  ///< the flag stands as it is written where the setting is this
};
constexpr std::array kRenamed = {
    Renamed{"trainer.num_nodes", "--nnodes"},
    Renamed{"trainer.devices", "--nproc-per-node"},
    Renamed{"model.encoder_seq_length", "--seq-length"},
    Renamed{"model.virtual_pipeline_model_parallel_size", "--num-virtual-stages-per-pipeline-rank"},
    Renamed{"model.activations_checkpoint_granularity", "--recompute-granularity"},
    Renamed{"model.activations_checkpoint_method", "--recompute-method"},
    Renamed{"model.activations_checkpoint_num_layers", "--recompute-num-layers"},
    Renamed{"model.add_bias_linear", "--disable-bias-linear", "false"},
    Renamed{"model.bias", "--disable-bias-linear", "false"},
    Renamed{"model.share_embeddings_and_output_weights", "--untie-embeddings-and-output-weights",
            "false"},
    Renamed{"model.gated_linear_unit", "--swiglu", "true"},
    Renamed{"model.activation", "--glu-activation swiglu", "swiglu"},
    Renamed{"model.activation", "--glu-activation swiglu", "fast-swiglu"},
    Renamed{"model.activation", "--glu-activation geglu", "geglu"},
    Renamed{"model.activation", "--glu-activation geglu", "fast-geglu"},
    Renamed{"model.activation", "--glu-activation reglu", "reglu"},
    Renamed{"model.activation", "--glu-activation reglu", "fast-reglu"},
    Renamed{"model.activation", "--squared-relu", "squared-relu"},
    Renamed{"model.activation", "", "gelu"},
    Renamed{"model.qkv_bias", "--add-qkv-bias", "true"},
    Renamed{"model.override_vocab_size", "--padded-vocab-size"},
    Renamed{"model.num_moe_experts", "--num-experts"},
    Renamed{"model.num_layers_in_first_pipeline_stage", "--decoder-first-pipeline-num-layers"},
    Renamed{"model.num_layers_in_last_pipeline_stage", "--decoder-last-pipeline-num-layers"},
    Renamed{"model.name", "--spec"},
    Renamed{"model.transformer_layer_spec._target_", "--spec"},
    Renamed{"model.mcore_customization_config.parallel_attention", "--parallel-attention", "true"},
    Renamed{"model.tokenizer.type", "--tokenizer-type"},
    Renamed{"model.num_query_groups", "--group-query-attention"},
    Renamed{"model.num_query_groups", "--num-query-groups"},
    Renamed{"model.ub_tp_comm_overlap", "--tp-comm-overlap", "true"},
    Renamed{"model.optim.name", "--use-distributed-optimizer", "distributed_fused_adam"},
    Renamed{"model.optim.name", "--use-distributed-optimizer", "mcore_distributed_optim"},
    Renamed{"model.optim.name", "", "fused_adam"},
    Renamed{"model.optim.name", "", "adam"},
    Renamed{"model.optim.name", "--optimizer adamw", "adamw"},
    Renamed{"model.optim.name", "--optimizer sgd", "sgd"},
    Renamed{"model.optim.overlap_grad_sync", "--overlap-grad-reduce", "true"},
    Renamed{"model.optim.overlap_param_sync", "--overlap-param-gather", "true"},
    Renamed{"ddp.bucket_size", "--ddp-bucket-size"},
    Renamed{"trainer.precision", "", "32"},
    Renamed{"trainer.precision", "", "32-true"},
    Renamed{"trainer.precision", "--bf16", "bf16"},
    Renamed{"trainer.precision", "--bf16", "bf16-mixed"},
    Renamed{"trainer.precision", "--fp16", "16"},
    Renamed{"trainer.precision", "--fp16", "16-mixed"},
    Renamed{"mixed_precision", "--bf16", "bf16_mixed"},
    Renamed{"mixed_precision", "--fp16", "fp16_mixed"},
};

/// Objects whose settings are flags by the same name.
constexpr std::string_view kAlike[] = {"model.",           "train.",        "ddp.", "optimizer.",
                                       "mixed_precision.", "comm_overlap.", "dist."};

void add_alike(const Flag& setting, std::vector<Flag>& flags) {
  for (const std::string_view object : kAlike) {
    if (!setting.name.starts_with(object)) continue;
    std::string name = setting.name.substr(object.size());
    if (name.find('.') != std::string::npos) return;
    std::ranges::replace(name, '_', '-');
    Flag flag{.name = "--" + name,
              .values = setting.values,
              .line = setting.line,
              .written_as = setting.name};
    const std::string value = flag.values.empty() ? "" : flag.values.front();
    if (value == "false") return;
    if (value == "true") flag.values.clear();
    // Megatron-LM takes a list with an entry for each layer as one word.
    if (name.ends_with("-freq") && flag.values.size() > 1) {
      std::string list;
      for (const std::string& entry : flag.values) list += (list.empty() ? "[" : ",") + entry;
      flag.values = {list + "]"};
    }
    flags.push_back(std::move(flag));
    return;
  }
}

/// Settings that affect the step are short. References to longer text, and references that would
/// make a longer value, stay unresolved, so that a small file cannot expand without bound.
constexpr std::size_t kMaxResolvedBytes = 1024;

std::string short_value(FlagList& settings, const std::string& name) {
  const Flag* const flag = settings.find(name);
  const bool is_short =
      flag && !flag->values.empty() && flag->values.front().size() <= kMaxResolvedBytes;
  return is_short ? flag->values.front() : "";
}

/// Evaluates the inside of one reference: ".hidden_size", "model.hidden_size" or "multiply:4, 512".
/// Returns an empty string for what is unknown.
std::string referenced_value(FlagList& settings, const std::string& from, std::string inside) {
  std::erase(inside, ' ');
  if (constexpr std::string_view kProduct = "multiply:"; inside.starts_with(kProduct)) {
    const char* const end = inside.data() + inside.size();
    int left = 0, right = 0;
    const auto first = std::from_chars(inside.data() + kProduct.size(), end, left);
    if (first.ec != std::errc{} || *first.ptr != ',') return "";
    const auto second = std::from_chars(first.ptr + 1, end, right);
    if (second.ec != std::errc{} || second.ptr != end) return "";
    return std::to_string(std::int64_t{left} * right);
  }
  if (inside.starts_with('.'))
    return short_value(settings, from.substr(0, from.rfind('.')) + inside);
  // NeMo's launcher puts the whole file under this name.
  if (inside.starts_with("training.")) inside.erase(0, inside.find('.') + 1);
  return short_value(settings, inside);
}

/// Resolves OmegaConf's references, the innermost first. A value stays as it is written if one of
/// them is unknown or circular.
Flag with_references_resolved(FlagList& settings, Flag setting) {
  constexpr int kMostReferences = 16;
  if (setting.values.size() != 1) return setting;
  std::string text = setting.values.front();
  for (int i = 0; i < kMostReferences; ++i) {
    const std::size_t begin = text.rfind("${"), end = text.find('}', begin);
    if (end == std::string::npos) {
      setting.values.front() = text;
      break;
    }
    const std::string value =
        referenced_value(settings, setting.name, text.substr(begin + 2, end - begin - 2));
    text.replace(begin, end + 1 - begin, value);
    if (value.empty() || text.size() > kMaxResolvedBytes) break;
  }
  return setting;
}

/// Adds the flags of a setting that has rows in kRenamed, and returns whether it has any.
bool add_renamed(FlagList& settings, const Flag& setting, std::vector<Flag>& flags) {
  const std::string value = setting.values.empty() ? "" : setting.values.front();
  bool understood = false;
  std::string known;
  for (const auto& [name, written, only] : kRenamed) {
    if (name != setting.name) continue;
    const bool is_switch = only == "true" || only == "false";
    known += (known.empty() ? "" : ", ") + std::string(is_switch ? "true, false" : only);
    if (is_switch && (value == "true" || value == "false")) understood = true;
    if (!only.empty() && only != value) continue;
    understood = true;
    if (written.empty()) continue;
    const std::size_t space = std::min(written.find(' '), written.size());
    Flag flag{.name = std::string(written.substr(0, space)),
              .line = setting.line,
              .written_as = setting.name};
    if (space < written.size()) flag.values.emplace_back(written.substr(space + 1));
    if (only.empty()) flag.values = setting.values;
    flags.push_back(std::move(flag));
  }
  if (!understood && !known.empty())
    settings.refuse(setting.name, "= \"" + value + "\"; known: " + known);
  return understood || !known.empty();
}

/// Adds the flags that depend on several settings. They come last, so they override the others.
void add_combined(FlagList& settings, std::vector<Flag>& flags) {
  // The model's own length may be merely the longest that it supports.
  for (const char* name : {"dataset.sequence_length", "dataset.seq_length"})
    if (const Flag* const length = settings.find(name))
      flags.push_back({.name = "--seq-length",
                       .values = with_references_resolved(settings, *length).values,
                       .line = length->line,
                       .written_as = name});
  const std::string function = settings.word("model.activation_func._target_");
  if (function.ends_with("squared_relu")) flags.push_back({.name = "--squared-relu"});
  if (function.ends_with("gelu") && settings.word("model.gated_linear_unit") == "true")
    flags.push_back({.name = "--glu-activation", .values = {"geglu"}});
  // NeMo's own layers limit selective recomputation to the block, too. Megatron's core does not.
  if (settings.word("model.mcore_gpt", settings.word("model.mcore_bert")) != "true" &&
      settings.word("model.activations_checkpoint_method") == "block" &&
      settings.word("model.activations_checkpoint_num_layers") == "0")
    flags.push_back({.name = "--recompute-granularity", .values = {"None"}});
}

void refuse_settings_without_flags(FlagList& settings) {
  for (const char* name : {"peft._target_", "model.peft.peft_scheme"})
    if (settings.word(name, "none") != "none")
      settings.refuse(name, ": adapters can't be imported");
  if (constexpr const char* kLayout = "model.pipeline_model_parallel_layout";
      !settings.has(kLayout) && settings.has(std::string(kLayout) + ".0"))
    settings.refuse(
        kLayout,
        ": a list cannot be imported; give the layout as text, such as Et|tt|tL, with --set");
}

}  // namespace

FlagList as_megatron_flags(FlagList& settings) {
  std::vector<Flag> flags;
  for (const Flag& written : settings.all()) {
    const Flag setting = with_references_resolved(settings, written);
    if (!add_renamed(settings, setting, flags)) add_alike(setting, flags);
  }
  add_combined(settings, flags);
  refuse_settings_without_flags(settings);
  settings.raise_problems();
  FlagList list(settings.file(), std::move(flags));
  list.from_log = list.from_settings = true;
  return list;
}

}  // namespace stepcast
