#include "sim/predict/load/other_releases.h"

#include <algorithm>
#include <cmath>

#include "sim/base/quantity_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/predict/stage_memory.h"
#include "sim/scenario/references.h"

namespace stepcast {
namespace {

/// A release also decides the verdict if it changes the chance of running out of memory by this
/// much. The threshold is a convention.
constexpr double kDecisiveChance = 0.25;

struct OtherRelease {
  std::string name;
  std::vector<std::string> changes;
};

std::vector<OtherRelease> read_other_releases(const JsonValue& list) {
  Problems problems;
  if (!list.is_array()) problems.add(list.problem(": must be a list"));
  std::vector<OtherRelease> releases;
  for (const JsonValue& element : list.elements()) {
    Fields fields(element, problems);
    OtherRelease& release = releases.emplace_back(OtherRelease{fields.text("release"), {}});
    if (const auto changes =
            fields.required_child("set", "a list such as [\"training.loss=plain\"]"))
      for (const JsonValue& change : changes->elements()) {
        if (!change.is_string()) problems.add(change.problem(": must be a text, FIELD=VALUE"));
        release.changes.push_back(change.as_string().value_or(""));
      }
    fields.finish();
  }
  problems.raise_if_any();
  return releases;
}

/// Returns the memory of the stage with the worst verdict, or nothing if the scenario is invalid.
/// The error is dropped: the caller reports those of the user's scenario, and another release need
/// not support the user's plan.
std::optional<StageMemory> decisive_stage(const std::string& name_or_path, const Library& library,
                                          std::span<const std::string> changes) {
  try {
    const Scenario scenario = load_changed_scenario(name_or_path, library, changes);
    const Job job = lower_for_memory(scenario, scenario.plan);
    return std::ranges::max(assess_memory(scenario, job), {}, [](const StageMemory& stage) {
      return std::pair(stage.fit, stage.share());
    });
  } catch (const Error&) {
    return std::nullopt;
  }
}

bool have_other_verdicts(const StageMemory& one, const StageMemory& other) {
  return (one.fit == Fit::kDoesNotFit) != (other.fit == Fit::kDoesNotFit) ||
         (one.fit != Fit::kDoesNotFit &&
          std::abs(one.out_of_memory_chance - other.out_of_memory_chance) >= kDecisiveChance);
}

}  // namespace

std::optional<Note> release_warning(const std::string& name_or_path, const Library& library,
                                    std::span<const std::string> changes) {
  const auto list = open_own_or_named(name_or_path, library, &Library::scenario_file)
                        .root()
                        .member("other_releases");
  if (!list) return std::nullopt;
  const std::vector<OtherRelease> releases = read_other_releases(*list);
  const auto assumed = decisive_stage(name_or_path, library, changes);
  if (!assumed) return std::nullopt;
  for (const OtherRelease& release : releases) {
    std::vector<std::string> all = release.changes;
    all.insert(all.end(), changes.begin(), changes.end());
    const auto other = decisive_stage(name_or_path, library, all);
    if (!other || !have_other_verdicts(*assumed, *other)) continue;
    const std::string verdict(name_of(other->fit));
    return warning_note("release_decides_fit",
                        "the verdict depends on versions that the import assumed: with " +
                            release.name + ", the run needs " + to_text(other->reserved) + " (" +
                            verdict + "); import it with --versions",
                        {{"release", release.name},
                         {"needed_bytes", std::to_string(other->reserved.value())},
                         {"fit", verdict}});
  }
  return std::nullopt;
}

}  // namespace stepcast
