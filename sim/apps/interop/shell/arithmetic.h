// Evaluates the integer expressions of $((...)), ((...)) and let.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "sim/apps/interop/shell/values.h"

namespace stepcast::shell {

/// Gives an expression access to the script's variables.
struct ArithmeticVariables {
  /// Returns the text of a variable's element `index`, or of `key` in an associative array.
  std::function<std::string(const std::string& name, std::int64_t index, std::string_view key)> get;
  /// Assigns `value` to the variable `name`. nullopt means that the new value is unknown.
  std::function<void(const std::string& name, std::optional<std::int64_t> value)> set;
};

struct ArithmeticResult {
  std::optional<std::int64_t> value = {};  ///< empty if an operand is unknown or bash would fail
  std::string unknown_operand = {};        ///< the first operand that contains an unknown value
};

/// Evaluates `text` with bash's 64-bit wrapping arithmetic. The caller must already have performed
/// the $ expansions in `text`.
ArithmeticResult evaluate_arithmetic(std::string_view text, const ArithmeticVariables& variables,
                                     Budget& budget);

}  // namespace stepcast::shell
