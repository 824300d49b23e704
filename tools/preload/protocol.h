// The names on which stepcast (tools/cli/isolation) and the preloaded library agree.
#pragma once

namespace stepcast::preload {

inline constexpr const char* kLibraryFile = "libstepcast_preload.so";

/// The environment variable that names the scratch folder. Writes to that folder are not
/// redirected.
inline constexpr const char* kScratchVariable = "STEPCAST_SCRATCH";
/// The variable that names the command's cache folder, whose writes are not redirected either.
inline constexpr const char* kCacheVariable = "STEPCAST_CACHE";
/// The variables with the folders that take the changes to the file tree and to /dev/shm. The
/// library redirects only if the first is set.
inline constexpr const char* kChangesVariable = "STEPCAST_CHANGES";
inline constexpr const char* kSharedMemoryVariable = "STEPCAST_SHM_CHANGES";
/// The variables with the recorder's main file and its settings. Python is restarted with the
/// recorder only if the first is set.
inline constexpr const char* kRecorderVariable = "STEPCAST_RECORDER";
inline constexpr const char* kSettingsVariable = "STEPCAST_SETTINGS";

/// The file in the scratch folder that lists the absolute paths which the command has read. Each
/// ends with a null character.
inline constexpr const char* kReadsFile = "reads";
/// The file in the scratch folder that lists, in the same form, the paths which an overlay could
/// not change.
inline constexpr const char* kRefusalsFile = "refusals";
/// The file in the scratch folder that a process locks while it changes the redirected tree.
inline constexpr const char* kLockFile = "lock";

/// Folder listings omit names with this prefix, which stepcast uses for its scratch folders.
inline constexpr const char* kHiddenPrefix = ".stepcast-";
inline constexpr const char* kSharedMemoryFolder = "/dev/shm";

}  // namespace stepcast::preload
