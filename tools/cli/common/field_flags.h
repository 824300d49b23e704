// The flags that each set one field of a scenario. Every command that takes a job has all of them.
#pragma once

#include <span>
#include <string>
#include <string_view>

#include "sim/scenario/draft/draft.h"

namespace stepcast::cli {

/// The heading in --help for the options that specify the model, the cluster and the training job.
inline constexpr const char* kJobGroup = "Model, cluster and job";
inline constexpr const char* kPlanGroup = "Parallel plan";
inline constexpr const char* kFineTuningGroup = "Fine-tuning";
inline constexpr const char* kRlGroup = "RL";
inline constexpr const char* kImageGroup = "Images";

/// A flag that sets one field of the scenario.
struct FieldFlag {
  const char* names;
  const char* path;
  const char* help;
  /// The `stepcast list` category from which shell completion takes this flag's possible values.
  const char* category = "";
  /// The field value that a boolean flag sets, or null if the flag takes an argument.
  const char* value = nullptr;
  /// Converts the flag's argument to the field's value; may be null.
  std::string (*convert)(const std::string&) = nullptr;
};

/// Returns the flags under the heading `group`. The first flag of the plan is --gpus.
std::span<const FieldFlag> field_flags(std::string_view group);

std::string first_name(const FieldFlag& flag);

/// Returns the value that `flag` gives its field for the argument `text`. Throws Error(kUsage) if
/// `text` is ambiguous.
std::string value_of_flag(const FieldFlag& flag, const std::string& text);

/// Returns the path of the scenario field that the flag `name` sets, or "".
std::string field_of_flag(std::string_view name);

/// Returns the flag whose argument is the value of the field `path`, or "".
std::string flag_of_field(std::string_view path);

/// Returns whether the field of a fine-tuning flag is given.
bool is_fine_tuning(const Draft& job);

/// Returns the batch size `count` unchanged. Throws for a value in millions, such as "4M", because
/// the user means tokens and the batch size counts sequences.
std::string sequence_count(const std::string& count);

}  // namespace stepcast::cli
