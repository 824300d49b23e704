// Builds the text of a script from a template that stepcast_embed() compiles in. A template is
// itself valid shell or Python, so linters check it. Its placeholders look like __NAME__.
#pragma once

#include <initializer_list>
#include <span>
#include <string>
#include <string_view>
#include <utility>

#include "sim/base/embedded_file.h"

namespace stepcast {

/// Pairs of a placeholder and its replacement, in the order in which the placeholders occur in the
/// template.
using ScriptValues = std::initializer_list<std::pair<std::string_view, std::string_view>>;

/// Returns the template `name` of `files` with its placeholders replaced. The inserted text is not
/// searched for placeholders. A missing file, section or placeholder is an internal error.
///
/// The name "file:section" selects the lines between "#: section" and the next line that starts
/// with "#:". Lines outside all sections are then omitted, so a template can use them for
/// declarations that only linters need.
std::string script_text(std::span<const EmbeddedFile> files, std::string_view name,
                        ScriptValues values = {});

}  // namespace stepcast
