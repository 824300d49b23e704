#include "sim/apps/interop/importers/logs/trainer_arguments.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::string_view kStepArguments[] = {"per_device_train_batch_size",
                                               "gradient_accumulation_steps",
                                               "bf16",
                                               "fp16",
                                               "tf32",
                                               "gradient_checkpointing",
                                               "optim",
                                               "use_liger_kernel",
                                               "torch_compile",
                                               "num_train_epochs",
                                               "max_steps",
                                               "deepspeed",
                                               "fsdp"};

/// The switches that are stored only if they are on. Most of them are TRL's.
constexpr const char* kLoggedSwitches[] = {"packing",
                                           "padding_free",
                                           "use_liger",
                                           "activation_offloading",
                                           "precompute_ref_log_probs",
                                           "force_use_ref_model",
                                           "reference_free",
                                           "group_by_length"};

/// The arguments that are dictionaries, each with its keys that affect a step.
constexpr std::pair<const char*, const char*> kLoggedDictionaries[] = {
    {"fsdp_config",
     "version reshard_after_forward cpu_offload auto_wrap_policy activation_checkpointing"},
    {"gradient_checkpointing_kwargs", "every_n_layers offload use_reentrant"},
    {"liger_kernel_config", "cross_entropy fused_linear_cross_entropy"},
    {"parallelism_config", "tp_size cp_size sp_size"}};

constexpr std::string_view kNameLetters = "abcdefghijklmnopqrstuvwxyz0123456789_";

/// Returns the text that follows "name=" in `text`. Interleaved output may directly precede the
/// name, so no word boundary is required. A match after an underscore is skipped, because it is the
/// end of a longer argument name.
std::optional<std::string_view> text_after_argument(std::string_view text, std::string_view name) {
  const std::string label = std::string(name) + "=";
  for (std::size_t at = text.find(label); at != std::string_view::npos;
       at = text.find(label, at + 1))
    if (at == 0 || text[at - 1] != '_') return text.substr(at + label.size());
  return std::nullopt;
}

/// Returns whether a prefix of one of `lines`, followed by a suffix of `rest`, equals `name`. This
/// detects an argument name that interleaved output has split in two.
bool spells(const std::vector<std::string>& lines, std::string_view rest, std::string_view name) {
  const auto end = std::mismatch(name.rbegin(), name.rend(), rest.rbegin(), rest.rend()).first;
  const std::string_view start = name.substr(0, static_cast<std::size_t>(name.rend() - end));
  return std::ranges::any_of(lines,
                             [&](const std::string& line) { return line.starts_with(start); });
}

/// Returns the argument value at the start of `text`, or nothing if the value is truncated.
std::optional<std::string> argument_value(std::string_view text) {
  if (text.starts_with('{')) return std::string(text.substr(0, text.find(' ')));
  const bool is_list = text.starts_with('[');
  const std::size_t end = is_list ? text.find("],") : text.find_first_of(" ,)");
  if (end == std::string_view::npos || text[end] == ' ') return std::nullopt;
  text = text.substr(0, end);
  if (const auto option = text_after(text, "OptimizerNames.")) return lower_case(*option);
  if (!is_list) return std::string(text);
  // Join the quoted names in the list with spaces. The list looks like "[<FSDPOption.FULL_SHARD:
  // 'full_shard'>, ..." or "['full_shard', ...".
  std::string names;
  for (const std::string& part : split_at(text, "'"))
    if (part.find_first_of("[<>,") == std::string::npos) names += (names.empty() ? "" : " ") + part;
  return names;
}

}  // namespace

bool begins_trainer_arguments(const PlainLine& line) {
  // The list usually starts with "Training/evaluation parameters SFTConfig(" or just
  // "TrainingArguments(". With any other heading, it is recognized by the row "_n_gpu=", which
  // comes first because the rows are sorted.
  if (line.has("_n_gpu=") && bare_line(line.text).starts_with("_n_gpu=")) return true;
  if (!line.has("Training")) return false;
  if (line.text.starts_with("TrainingArguments(")) return true;
  return line.has("parameters ") && (line.has("Arguments(") || line.has("Config("));
}

void TrainerArguments::add(const PlainLine& line) {
  const int number = static_cast<int>(line.number);
  if (begins_trainer_arguments(line)) {
    is_in_list_ = true;
    if (first_line_ == 0) first_line_ = number;
    // TRL names the class of the arguments after the method, as in "DPOConfig(".
    const std::string heading = lower_case(line.text.substr(0, line.text.find("Config(")));
    for (const char* method : {"dpo", "cpo", "simpo", "orpo", "kto", "bco", "gkd", "prm", "reward"})
      if (heading.ends_with(method)) values_["trainer"] = method;
  }
  const std::string_view text = bare_line(line.text);
  const std::string_view name = text.substr(0, text.find('='));
  if (!is_in_list_) {
    // A closing ")" has been seen, but it may have come from another process while this argument
    // list was still being printed. Keep accepting "name=value" rows for arguments that have no
    // value yet.
    if (first_line_ != 0 && text.ends_with(',') && !values_.contains(std::string(name)) &&
        std::ranges::count(kStepArguments, name) > 0)
      read_rows(text, number);
    return;
  }
  const std::string joined = (pieces_.empty() ? "" : pieces_.back()) + std::string(text);
  const bool has_row = read_rows(text, number) || read_rows(joined, number);
  const bool is_plain_row =
      pieces_.empty() && name.find_first_not_of(kNameLetters) == std::string_view::npos;
  constexpr std::size_t kMaxPieces = 32;
  if (pieces_.size() == kMaxPieces) pieces_.erase(pieces_.begin(), pieces_.begin() + 2);
  pieces_.insert(pieces_.end(), {joined, std::string(text)});
  const std::string_view rest(joined.data(), joined.size() - (text.size() - name.size()));
  for (const std::string_view known : kStepArguments)
    if (!has_row && !is_plain_row && name.size() < text.size() && spells(pieces_, rest, known))
      broken_.emplace(known, number);
  if (text.ends_with(',')) pieces_.clear();
  if (text == ")" || (text.ends_with(')') && line.has("output_dir="))) {
    is_in_list_ = false;
    close();
  }
}

/// Stores the value of each Trainer argument in `text` that affects a training step
/// (kStepArguments). Records arguments with truncated values in `broken_`. Returns whether a
/// complete value was found.
bool TrainerArguments::read_rows(std::string_view text, int line) {
  // A sweep may name its run after arguments, as in "output_dir=runs/optim=sgd/seed=1,".
  if (is_listed(text, "output_dir=*, logging_dir=*, run_name=*, resume_from_checkpoint=*,") &&
      std::ranges::count(text, ',') == 1)
    return true;
  const auto value_of = [&](std::string_view name) {
    return argument_value(text_after_argument(text, name).value_or("")).value_or("");
  };
  for (const char* const name : kLoggedSwitches)
    if (text_after_argument(text, name).value_or("").starts_with("True")) values_[name] = "True";
  // The releases of TRL that have no packing_strategy concatenate the samples.
  if (const std::string strategy = value_of("packing_strategy"); values_.contains("packing")) {
    values_.emplace("packing_strategy", "wrapped");
    if (!is_one_of(strategy, {"", "wrapped"})) values_["packing_strategy"] = "bfd";
  }
  if (value_of("loss_type") == "chunked_nll") values_["loss_type"] = "chunked_nll";
  if (const std::string factor = value_of("label_smoothing_factor"); number_of<double>(factor) > 0)
    values_["label_smoothing_factor"] = factor;
  // Outside TRL, max_length may limit text generation instead of the samples.
  is_trl_ |= text_after_argument(text, "dataset_num_proc").has_value();
  for (const char* const name : {"max_length", "max_seq_length"})
    if (is_trl_ && number_of<int>(value_of(name)) > 0) values_["max_length"] = value_of(name);
  if (number_of<int>(value_of("_n_gpu")) > 1) values_["_n_gpu"] = value_of("_n_gpu");
  for (const auto& [name, keys] : kLoggedDictionaries) {
    std::string_view entries = text_after(text, name + std::string("={")).value_or("");
    entries = entries.substr(0, entries.find("},"));
    for (const std::string& key : split_at(keys, " "))
      if (const auto words = split_at(text_after(entries, "'" + key + "': ").value_or(""), "',}");
          !words.empty() && !(key.ends_with("_size") && words[0] == "1"))
        values_[name + ("." + key)] = words[0];
  }
  bool has_row = false;
  for (const std::string_view name : kStepArguments) {
    const auto rest = text_after_argument(text, name);
    if (!rest) continue;
    const std::optional<std::string> value = argument_value(*rest);
    if (value)
      values_[std::string(name)] = *value;
    else
      broken_.emplace(name, line);
    has_row |= value.has_value();
  }
  return has_row;
}

std::map<std::string, std::string> TrainerArguments::values() const {
  std::map<std::string, std::string> set = values_;
  std::erase_if(set, [](const auto& row) { return is_one_of(row.second, {"None", "", "-1"}); });
  return set;
}

std::optional<Problem> TrainerArguments::damage() const {
  if (first_line_ != 0 && !is_closed_)
    return Problem{.line = first_line_,
                   .message =
                       "the list of arguments that begins here is cut off; import a log that has "
                       "all of it, or the run's configuration with --log",
                   .related = {"--log"}};
  for (const auto& [name, line] : broken_)
    if (!values_.contains(name))
      return Problem{.line = line,
                     .path = name,
                     .message =
                         ": a line break or other output has broken this row of the arguments; "
                         "join the row, or import the run's configuration with --log",
                     .related = {"--log"}};
  return std::nullopt;
}

}  // namespace stepcast
