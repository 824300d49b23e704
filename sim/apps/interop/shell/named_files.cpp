#include "sim/apps/interop/shell/named_files.h"

#include <filesystem>

#include "sim/apps/interop/shell/interpreter.h"
#include "sim/base/error.h"
#include "sim/base/file_io.h"

namespace stepcast {

std::string find_named_path(const std::string& path, const std::string& named_in) {
  namespace fs = std::filesystem;
  std::error_code failed;
  if (path.empty() || fs::exists(path, failed)) return path;
  for (fs::path folder = fs::absolute(named_in, failed); folder.has_relative_path();) {
    folder = folder.parent_path();
    if (fs::exists(folder / path, failed)) return (folder / path).lexically_normal().string();
  }
  return "";
}

std::string NamedFiles::locate(const std::string& name, const std::string& named_in) const {
  const std::string path = (std::filesystem::path(folder) / name).lexically_normal();
  std::error_code failed;
  return follows_cd && !name.empty() && std::filesystem::exists(path, failed)
             ? path
             : find_named_path(name, named_in);
}

bool NamedFiles::is_stale(const std::string& name, const std::string& named_in) const {
  const std::string path = locate(name, named_in);
  std::error_code failed;
  return !path.empty() && (changed(name) || changed(std::filesystem::absolute(path, failed)));
}

std::optional<NamedFile> NamedFiles::changed(const std::string& name) const {
  const std::string path =
      (std::filesystem::path(name.starts_with('$') ? "" : folder) / name).lexically_normal();
  if (const auto file = written.find(path); file != written.end()) return file->second;
  for (const auto& [pattern, file] : written)
    if (pattern.find('*') != std::string::npos && shell::matches_pattern(path, pattern))
      return file;
  for (const auto& [other, file] : written)
    if (other.find('$') != std::string::npos && shell::base_name(other) == shell::base_name(path))
      return NamedFile{.path = path,
                       .why_unknown = "the script changes " + other + ", which may be that file"};
  return std::nullopt;
}

std::optional<NamedFile> NamedFiles::find(const std::string& name,
                                          const std::string& named_in) const {
  namespace fs = std::filesystem;
  constexpr std::size_t kMaxNamedBytes = std::size_t{4} << 20;
  std::error_code failed;
  for (std::size_t begin = 0; begin < name.size();
       begin = std::min(name.find('/', begin), name.size()) + 1) {
    const std::string rest = name.substr(begin);
    std::optional<NamedFile> file = changed(rest);
    if (!file) {
      const std::string nearest =
          ((follows_cd ? fs::path(folder) : fs::path(named_in).parent_path()) / rest)
              .lexically_normal();
      const bool has_nearest = fs::is_regular_file(nearest, failed);
      const std::string path =
          follows_cd && has_nearest ? nearest : find_named_path(rest, named_in);
      if (!fs::is_regular_file(path, failed)) continue;
      file = changed(fs::absolute(path, failed));
      if (!file) file = NamedFile{.path = path, .text = read_text_file(path, kMaxNamedBytes)};
      file->is_substitute = (follows_cd || has_nearest) && !fs::equivalent(path, nearest, failed);
    }
    file->is_substitute |= begin > 0;
    return file;
  }
  return std::nullopt;
}

std::optional<NamedFile> NamedFiles::read(const std::string& name, const std::string& named_in,
                                          std::vector<Note>& assumed,
                                          const std::string& remedy) const {
  std::optional<NamedFile> file = find(name, named_in);
  const std::string option = remedy.substr(0, remedy.find(' '));
  if (file && !file->why_unknown.empty())
    throw Error(ErrorKind::kUsage,
                {{.file = named_in,
                  .message = "the contents of " + name + " are unknown: " + file->why_unknown +
                             "; give the file as the run reads it with " + remedy,
                  .related = {option}}});
  if (file && file->is_substitute)
    assumed.push_back(
        assumption_note("configuration_file",
                        name + " is the file " + file->path + "; " + remedy + " gives another",
                        {{"name", name}, {"file", file->path}}, option));
  return file;
}

}  // namespace stepcast
