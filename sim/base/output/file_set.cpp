#include "sim/base/output/file_set.h"

#include <sys/resource.h>
#include <unistd.h>

#include <filesystem>

#include "sim/base/error.h"

namespace stepcast {
namespace {

/// Returns whether `count` files may stay open. Raises the process's limit if necessary.
bool can_keep_open(std::size_t count) {
  rlimit limit{};
  ::getrlimit(RLIMIT_NOFILE, &limit);
  if (2 * count < limit.rlim_cur) return true;
  limit.rlim_cur = limit.rlim_max;
  return ::setrlimit(RLIMIT_NOFILE, &limit) == 0 && 2 * count < limit.rlim_cur;
}

}  // namespace

void FileSet::add_folder(const std::string& folder) {
  std::filesystem::path path;
  for (const auto& name : std::filesystem::path(folder))
    if (std::error_code failed; std::filesystem::create_directory(path /= name, failed))
      new_folders_.push_back(path);
    else if (failed)
      throw Error(ErrorKind::kIo, path.string() + ": cannot create: " + failed.message());
}

void FileSet::add(const std::string& path, std::string_view bytes, unsigned mode) try {
  ReplacingFile& file = files_.emplace_back(path, mode);
  file.write(bytes);
  file.sync();
  // An open file needs no name, and so disappears even if the process is killed.
  if (!can_keep_open(files_.size())) file.close_under_name();
} catch (...) {
  discard();
  throw;
}

void FileSet::commit() try {
  for (ReplacingFile& file : files_) file.close_under_name();
  for (ReplacingFile& file : files_) file.replace(/*keeps_old=*/files_.size() > 1);
  for (; !removed_.empty(); removed_.pop_back())
    if (std::error_code failed; !std::filesystem::remove(removed_.back(), failed) && failed)
      throw Error(ErrorKind::kIo, removed_.back() + ": cannot remove: " + failed.message());
  for (ReplacingFile& file : files_) file.finish();
  discard();
} catch (...) {
  for (auto file = files_.rbegin(); file != files_.rend(); ++file) file->restore();
  discard();
  throw;
}

void FileSet::discard() {
  files_.clear();
  removed_.clear();
  for (; !new_folders_.empty(); new_folders_.pop_back()) ::rmdir(new_folders_.back().c_str());
}

}  // namespace stepcast
