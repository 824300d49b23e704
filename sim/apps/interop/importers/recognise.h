// Detects the format of a file from its content.
#pragma once

#include <string>
#include <string_view>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// Detects the format of a file from its content `text`. Returns the format's name as used by
/// `stepcast import`, or "" if it is unknown. Throws Error(kInput) for a configuration with a
/// syntax error, and Error(kUnsupported) for the configuration of an unsupported framework.
std::string_view format_of(const std::string& text, const std::string& file);

/// Throws Error(kUnsupported) if `settings` are the configuration of a recognized framework that
/// stepcast cannot import, such as GPT-NeoX.
void refuse_foreign_format(const FlagList& settings);

}  // namespace stepcast
