// Converts the model arguments in a torchtitan log into a Hugging Face config.json.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "sim/base/json_document.h"

namespace stepcast {

struct PrintedFlavor {
  std::string name, flavor;
  std::string_view arguments;  ///< the model arguments: the rest of the line after "with "
};

/// Parses the model name, flavor and arguments from a line such as "Building llama3 8B with
/// TransformerModelArgs(...". Returns nothing for any other line.
std::optional<PrintedFlavor> titan_flavor_in(std::string_view line);

// These two functions convert torchtitan's model arguments, as a Python repr() or as JSON, into the
// text of a config.json. They return "" if the arguments lack the dimensions of a decoder. Only the
// arguments of Llama, Qwen3 and DeepSeek-V3 are recognized. Other models may be converted
// incorrectly, so the caller must verify the parameter count of the result.
std::string titan_config_of_repr(std::string_view arguments);
/// Converts torchtitan's model arguments from JSON to the text of a config.json. If they already
/// use the key names of Hugging Face Transformers, `name` becomes the model_type.
std::string titan_config_of_json(const JsonValue& arguments, const std::string& name);

}  // namespace stepcast
