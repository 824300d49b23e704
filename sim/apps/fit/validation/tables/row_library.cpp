#include "sim/apps/fit/validation/tables/row_library.h"

#include <algorithm>
#include <charconv>
#include <cstdlib>
#include <filesystem>

#include "sim/base/text_encoding.h"
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

/// Splits "megatron-core-2025" into "megatron-core" and 2025. The year is 0 if the name has none.
std::pair<std::string, std::int64_t> name_and_year(const std::string& framework) {
  const std::size_t dash = framework.rfind('-');
  if (dash == std::string::npos || framework.size() - dash != 5) return {framework, 0};
  std::int64_t year = 0;
  const char* const end = framework.data() + framework.size();
  const auto [read, error] = std::from_chars(framework.data() + dash + 1, end, year);
  if (error != std::errc{} || read != end || year < 2000) return {framework, 0};
  return {framework.substr(0, dash), year};
}

/// Returns the letters and digits of a name in lower case: "nemotron3nano" for "Nemotron 3 Nano".
std::string letters_and_digits(const std::string& name) {
  std::string text = lower_case(name);
  std::erase_if(text, [](char c) { return (c < 'a' || c > 'z') && (c < '0' || c > '9'); });
  return text;
}

/// Returns whether a name ends in a size such as "1.3B", which must not match "13b".
bool has_fractional_size(const std::string& name) {
  return name.size() > 3 && name[name.size() - 3] == '.' && lower_case(name).ends_with('b');
}

/// Returns a model's name without the parameter counts at its end: "nemotron-3-nano" for
/// "nemotron-3-nano-30b-a3b".
std::string without_sizes(std::string name) {
  for (std::size_t dash = name.rfind('-'); dash != std::string::npos; dash = name.rfind('-')) {
    const std::string word = name.substr(dash + (name[dash + 1] == 'a' ? 2 : 1));
    if (word.size() < 2 || !word.ends_with('b') ||
        word.find_first_not_of("0123456789.") != word.size() - 1)
      break;
    name.erase(dash);
  }
  return name;
}

/// Returns the entry `name` of the cache `parts`. The first request for a name loads the entry from
/// `file`. If `file` is empty then, the result is null.
template <typename Part, typename Load>
const Part* found(std::map<std::string, std::optional<Part>>& parts, const std::string& name,
                  const std::string& file, const Library& library, Load load) {
  const auto [at, is_new] = parts.try_emplace(name);
  if (is_new && !file.empty()) at->second = load(file, library);
  return at->second ? &*at->second : nullptr;
}

}  // namespace

std::string folder_of(const CsvTable& table) {
  return std::filesystem::path(table.file).parent_path().string();
}

std::string anchored(const std::string& stack, const Library& library) {
  return is_path(stack) ? std::filesystem::absolute(stack).string()
                        : library_name(stack, library, &Library::stack_file);
}

std::string RowLibrary::file_of(const std::string& name_or_path, const std::string& shipped) const {
  const std::string file =
      is_path(name_or_path) ? (std::filesystem::path(folder_) / name_or_path).string() : shipped;
  std::error_code failed;
  return !name_or_path.empty() && std::filesystem::is_regular_file(file, failed) ? file : "";
}

std::string RowLibrary::reference(const std::string& name_or_path) const {
  if (!is_path(name_or_path)) return name_or_path;
  return std::filesystem::absolute(std::filesystem::path(folder_) / name_or_path)
      .lexically_normal()
      .string();
}

const Cluster* RowLibrary::cluster(const std::string& name) {
  return found(clusters_, name, file_of(name, library_.topology_file(name)), library_,
               load_cluster);
}

const Stack* RowLibrary::stack(const std::string& framework, const std::string& generation) {
  return found(stacks_, framework + " on " + generation,
               file_of(framework, library_.stack_file(framework)), library_,
               [&](const std::string& file, const Library& library) {
                 return load_stack(file, library, generation);
               });
}

std::string RowLibrary::stack_name(const StepRow& row) const {
  const std::string release = row.release, prefix = row.framework + "-";
  std::string latest = row.framework;
  if (release.empty()) return latest;
  for (const auto& [name, file] : shipped_files(library_, &Library::stack_file))
    if (name.starts_with(prefix) && is_release(name.substr(prefix.size())) &&
        name <= prefix + release)
      latest = std::max(latest, name);
  return latest;
}

std::string RowLibrary::nearest_year(const std::string& framework, std::int64_t& years) {
  const auto [software, year] = name_and_year(framework);
  std::string nearest;
  for (const auto& [name, file] : shipped_files(library_, &Library::stack_file)) {
    const auto [its_software, its_year] = name_and_year(name);
    if (year == 0 || its_software != software) continue;
    const std::int64_t from = its_year > 0 ? its_year : stack(name, "")->software.year;
    if (!nearest.empty() && std::abs(from - year) >= years) continue;
    nearest = name;
    years = std::abs(from - year);
  }
  return nearest;
}

const Model* RowLibrary::model(const std::string& name) {
  return found(models_, name, file_of(name, library_.model_file(name)), library_, load_model);
}

std::string RowLibrary::model_name(const std::string& label) const {
  if (is_path(label) || !file_of(label, library_.model_file(label)).empty()) return label;
  const std::string wanted = letters_and_digits(label);
  std::vector<std::string> sized;
  for (const auto& [name, file] : shipped_files(library_, &Library::model_file)) {
    if (has_fractional_size(label) && !has_fractional_size(name)) continue;
    // Likewise, "17B" must not match "1.7b", although "06B" can only mean "0.6b".
    if (has_fractional_size(name) && name[name.size() - 4] != '0' &&
        lower_case(label).ends_with(letters_and_digits(name.substr(name.size() - 4))))
      continue;
    if (letters_and_digits(name) == wanted) return name;
    if (letters_and_digits(without_sizes(name)) == wanted) sized.push_back(name);
  }
  return sized.size() == 1 ? sized.front() : label;
}

const Model* RowLibrary::mixture_like(const StepRow& row) {
  if (row.num_experts.value_or(0) < 1) return nullptr;
  for (const auto& [name, file] : shipped_files(library_, &Library::model_file)) {
    const Model* const shipped = model(name);
    if (shipped && shipped->experts.count == *row.num_experts &&
        shipped->hidden_size == row.hidden_size && shipped->num_heads == row.num_heads)
      return shipped;
  }
  return nullptr;
}

}  // namespace stepcast
