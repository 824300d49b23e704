#include "sim/apps/interop/importers/unknown_settings.h"

#include <algorithm>
#include <map>
#include <set>

#include "sim/scenario/setting_names.h"

namespace stepcast {
namespace {

std::string without_dashes(const std::string& name) {
  return name.substr(std::min(name.find_first_not_of('-'), name.size()));
}

std::string comparable_name(const std::string& name) {
  std::string bare = without_dashes(name);
  std::ranges::replace(bare, '_', '-');
  return bare;
}

/// Returns a single Problem that lists all of `settings`, which must come from one file. Separate
/// problems could be cut off, because an Error prints only its first few.
Problem unknown_settings_problem(const std::vector<UnknownSetting>& settings) {
  std::string listed, option;
  for (const UnknownSetting& setting : settings) {
    listed += (listed.empty() ? "" : ", ") + setting.name;
    if (setting.line > 0) listed += " (line " + std::to_string(setting.line) + ")";
    option += (option.empty() ? "" : ",") + without_dashes(setting.name);
  }
  const bool one = settings.size() == 1;
  return {.file = settings.front().file,
          .message = std::string(one ? "unknown setting" : "unknown settings") +
                     " that may change the run: " + listed + "; to import the run without " +
                     (one ? "it" : "them") + ", add --accept " + option,
          .unsupported = true,
          .related = {"--accept"}};
}

}  // namespace

void add_unknown_settings(FlagList& settings, const std::function<bool(const Flag&)>& is_harmless,
                          std::vector<UnknownSetting>& unknown) {
  for (const std::string& name : settings.never_asked())
    if (const Flag& flag = *settings.find(name); !is_harmless(flag))
      unknown.push_back({.name = flag.written_as.empty() ? name : flag.written_as,
                         .file = settings.file(),
                         .line = flag.line});
}

void require_accepted(std::span<const UnknownSetting> unknown,
                      std::span<const std::string> accepted) {
  std::set<std::string> names;
  for (const std::string& name : accepted) names.insert(comparable_name(name));
  if (names.contains("all")) return;
  std::map<std::string, std::vector<UnknownSetting>> by_file;
  for (const UnknownSetting& setting : unknown)
    if (!names.contains(comparable_name(setting.name))) by_file[setting.file].push_back(setting);
  if (by_file.empty()) return;
  std::vector<Problem> problems;
  problems.reserve(by_file.size());
  for (const auto& [file, settings] : by_file)
    problems.push_back(unknown_settings_problem(settings));
  throw Error(ErrorKind::kUnsupported, std::move(problems));
}

std::vector<UnknownSetting> take_settings_beside_step(std::vector<UnknownSetting>& unknown) {
  const auto rest =
      std::stable_partition(unknown.begin(), unknown.end(), [](const UnknownSetting& setting) {
        return effect_by_name(setting.name) == NamedEffect::kOnStep;
      });
  std::vector<UnknownSetting> beside(rest, unknown.end());
  unknown.erase(rest, unknown.end());
  return beside;
}

Error with_unknown_causes(const Error& error, std::span<const UnknownSetting> unknown) {
  std::vector<Problem> problems = error.problems();
  if (!unknown.empty())
    problems.push_back({.file = unknown.front().file,
                        .message = "the run may be valid only with " + listed_names(unknown) +
                                   ", which stepcast does not know and cannot apply"});
  return {error.kind(), std::move(problems)};
}

std::string listed_names(std::span<const UnknownSetting> unknown) {
  std::string names;
  for (const UnknownSetting& setting : unknown) names += (names.empty() ? "" : ", ") + setting.name;
  return names;
}

}  // namespace stepcast
