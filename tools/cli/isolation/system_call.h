// Reports a failed system call as an exception.
#pragma once

#include <cerrno>
#include <string>
#include <system_error>

namespace stepcast::cli {

/// Returns `result`, the return value of a system call. If `result` is negative, throws
/// std::system_error with errno and the message `action`.
inline int checked(long result, const std::string& action) {
  if (result < 0) throw std::system_error(errno, std::generic_category(), action);
  return static_cast<int>(result);
}

}  // namespace stepcast::cli
