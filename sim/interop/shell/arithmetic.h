// Evaluates the integer expressions of $((...)), ((...)) and let.
#pragma once

#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "sim/interop/shell/values.h"

namespace stepcast::shell {

/// Gives an expression access to the script's variables.
struct ArithmeticVariables {
  /// Returns the text of a variable, or of its element `index`.
  std::function<std::string(const std::string& name, std::int64_t index)> get;
  /// Assigns a value, which is empty if it is unknown.
  std::function<void(const std::string& name, std::optional<std::int64_t> value)> set;
};

struct ArithmeticResult {
  std::optional<std::int64_t> value = {};  ///< empty if an operand is unknown or bash would fail
  std::string unknown_operand = {};        ///< the first operand that contains an unknown value
};

/// Evaluates `text`, whose $ expansions are done already, with bash's 64-bit wrapping arithmetic.
ArithmeticResult evaluate_arithmetic(std::string_view text, const ArithmeticVariables& variables,
                                     Budget& budget);

}  // namespace stepcast::shell
