// The two forms of a wrapper: one that reads a path, and one that changes it.
#pragma once

#include <type_traits>

#include "tools/preload/kernel.h"
#include "tools/preload/settings.h"
#include "tools/preload/view.h"

namespace stepcast::preload {

/// Returns what `call` returns for the descriptor and path of the real file, or the C library's
/// value for a failure if the view has no such file.
template <class Call>
auto reading(int folder, const char* path, bool follows_link, const Call& call) {
  using Result = decltype(call(folder, path));
  if (!redirects() || path == nullptr || path[0] == 0) return call(folder, path);
  Place place;
  if (locate_to_read(folder, path, follows_link, place))
    return place.is_as_given ? call(folder, path) : call(AT_FDCWD, place.real.text());
  if constexpr (std::is_pointer_v<Result>)
    return Result{};
  else
    return Result{-1};
}

/// Tells stepcast if errno may be the fault of an overlay, or of a folder without one. stepcast
/// then starts the command again with the library's redirection.
void note_refusal(int folder, const char* path);

/// Returns `redirected()` if the library redirects, and otherwise `plain()`.
template <class Plain, class Redirected>
int changing(int folder, const char* path, const Plain& plain, const Redirected& redirected) {
  if (path == nullptr) return plain();
  if (redirects()) return redirected();
  const int result = plain();
  if (result < 0) note_refusal(folder, path);
  return result;
}

/// Works like openat().
int open_at(int folder, const char* path, int flags, mode_t mode);

}  // namespace stepcast::preload
