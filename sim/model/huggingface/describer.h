// Runs the describer, which writes the model file of any config.json that Transformers can build.
#pragma once

#include "sim/base/json_fields.h"

namespace stepcast {

/// Returns the answer of describer/model_file.py for `config`. Runs the user's Python, unless the
/// user's cache has the answer.
JsonValue describe_config(const JsonValue& config);

}  // namespace stepcast
