// Macros that define wrappers of C library functions and call the original functions.
#pragma once

#include <dlfcn.h>

#include <atomic>

/// Begins the definition of the exported function `name`. Its C++ name is wrapped_NAME, since the
/// C library's headers declare `name` with attributes that vary between releases.
#define STEPCAST_WRAP(result, name, parameters)                                              \
  extern "C" [[gnu::visibility("default")]] result wrapped_##name parameters __asm__(#name); \
  extern "C" result wrapped_##name parameters

/// Exports `other` as an alias of the wrapper `name`, which must be defined in the same file.
#define STEPCAST_ALSO(other, name)         \
  extern "C" [[gnu::visibility("default"), \
               gnu::alias(#name)]] decltype(wrapped_##name) wrapped_##other __asm__(#other)

/// Expands to a pointer to the original C library function that the wrapper `name` replaces.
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
