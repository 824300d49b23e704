// The Python code of exported jobs, which is kept in the templates of scripts/.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/text/script_template.h"

namespace stepcast {

/// Returns a section of a template, such as "trainer:shard", with its placeholders replaced.
std::string python_part(std::string_view name, ScriptValues values = {});

}  // namespace stepcast
