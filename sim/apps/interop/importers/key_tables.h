// Classifies the framework config keys that the importers do not convert, for example as
// unsupported or harmless. The tables are loaded from keys/*.json, so that the keys of a new
// framework release need no new code.
#pragma once

#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"

namespace stepcast {

/// A group of config keys with the same effect. A key is treated as disabled if its value is in
/// `neutral`. The meaning of `what` depends on the table; see KeyTables.
struct KeyRow {
  std::string keys = {};  ///< space-separated patterns; see is_listed()
  std::string what = {};
  std::string neutral = "false no off none";  ///< lowercase values that turn a key off
  std::string when = {};                      ///< the conditions of a row of KeyTables::advice

  bool applies_to(const Flag& flag) const;
};

/// The classified keys of one framework, read from its file in keys/.
struct KeyTables {
  std::vector<KeyRow> rejected;  ///< keys that enable the unsupported feature `what`
  std::vector<KeyRow> left_out;  ///< keys whose effect the prediction ignores
  std::vector<KeyRow> harmless;  ///< keys that do not affect a training step
  /// Aliases from older releases and forks; `what` is the current name.
  std::vector<KeyRow> renamed;
  /// The keys from which the scenario field `what` is imported, in order of precedence.
  std::vector<KeyRow> sources;
  /// Used only for Megatron-LM. `dependent` lists the flags that are read only if another flag
  /// enables their feature. `always_logged` lists the flags that appear in a log even if the user
  /// did not set them.
  std::vector<KeyRow> dependent, always_logged;
  /// The edits that give the scenario setting `what`; see in_imported_keys().
  std::vector<KeyRow> advice;

  /// Returns whether `key` appears in `rejected`, `left_out` or `harmless`.
  bool lists(std::string_view key) const;
};

/// Returns the key tables defined in keys/`name`.json.
const KeyTables& key_tables(std::string_view name);

/// Returns whether `flag` is disabled: it has a single value that is empty or is in the
/// space-separated list `neutral`.
bool has_neutral_value(const Flag& flag, std::string_view neutral);

}  // namespace stepcast
