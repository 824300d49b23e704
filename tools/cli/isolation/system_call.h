// Reports a failed system call as an exception.
#pragma once

#include <cerrno>
#include <string>
#include <system_error>

namespace stepcast::cli {

/// Returns `result`, or throws std::system_error with `action` and errno if it is negative.
inline int checked(long result, const std::string& action) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), action);
  return static_cast<int>(result);
}

}  // namespace stepcast::cli
