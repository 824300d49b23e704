// The mechanisms that keep an isolated command from changing the user's files, from the strongest
// to the weakest.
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
  kLibrary,   ///< the preloaded library redirects writes; writes that bypass it are not blocked
};

/// Returns the mechanism that $STEPCAST_ISOLATION names, or nullopt if the variable is unset or
/// empty. Throws Error(kUsage) for an unknown name.
std::optional<Mechanism> requested_mechanism();

/// Returns a sentence for the user on what `mechanism` protects.
std::string protection_text(Mechanism mechanism);

/// Applies the kernel-enforced restrictions of `mechanism` (mounts, Landlock) to the calling
/// process, which must be single-threaded. Throws std::system_error if the kernel does not allow
/// them, or MountInTheWay (namespaces.h). In both cases the process must exit. With
/// `hides_network`, a mechanism with namespaces also gives the process a loopback device that no
/// other can reach.
void enter(Mechanism mechanism, const Scratch& scratch, bool hides_network);

/// Creates the files that the preloaded library needs in `scratch`, and returns the environment
/// variables (NAME=VALUE) that load and configure the library. `other_preloads` is the command's
/// own LD_PRELOAD. Throws Error(kIo) or std::system_error.
std::vector<std::string> prepare_library(Mechanism mechanism, const Scratch& scratch,
                                         const std::string& other_preloads);

}  // namespace stepcast::cli
