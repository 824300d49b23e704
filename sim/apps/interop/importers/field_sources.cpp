#include "sim/apps/interop/importers/field_sources.h"

#include <algorithm>
#include <utility>

#include "sim/base/messages/problem_codes.h"
#include "sim/base/plain_text.h"

namespace stepcast {

FieldSource source_of_field(FlagList& settings, const FieldSettings& row) {
  const std::vector<std::string> names = split_at(row.settings, " ");
  for (const std::string& name : names)
    if (const Flag* const flag = settings.find(name))
      return {.field = std::string(row.field),
              .setting = flag->written_as.empty() ? name : flag->written_as,
              .line = flag->line};
  return {.field = std::string(row.field), .setting = names.front() + " (not set)"};
}

Error in_terms_of_settings(const Error& error, const std::string& scenario, const std::string& file,
                           const std::vector<FieldSource>& sources) {
  std::vector<Problem> problems = error.problems();
  for (Problem& problem : problems) {
    if (problem.file != scenario || problem.path == "topology") continue;
    problem.file = file;
    problem.line = problem.column = 0;
    // The original message suggests setting plan.stage_balance, which the user cannot do when
    // importing a config. Suggest a different fix.
    if (problem.code == problem_code::kUnevenStages) {
      problem.message = field_value(problem.fields, "rule") +
                        "; change the number of stages or layers, in the file or with --set";
      problem.related = {"--set"};
    }
    const auto source = std::ranges::find(sources, problem.path.substr(0, problem.path.find('[')),
                                          &FieldSource::field);
    if (source == sources.end()) continue;
    // Show the framework's setting and the scenario field that it maps to, as "setting: field",
    // because the message text still refers to the scenario field and its value.
    problem.path = source->setting + ": " + problem.path.substr(problem.path.rfind('.') + 1);
    problem.line = source->line;
  }
  return {error.kind(), std::move(problems)};
}

}  // namespace stepcast
