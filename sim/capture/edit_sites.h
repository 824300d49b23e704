// What a record says about the script's source, so that sim/advice can place its edits.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/capture/source_location.h"

namespace stepcast {

class JsonValue;
class Problems;

struct RecordedOptimizer {
  /// The class name, with the prefix "torch.optim." if it is one of PyTorch's optimizers.
  std::string name;
  SourceLocation source;  ///< the line that constructs it
};

/// The source lines and other facts that the rules in sim/advice need to suggest edits to the
/// script. They are empty for older records.
struct EditSites {
  /// The lines that call a model, starting with the call of the largest trained model.
  std::vector<SourceLocation> model_calls;
  std::vector<RecordedOptimizer> optimizers;
  std::string loader_without_workers;
  SourceLocation empty_cache;     ///< the last call of empty_cache() in the predicted step
  std::optional<double> padding;  ///< the share of zeros in the models' `attention_mask`
  /// Whether the script has a Hugging Face Transformers model that does not support
  /// attn_implementation="sdpa".
  bool lacks_sdpa = false;
};

/// Reads the edit sites in a rank's JSON `header`, and adds any errors to `problems`. Every text
/// passes through `checked`, which makes it safe to print.
EditSites read_edit_sites(const JsonValue& header, Problems& problems,
                          const std::function<std::string(std::string_view)>& checked);

}  // namespace stepcast
