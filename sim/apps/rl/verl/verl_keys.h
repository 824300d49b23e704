// Lists the configuration keys of verl's releases, to distinguish a misspelled key from a valid key
// that the importer ignores.
#pragma once

#include <optional>
#include <string>

namespace stepcast {

/// Returns whether a release of verl has `key`, given without the prefix "actor_rollout_ref.".
bool is_verl_key(const std::string& key);

/// Suggests a correction for a misspelled dotted `key`. For "a.b.c", returns the valid name under
/// "a.b" that most resembles "c", or nullopt if none is similar.
std::optional<std::string> nearest_verl_name(const std::string& key);

}  // namespace stepcast
