// Denies writes with Landlock, which needs no privileges and no namespace.
#pragma once

#include <filesystem>
#include <vector>

namespace stepcast::cli {

/// The Landlock ABI version (Linux 5.19) that can allow moving files between folders, which earlier
/// versions always deny.
inline constexpr int kLandlockWithMoves = 2;

/// Returns the kernel's version of Landlock, or 0 if it has none.
int landlock_version();

/// Keeps this process and its children from writing, creating, removing or renaming any file
/// outside `folders`. Permissions and times can still be changed. Needs PR_SET_NO_NEW_PRIVS.
/// Throws std::system_error.
void allow_writes_only_in(const std::vector<std::filesystem::path>& folders);

}  // namespace stepcast::cli
