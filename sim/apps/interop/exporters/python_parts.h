// Loads the Python code of exported jobs from the templates in scripts/.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/text/script_template.h"

namespace stepcast {

/// Returns one section of a Python template, with its placeholders replaced by `values`. `name` has
/// the form "template:section", such as "trainer:shard".
std::string python_part(std::string_view name, ScriptValues values = {});

}  // namespace stepcast
