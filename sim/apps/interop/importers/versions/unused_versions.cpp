#include "sim/apps/interop/importers/versions/unused_versions.h"

#include <algorithm>
#include <filesystem>

#include "sim/apps/interop/importers/fine_tuning/fine_tuning_run.h"
#include "sim/apps/interop/importers/versions/package_versions.h"
#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

PackageVersions versions_in_line(const std::string& line) {
  PackageVersions versions;
  add_versions_in(line, versions);
  return versions;
}

Note unused_version(const std::string& value, const std::string& reason) {
  return omission_note("unused_version", "--versions " + value + ": " + reason, {{"value", value}});
}

void add_notes_of_file(const std::string& file, std::vector<Note>& notes) {
  const PackageVersions stated = versions_in_file(file);
  const std::size_t before = notes.size();
  const std::vector<std::string> lines = split_at(read_text_file(file, kMaxRunFileBytes), "\r\n");
  // A lock file pins all that is installed. The other packages that it names are optional extras.
  const bool is_lock_file = std::ranges::count(lines, "[[package]]") > 0;
  for (const std::string& line : lines) {
    const std::string name = line.substr(0, line.find_first_of(" <>=!~@[;"));
    for (const auto& [package, version] : versions_in_line(name + "==0.0"))
      if (!is_lock_file && !stated.contains(package))
        notes.push_back(unused_version(
            file, "it has no exact version of " + name + "; add --versions " + name + "==VERSION"));
  }
  if (stated.empty() && notes.size() == before)
    notes.push_back(unused_version(
        file, "it has no exact version of Transformers, DeepSpeed or a fine-tuning framework"));
}

}  // namespace

std::vector<Note> unused_version_notes(std::span<const std::string> values) {
  std::vector<Note> notes;
  for (const std::string& value : values) {
    if (std::error_code failed; std::filesystem::exists(value, failed)) {
      add_notes_of_file(value, notes);
      continue;
    }
    for (const std::string& entry : split_at(value, ", "))
      if (versions_in_line(entry).empty())
        notes.push_back(unused_version(entry, "the releases of this package are not modeled"));
  }
  return notes;
}

}  // namespace stepcast
