// A base class that collects defaults for the settings that the user did not specify, and formats
// them as a note that lists the equivalent command-line flags.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/copy_json.h"
#include "sim/base/named_by.h"
#include "sim/base/text/text_wrap.h"
#include "sim/question/measurements.h"
#include "sim/scenario/references.h"

namespace stepcast {

class AssumedValues {
 protected:
  /// The arguments must outlive this object.
  AssumedValues(const OpenQuestion& question, const Library& library)
      : question_(question), library_(library), given_(question.given) {}

  /// Returns the field `path` of the user's scenario, unless an override replaces its section.
  std::optional<JsonValue> in_file(const std::string& path) const {
    if (question_.scenario.empty() || value_set(given_, path.substr(0, path.find('.')))) return {};
    return member_at(
        open_own_or_named(question_.scenario, library_, &Library::scenario_file).root(), path);
  }

  Model named_model() const {
    return named_by("--model", [&] { return load_model(*value_set(given_, "model"), library_); });
  }
  Topology named_topology() const {
    return named_by("--topology",
                    [&] { return load_topology(*value_set(given_, "topology"), library_); });
  }

  /// Loads the software stack with the user's "stack" overrides applied. Returns nullopt if the
  /// result is invalid; the scenario parser reports the errors later.
  std::optional<Stack> changed_stack() const {
    Changes changes = changes_;
    std::ranges::copy_if(given_, std::back_inserter(changes), overrides_within("stack"));
    if (const std::string name = *value_set(changes, "stack"); !name.starts_with('{'))
      named_by("--stack", [&] { return load_stack(name, library_); });
    try {
      return load_stack(part_argument({"{}", changes}, library_, "stack"), library_);
    } catch (const Error&) {
      return std::nullopt;
    }
  }

  std::int64_t choose_gpus(const Topology& topology) {
    if (question_.num_gpus > 0) return question_.num_gpus;
    return assume("--gpus", "num_gpus",
                  number_set(given_, "topology.node.gpus", topology.node.gpus));
  }

  static bool changes_adapters(const Changes& changes) {
    return sets_within(changes, "training.adapters") ||
           sets_within(changes, "training.base_weights");
  }

  /// Completes the adapters if flags add them to the job, and returns whether they do.
  bool choose_adapters(std::int64_t rank) {
    if (!changes_adapters(question_.flags) || in_file("training.adapters")) return false;
    assume("--lora-r", "training.adapters.rank", rank);
    assume("--lora-target-modules", "training.adapters.targets", "all_linear");
    return true;
  }

  /// Sets the field `path` to the default `value`, unless the user has set that field. The note
  /// that tells the user about assumed defaults lists it as the command-line option `flag` followed
  /// by `value`. If `flag` is empty, it is not listed.
  void assume(std::string_view flag, const std::string& path, const std::string& value) {
    if (is_given(path)) return;
    changes_.push_back(path + "=" + value);
    if (!flag.empty()) mention(std::string(flag) + " ", path, value);
  }

  /// Sets an integer default, and returns the effective value: the user's or the default.
  std::int64_t assume(std::string_view flag, const std::string& path, std::int64_t value) {
    assume(flag, path, std::to_string(value));
    return number_set(given_, path, value);
  }

  void assume_field(const std::string& path, const std::string& value) {
    if (!is_given(path)) mention("--set " + path + "=", path, value);
    assume("", path, value);
  }

  /// Lists the default `value` of the field `path` in the note that tells the user what was
  /// assumed. `prefix` is what the user would type before the value, such as "--set PATH=".
  void mention(const std::string& prefix, const std::string& path, const std::string& value) {
    note_.push_back(prefix + value);
    values_.push_back({path, value});
  }

  QuestionDefaults result() const {
    std::string text = note_.empty() ? "" : "assuming";
    for (const std::string& flag : note_) {
      const std::size_t column = text.size() - (text.rfind('\n') + 1);
      text += (column + 1 + flag.size() > kTextWidth ? "\n  " : " ") + flag;
    }
    return {changes_, text, values_};
  }

  const OpenQuestion& question_;
  const Library& library_;
  const Changes& given_;
  Changes changes_;

 private:
  /// Fields inside a value replace it, except in a stack, where they change the named one.
  bool is_given(const std::string& path) const {
    return value_set(given_, path) || (path != "stack" && sets_within(given_, path));
  }
  std::vector<std::string> note_;
  MessageFields values_;
};

}  // namespace stepcast
