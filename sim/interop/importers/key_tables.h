// The keys that a framework has and its reader does not convert. They are data, in keys/*.json, so
// that a new release of a framework needs no new code.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/settings/flag_list.h"

namespace stepcast {

/// A group of configuration keys with the same effect. A key has that effect unless its value is in
/// `neutral`.
struct KeyRow {
  std::string keys = {};  ///< space-separated patterns; see is_listed()
  std::string what = {};
  std::string neutral = "false no off none";  ///< lowercase values that turn a key off

  bool applies_to(const Flag& flag) const;
};

/// The classified keys of one framework, read from its file in keys/.
struct KeyTables {
  std::vector<KeyRow> rejected;  ///< keys that enable the unsupported feature `what`
  std::vector<KeyRow> left_out;  ///< keys whose effect the prediction ignores
  std::vector<KeyRow> harmless;  ///< keys that do not affect a training step
  std::vector<KeyRow> renamed;   ///< names of the key `what` in older releases and forks
  std::vector<KeyRow> sources;   ///< keys that set the scenario field `what`; the first one wins
  /// Two lists for Megatron-LM: `dependent` flags are read only if another flag enables their
  /// feature, and `always_logged` ones appear in a log even if they were not set.
  std::vector<KeyRow> dependent, always_logged;

  /// Returns whether `key` is rejected, left out or harmless.
  bool lists(std::string_view key) const;
};

/// Returns the lists of keys/`name`.json.
const KeyTables& key_tables(std::string_view name);

/// Returns whether the flag's only value is empty or among `neutral`.
bool has_neutral_value(const Flag& flag, std::string_view neutral);

}  // namespace stepcast
