#include "sim/base/output/output_path.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <filesystem>
#include <system_error>

#include "sim/base/error.h"
#include "sim/base/file_io.h"
#include "sim/base/input/input_file.h"
#include "sim/base/input_guard.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// Returns standard output or standard error if it is redirected to `file`. Replacing that file
/// would lose its earlier contents and everything that is printed.
std::optional<int> standard_stream_into(const struct stat& file) {
  for (const int number : {STDOUT_FILENO, STDERR_FILENO})
    if (struct stat stream{}; ::fstat(number, &stream) == 0 && stream.st_dev == file.st_dev &&
                              stream.st_ino == file.st_ino)
      return number;
  return std::nullopt;
}

bool is_taken_name(const std::string& path) {
  std::error_code failed;
  return std::filesystem::exists(std::filesystem::symlink_status(path, failed));
}

}  // namespace

OutputTarget output_target(const std::string& path) {
  namespace fs = std::filesystem;
  if (path == "-") return {.descriptor = STDOUT_FILENO};
  constexpr int kMaxLinks = 40;  // Linux follows as many.
  std::error_code failed;
  fs::path file = path;
  for (int links = 0; links < kMaxLinks && fs::is_symlink(file, failed); ++links) {
    const fs::path folder = fs::canonical(file.parent_path() / ".", failed);
    if (folder == fs::canonical("/proc/self/fd", failed))
      return {.descriptor = number_of<int>(file.filename().string())};
    if (is_listed(folder.string(), "/proc/*/fd")) return {};
    file = folder / fs::read_symlink(file, failed);
  }
  struct stat facts {};
  if (::stat(path.c_str(), &facts) != 0 || S_ISDIR(facts.st_mode)) return {.file = file};
  if (!S_ISREG(facts.st_mode)) return {};
  if (const auto stream = standard_stream_into(facts)) return {.descriptor = stream};
  return {.file = file};
}

bool is_existing_file(const std::string& path) { return is_taken_name(output_target(path).file); }

bool is_write_protected(const std::string& path) {
  struct stat facts {};
  return ::stat(path.c_str(), &facts) == 0 &&
         ((facts.st_mode & 0222) == 0 || ::access(path.c_str(), W_OK) != 0);
}

OutputTarget writable_target(const std::string& path) {
  const auto rejection = [&](const std::string& message) {
    return Error(ErrorKind::kIo, {Problem{.file = path, .message = message}});
  };
  if (path != "-") require_not_an_input(path);
  OutputTarget target = output_target(path);
  if (target.descriptor) {
    if ((::fcntl(*target.descriptor, F_GETFL) & O_ACCMODE) == O_RDONLY)
      throw rejection("cannot write: this stream is not open for writing");
    return target;
  }
  std::error_code failed;
  const std::filesystem::file_status status = std::filesystem::status(path, failed);
  if (!std::filesystem::status_known(status)) throw rejection("cannot create: " + failed.message());
  if (std::filesystem::is_directory(status)) throw rejection("cannot write: this is a folder");
  if (is_write_protected(path))
    throw rejection(
        "cannot write: the file is write-protected; choose another name, or make it writable");
  // The "." makes the check fail if the parent is a file.
  const std::filesystem::path folder = std::filesystem::path(target.file).parent_path() / ".";
  if (!target.file.empty() && ::access(folder.c_str(), W_OK | X_OK) != 0)
    throw rejection("cannot create: " + std::generic_category().message(errno));
  return target;
}

void check_derived_output(const std::string& path,
                          const std::function<bool(std::string_view start)>& is_own) {
  if (!is_taken_name(path)) return;
  check_can_write(path);
  try {
    const InputGuard not_an_input;
    if (is_own(InputFile(path).contents().peek(kPieceOfStream))) return;
  } catch (const Error&) {  // An unreadable file is not known to be an earlier output.
  }
  throw Error(ErrorKind::kUsage,
              path +
                  ": would be replaced, but is not as an earlier run of this command left it; move "
                  "it, or choose another name for the output");
}

void check_derived_output(const std::string& path, std::string_view mark) {
  check_derived_output(
      path, [&](std::string_view start) { return start.find(mark) != std::string_view::npos; });
}

std::string derived_name(const std::string& output, const std::string& suffix) {
  const std::string file = output_target(output).file;
  return file.substr(0, file.ends_with(".json") ? file.rfind('.') : file.size()) + suffix;
}

std::string name_for_contents(const std::string& output) {
  return is_stream(output) ? "unnamed" : std::filesystem::path(output).stem().string();
}

std::string unused_file_name(const std::string& stem, const std::string& extension) {
  std::string name = stem + extension;
  const auto has_name = [&](const std::string& output) { return is_same_file(name, output); };
  for (int number = 2; is_taken_name(name) || std::ranges::any_of(announced_outputs(), has_name);
       ++number)
    name = stem + "-" + std::to_string(number) + extension;
  return name;
}

}  // namespace stepcast
