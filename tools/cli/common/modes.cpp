#include "tools/cli/common/modes.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <vector>

#include "sim/base/plain_text.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

void check_flags(const Mode& mode, const Options& options) {
  // Without a scenario file, --samples, --epochs and --tokens affect the scenario's default values
  // in every mode, so do not warn that they are ignored.
  const bool has_file = std::ranges::any_of(
      options.all(), [](const Option& option) { return option.given && option.has_place(); });
  const std::string_view always_read = has_file ? "" : "--samples --epochs --tokens";
  std::vector<std::string> unused, rejected;
  for (const Option& option : options.all()) {
    if (!option.given || option.has_place()) continue;
    const std::string name = option.long_name();
    const auto has_it = [&](std::string_view list) {
      return is_listed(option.sets_scenario ? kScenarioFlags : name, list);
    };
    if (is_listed(name, mode.unused_job_flags) && !is_listed(name, always_read))
      unused.push_back(name);
    else if (std::ranges::none_of(mode.reads, has_it))
      (is_listed(name, "--today --verbose") ? unused : rejected).push_back(name);
  }
  if (!rejected.empty())
    throw Error(mode.rejection,
                fmt::format("{} {} for {}; {}", fmt::join(rejected, ", "),
                            mode.rejection == ErrorKind::kUsage ? "cannot be used"
                            : rejected.size() == 1              ? "is not supported"
                                                                : "are not supported",
                            mode.name, mode.advice.empty() ? "remove it" : mode.advice));
  for (const std::string& name : unused)
    print_note(warning_note("ignored_option",
                            fmt::format("{} has no effect on {}", name, mode.name),
                            {{"option", name}}));
}

void warn_of_flags(std::string_view flags, std::string_view name, const Options& options) {
  check_flags({.name = name, .reads = {"*"}, .unused_job_flags = flags}, options);
}

}  // namespace stepcast::cli
