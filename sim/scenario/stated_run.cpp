#include "sim/scenario/stated_run.h"

#include <algorithm>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/plan/fields/fields.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario_fields.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/stack.h"

namespace stepcast {
namespace {

/// Returns whether `change` does not affect how a step executes, as the run's length, its prices,
/// its measurements and the simulator's cost parameters do not.
bool is_beside_the_run(const std::string& change) {
  const Override one(change);
  const FieldRow<Scenario>* const row = find_field(scenario_fields(), one.section());
  return (row != nullptr && (row->spec.effects & kBesideTheRun) != 0) ||
         is_listed(one.path + ".",
                   "measured.* stack.costs.* stack.measured_runs.* rl.costs.* rl.measured.* "
                   "rl.observations.* rl.steps.");
}

/// Returns whether the stack `name` describes the same software as that of the scenario `root`.
bool is_same_software(const std::string& name, const JsonValue& root, const Library& library) {
  if (name.starts_with('{') || name == "null" || root.member("rl")) return false;
  const Framework now = load_stack(name, library).software.framework;
  // A fitted stack may name no framework.
  return now == read_open_scenario_files(root, library).scenario.software.framework ||
         (now == Framework::kAny && is_path(name));
}

/// Returns the default of the field `key`, or "null" if it has none that always holds.
template <typename Owner>
std::string fixed_default(FieldTable<Owner> table, const std::string& key) {
  const FieldRow<Owner>* const row = find_field(table, key);
  if (row == nullptr || row->spec.required || !row->spec.default_text.empty()) return "null";
  const FieldValue value = row->get(Owner{});
  return value == FieldValue() ? "null" : value_text(row->spec, value);
}

bool is_restated(const std::string& change, const JsonValue& root) {
  const Override one(change);
  const auto section = root.member(one.section());
  // A field of a named model, topology or stack is in another file.
  if (!section || (one.path != one.section() && !section->is_object()) || section->member("like"))
    return false;
  const std::string value = value_set({change}, one.path).value_or("");
  // The same path may lead to another file, since the scenario's paths begin in its own folder.
  if (value.find_first_of("./") != std::string::npos && !parse_json_or_text(value).is_number())
    return false;
  if (const auto stated = member_at(root, one.path))
    return value == value_set({one.path + "=" + json_or_text(*stated)}, one.path);
  // An RL step has other defaults, and a plan without `recompute` leaves it to the software.
  if (value == "null" || root.member("rl") || one.path == "plan.recompute") return false;
  const std::string key = one.path.substr(one.section().size() + 1);
  return one.section() == "plan" ? value == fixed_default(plan_fields(), key)
                                 : is_listed(one.path, "training.precision training.optimizer") &&
                                       value == fixed_default(training_fields(), key);
}

}  // namespace

Changes without_restated_run(Changes changes, const JsonValue& root) {
  if (std::ranges::all_of(changes, [&](const std::string& change) {
        return is_beside_the_run(change) || is_restated(change, root);
      }))
    std::erase_if(changes, [](const std::string& change) { return !is_beside_the_run(change); });
  return changes;
}

void drop_outdated(const std::string& path, const JsonValue& root, const Library& library,
                   Changes& changes) {
  const std::string section = path.substr(0, path.find('.'));
  if (!member_at(root, path) || value_set(changes, path) || value_set(changes, section)) return;
  const auto keeps_run = [&](const std::string& change) {
    const Override one(change);
    return is_beside_the_run(change) || one.is_within(path) ||
           (one.path == "stack" &&
            is_same_software(value_set(changes, "stack").value_or(""), root, library));
  };
  if (!std::ranges::all_of(changes, keeps_run))
    changes.push_back(path + (sets_within(changes, path) ? "={}" : "=null"));
}

}  // namespace stepcast
