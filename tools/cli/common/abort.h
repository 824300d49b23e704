// The exception for a failure after which a command must not go on.
#pragma once

#include <stdexcept>
#include <string>

#include "sim/base/error.h"

namespace stepcast::cli {

/// An exception that terminates the whole command. It deliberately does not derive from Error,
/// because a search catches Error, marks the current candidate as failed and continues with the
/// next.
class Abort : public std::runtime_error {
 public:
  Abort(ErrorKind kind, const std::string& message) : std::runtime_error(message), kind_(kind) {}
  ErrorKind kind() const { return kind_; }

 private:
  ErrorKind kind_;
};

}  // namespace stepcast::cli
