// Defines functions that replace those of the C library, and calls the replaced ones.
#pragma once

#include <dlfcn.h>

#include <atomic>

/// Begins the definition of the exported function `name`. Its C++ name is wrapped_NAME, since the
/// C library's headers declare `name` with attributes that vary between releases.
#define STEPCAST_WRAP(result, name, parameters)                                              \
  extern "C" [[gnu::visibility("default")]] result wrapped_##name parameters __asm__(#name); \
  extern "C" result wrapped_##name parameters

/// Exports the wrapper `name`, which the same file defines, also as `other`.
#define STEPCAST_ALSO(other, name)         \
  extern "C" [[gnu::visibility("default"), \
               gnu::alias(#name)]] decltype(wrapped_##name) wrapped_##other __asm__(#other)

/// Names the function that the wrapper `name` has replaced.
#define STEPCAST_NEXT(name) (::stepcast::preload::next_function<&::name>(#name))

namespace stepcast::preload {

template <auto function>
auto next_function(const char* name) {
  static constinit std::atomic<void*> found = nullptr;
  if (found.load(std::memory_order_relaxed) == nullptr)
    found.store(dlsym(RTLD_NEXT, name), std::memory_order_relaxed);
  return reinterpret_cast<decltype(function)>(found.load(std::memory_order_relaxed));
}

}  // namespace stepcast::preload
