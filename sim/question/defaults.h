// The values that a question leaves open, and their defaults.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// Overrides of scenario fields, as --set takes them.
using Changes = std::vector<std::string>;

/// Returns the value of the last change of `path`.
std::optional<std::string> value_set(const Changes& changes, const std::string& path);
/// Returns the positive number to which `changes` set `path`, or else `otherwise`. The scenario
/// parser reports invalid values.
std::int64_t number_set(const Changes& changes, const std::string& path, std::int64_t otherwise);

/// A question whose GPU count is to be found, so that its batch cannot depend on that count.
struct OpenSize {
  double tokens = 0;  ///< the value of --tokens; 0: not given
};

struct OpenQuestion {
  std::string scenario;  ///< a name, a path or JSON text; empty: the flags give the whole question
  Changes flags;         ///< the overrides from flags such as --tp
  Changes given;         ///< `flags`, followed by the values of --set
  bool needs_plan = false;
  std::int64_t num_gpus = 0;            ///< replaces the number in `given`, unless it is 0
  std::int64_t accumulation_steps = 0;  ///< 0: not given
  std::optional<OpenSize> open_size = {};
  double tokens = 0;  ///< 0: not given
  /// The number of samples in a list of lengths, which alone does not select fine-tuning.
  std::int64_t listed_samples = 0;
};

struct QuestionDefaults {
  Changes changes;            ///< to be applied before the given ones
  std::string note;           ///< the defaults as equivalent flags, in lines of text; may be empty
  MessageFields values = {};  ///< the values that `note` names, by the paths of their fields
};

/// Returns the usual values for the fields that `question` does not set. With a scenario file, only
/// the fine-tuning flags bring defaults. Throws Error(kUsage) for flags that contradict each other.
QuestionDefaults defaults_for(const OpenQuestion& question, const Library& library);

}  // namespace stepcast
