// The names of the environment variables and files through which stepcast (tools/cli/isolation) and
// the preloaded library communicate.
#pragma once

namespace stepcast::preload {

inline constexpr const char* kLibraryFile = "libstepcast_preload.so";

/// The environment variable that names the scratch folder. Writes to that folder are not
/// redirected.
inline constexpr const char* kScratchVariable = "STEPCAST_SCRATCH";
/// The variable that names the command's cache folder, whose writes are not redirected either.
inline constexpr const char* kCacheVariable = "STEPCAST_CACHE";
/// Environment variables that name the folders for redirected writes: kChangesVariable for ordinary
/// files, and kSharedMemoryVariable for /dev/shm. Redirection is enabled only if kChangesVariable
/// is set.
inline constexpr const char* kChangesVariable = "STEPCAST_CHANGES";
inline constexpr const char* kSharedMemoryVariable = "STEPCAST_SHM_CHANGES";
/// Environment variables that hold the path of the main script of the capture recorder, and the
/// recorder's settings. If kRecorderVariable is set, a Python process is restarted so that it runs
/// under the recorder.
inline constexpr const char* kRecorderVariable = "STEPCAST_RECORDER";
inline constexpr const char* kSettingsVariable = "STEPCAST_SETTINGS";
/// The variable that lists the user's groups which the user namespace does not map, as ",ID,ID,".
inline constexpr const char* kGroupsVariable = "STEPCAST_GROUPS";

/// The file in the scratch folder that lists the absolute paths which the command has read. Each
/// ends with a null character.
inline constexpr const char* kReadsFile = "reads";
/// The file in the scratch folder that lists the paths which the command failed to access, possibly
/// because of the overlay mounts. It has the same format as kReadsFile.
inline constexpr const char* kRefusalsFile = "refusals";
/// The file in the scratch folder that a process locks while it changes the redirected tree.
inline constexpr const char* kLockFile = "lock";
/// The socket in the scratch folder on which stepcast's broker listens (broker_messages.h).
inline constexpr const char* kBrokerFile = "broker";

/// Folder listings omit names with this prefix, which stepcast uses for its scratch folders.
inline constexpr const char* kHiddenPrefix = ".stepcast-";
inline constexpr const char* kSharedMemoryFolder = "/dev/shm";
/// The C library stores a named semaphore directly in /dev/shm, under this prefix. The names of the
/// command's semaphores continue with the name of the folder that kSharedMemoryVariable names.
inline constexpr const char* kSemaphorePrefix = "sem.";

}  // namespace stepcast::preload
