// Resolves the names of models and clusters that the user types into the page. The command line
// also looks for such a name among the user's files; the page looks only in the library.
#pragma once

#include <string>

#include "sim/scenario/scenario.h"

namespace stepcast::cli {

/// Returns whether `text` is a short value that a command cannot mistake for an option or for JSON.
bool is_short_plain_value(std::string_view text);

struct NamedModel {
  /// The name of a built-in model, or JSON text; empty if the name is unknown.
  std::string model = {};
  std::string description = {};  ///< tells the user which model the name resolved to
  bool is_quantized = false;     ///< whether the name refers to a quantized checkpoint
};
/// Returns the model for `name`, which is a built-in model's name, a name on the Hugging Face Hub,
/// or a parameter count such as "20b".
NamedModel named_model(const std::string& name, const Library& library);

/// Describes the cluster that --topology `name` selects. Returns "" if the library has none.
std::string named_cluster_text(const std::string& name, const Library& library);

}  // namespace stepcast::cli
