// The ways to keep a command from changing files, from the strongest to the weakest.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "tools/cli/isolation/scratch.h"

namespace stepcast::cli {

enum class Mechanism {
  kOverlay,   ///< read-only mounts deny writes, and overlays redirect them
  kReadOnly,  ///< read-only mounts deny writes, and the preloaded library redirects them
  kLandlock,  ///< Landlock denies writes, and the library redirects them
  kLibrary,   ///< the library redirects writes, and nothing denies those that bypass it
};

/// Returns the mechanism that $STEPCAST_ISOLATION names, if any. Throws Error(kUsage).
std::optional<Mechanism> requested_mechanism();

/// Returns a sentence for the user on what `mechanism` protects.
std::string protection_text(Mechanism mechanism);

/// Applies the kernel's part of `mechanism` to this process, which must have one thread. Throws
/// std::system_error if the kernel does not allow it, and the process must then be given up.
void enter(Mechanism mechanism, const Scratch& scratch, bool closes_network);

/// Creates what the preloaded library needs in `scratch`, and returns its NAME=VALUE variables.
/// `other_preloads` is the command's own LD_PRELOAD. Throws Error(kIo) and std::system_error.
std::vector<std::string> prepare_library(Mechanism mechanism, const Scratch& scratch,
                                         const std::string& other_preloads);

}  // namespace stepcast::cli
