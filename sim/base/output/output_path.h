// Decides what writing to a path would do, before anything is written.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <string_view>

namespace stepcast {

struct OutputTarget {
  /// The regular file that the path's symbolic links lead to. It need not exist. It is empty for a
  /// stream, which is written in place: a device, a pipe or an open descriptor.
  std::string file = {};
  /// The descriptor of this process that the path stands for, as "-" and /dev/stdout stand for 1.
  std::optional<int> descriptor = {};
};

/// Returns where the bytes for `path` go. It checks no permissions.
OutputTarget output_target(const std::string& path);

inline bool is_stream(const std::string& path) { return output_target(path).file.empty(); }

/// Returns whether the output `path` is a file that a command could extend. A stream is not.
bool is_existing_file(const std::string& path);

/// Returns whether `path` exists and the user may not write it. A file without any write permission
/// is also protected from root.
bool is_write_protected(const std::string& path);

/// Returns output_target(). Throws OutputIsInput if the running command has read `path`, and
/// Error(kIo) if it is a folder, is write-protected or cannot be created.
OutputTarget writable_target(const std::string& path);

/// Checks an output whose name stepcast derives, such as a file inside an output folder. The user
/// has not agreed to replace such a file, so an existing one must be an earlier output: `is_own`
/// decides that from its first bytes, decompressed. Throws Error(kUsage) for any other file, and
/// the errors of check_can_write().
void check_derived_output(const std::string& path,
                          const std::function<bool(std::string_view start)>& is_own);
/// Recognizes an earlier output by the text `mark`.
void check_derived_output(const std::string& path, std::string_view mark);

/// Returns the name of a file beside the one that `output` leads to: "run.json" and ".gz" give
/// "run.gz". Other extensions stay, so that "lr0.1" and "lr0.3" do not share a file.
std::string derived_name(const std::string& output, const std::string& suffix);

/// Returns the `name` of a profile or a stack that is written to `output`.
std::string name_for_contents(const std::string& output);

/// Returns a name for the output of a suggested command, such as "best-2.json" if "best.json"
/// exists or the running command will write it.
std::string unused_file_name(const std::string& stem, const std::string& extension);

}  // namespace stepcast
