// Replaces the descriptors that an isolated command inherits, as with `3>>job.log`. They were
// opened outside the isolation, so no mount, Landlock rule or redirection applies to them.
#pragma once

#include <sys/stat.h>

#include <filesystem>
#include <string>
#include <vector>

namespace stepcast::cli {

/// A descriptor above standard error that stays open across exec.
struct InheritedDescriptor {
  int number = 0;
  int flags = 0;  ///< the flags with which to open the file again
  off_t offset = 0;
  int lock = 0;  ///< LOCK_EX or LOCK_SH if it holds a lock through flock(), otherwise 0
  struct stat facts = {};
  std::string path = {};  ///< empty if no path leads to the file
};

/// Lists the calling process's inheritable descriptors. Must be called outside the isolation.
std::vector<InheritedDescriptor> inherited_descriptors();

/// Replaces `descriptors` in the calling process, which must have entered the isolation.
/// - A file or folder is opened again as the command sees it, at the same offset. If that is not
///   possible, a file is replaced with a nameless copy in the folder `scratch`.
/// - A pipe whose writers have finished is replaced with a copy, so that the next run of the
///   command can read it too.
/// - With `closes_peers`, a socket or a writable pipe is replaced with /dev/null.
/// - Other pipes, sockets and devices stay as they are.
///
/// Throws std::system_error, in which case the command must not start.
void isolate_descriptors(const std::vector<InheritedDescriptor>& descriptors,
                         const std::filesystem::path& scratch, bool closes_peers);

}  // namespace stepcast::cli
