#include "sim/base/input_guard.h"

#include <sys/stat.h>

#include <algorithm>
#include <filesystem>
#include <map>
#include <mutex>
#include <optional>
#include <set>
#include <utility>

#include "sim/base/output/output_path.h"

namespace stepcast {
namespace {

using FileIdentity = std::pair<dev_t, ino_t>;

/// Returns the device and inode of `path`, or nullopt if it is not a regular file. Devices and
/// pipes need no protection, since writing to them destroys no data.
std::optional<FileIdentity> identity_of(const std::string& path) {
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0 || !S_ISREG(facts.st_mode)) return std::nullopt;
  return FileIdentity(facts.st_dev, facts.st_ino);
}

}  // namespace

struct InputGuard::Files {
  std::map<FileIdentity, std::string> inputs;
  std::set<std::string> outputs;
  std::set<std::string> updated;

  bool is_updated(const FileIdentity& file) const {
    return std::ranges::any_of(updated,
                               [&](const std::string& path) { return identity_of(path) == file; });
  }
};

namespace {

std::mutex guard_mutex;
InputGuard::Files* guarded_files = nullptr;
thread_local int unnoted_reads = 0;

}  // namespace

OutputIsInput::OutputIsInput(const std::string& output, const std::string& input)
    : std::runtime_error(output + ": this output would overwrite " +
                         (input == output ? "an input" : input + ", an input") +
                         " of the same command; choose another name for the output") {}

InputGuard::InputGuard() : files_(std::make_unique<Files>()) {
  const std::scoped_lock lock(guard_mutex);
  outer_ = std::exchange(guarded_files, files_.get());
}

InputGuard::~InputGuard() {
  const std::scoped_lock lock(guard_mutex);
  guarded_files = outer_;
}

UnnotedReads::UnnotedReads() { ++unnoted_reads; }
UnnotedReads::~UnnotedReads() { --unnoted_reads; }

void note_input(const std::string& path) {
  const std::scoped_lock lock(guard_mutex);
  if (guarded_files == nullptr || unnoted_reads > 0) return;
  const std::optional<FileIdentity> file = identity_of(path);
  if (!file || guarded_files->is_updated(*file)) return;
  guarded_files->inputs.emplace(*file, path);
  for (const std::string& output : guarded_files->outputs)
    if (identity_of(output) == file) throw OutputIsInput(output, path);
}

std::set<std::string> noted_inputs() {
  const std::scoped_lock lock(guard_mutex);
  std::set<std::string> paths;
  if (guarded_files != nullptr)
    for (const auto& [file, path] : guarded_files->inputs) paths.insert(path);
  return paths;
}

void require_not_an_input(const std::string& path) {
  const std::scoped_lock lock(guard_mutex);
  if (guarded_files == nullptr) return;
  const std::optional<FileIdentity> file = identity_of(path);
  if (!file || guarded_files->is_updated(*file)) return;
  const auto input = guarded_files->inputs.find(*file);
  // Check that the input's path still has this inode, because the inode of a deleted input may have
  // been reused for a new file.
  if (input != guarded_files->inputs.end() && identity_of(input->second) == file)
    throw OutputIsInput(path, input->second);
}

void announce_output(const std::string& path) {
  require_not_an_input(path);
  const std::scoped_lock lock(guard_mutex);
  if (guarded_files != nullptr) guarded_files->outputs.insert(path);
}

std::set<std::string> announced_outputs() {
  const std::scoped_lock lock(guard_mutex);
  return guarded_files != nullptr ? guarded_files->outputs : std::set<std::string>();
}

void allow_update(const std::string& path) {
  const std::scoped_lock lock(guard_mutex);
  if (guarded_files != nullptr) guarded_files->updated.insert(path);
}

bool is_same_file(const std::string& a, const std::string& b) {
  namespace fs = std::filesystem;
  std::error_code failed;
  if (fs::exists(a, failed)) return identity_of(a) && identity_of(a) == identity_of(b);
  const auto resolved = [&](const std::string& path) {
    return fs::weakly_canonical(fs::absolute(output_target(path).file, failed), failed);
  };
  const fs::path first = resolved(a);
  return !first.empty() && first == resolved(b);
}

bool is_in_folder(const std::string& path, const std::string& folder) {
  namespace fs = std::filesystem;
  std::error_code failed;
  for (fs::path part : {fs::absolute(path, failed).lexically_normal(), fs::canonical(path, failed)})
    for (; part.has_relative_path(); part = part.parent_path())
      if (fs::equivalent(part, folder, failed)) return true;
  return false;
}

}  // namespace stepcast
