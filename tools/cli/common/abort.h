// The exception for a failure after which a command must not go on.
#pragma once

#include <stdexcept>
#include <string>

#include "sim/base/error.h"

namespace stepcast::cli {

/// Ends the whole command. It does not derive from Error, which a search would report as the fault
/// of one candidate before it tries the next.
class Abort : public std::runtime_error {
 public:
  Abort(ErrorKind kind, const std::string& message) : std::runtime_error(message), kind_(kind) {}
  ErrorKind kind() const { return kind_; }

 private:
  ErrorKind kind_;
};

}  // namespace stepcast::cli
