// Chooses defaults for the scenario fields that the user did not set on the command line.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "sim/scenario/changes/overrides.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Indicates that the GPU count will be chosen by a search, so the default batch size must not
/// depend on it.
struct OpenSize {
  double tokens = 0;  ///< the value of --tokens, or 0 if not given
};

struct OpenQuestion {
  /// The scenario as a name, a path or JSON text. It is empty if the flags alone describe the run.
  std::string scenario;
  Changes flags;  ///< the overrides from flags such as --tp
  Changes given;  ///< `flags`, followed by the values of --set
  bool needs_plan = false;
  std::int64_t num_gpus = 0;            ///< if nonzero, overrides num_gpus in `given`
  std::int64_t accumulation_steps = 0;  ///< --gradient-accumulation-steps, or 0 if not given
  std::optional<OpenSize> open_size = {};
  double tokens = 0;  ///< the value of --tokens, or 0 if not given
  /// The number of entries in the user's list of sample lengths. It serves as the data set size for
  /// fine-tuning but, unlike --samples, does not by itself select the fine-tuning defaults.
  std::int64_t listed_samples = 0;
  bool searches_plan = false;  ///< A search chooses the parallel sizes that are not given.
};

struct QuestionDefaults {
  Changes changes;            ///< the defaults, to be applied before the user's overrides
  std::string note;           ///< the defaults as equivalent flags, in lines of text; may be empty
  MessageFields values = {};  ///< the defaults in `note`, as (field path, value) pairs
};

/// Returns defaults for the scenario fields that the user's arguments (`question`) do not set. If
/// the user gave a scenario file, the only defaults are those that fine-tuning flags need, such as
/// the adapter rank for --lora. Throws Error(kUsage) for flags that contradict each other.
QuestionDefaults defaults_for(const OpenQuestion& question, const Library& library);

}  // namespace stepcast
