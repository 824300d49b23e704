#include "sim/scenario/changes/stated_run.h"

#include <algorithm>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/listed_schedule.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario_fields.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/spellings.h"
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

/// Returns the value of the field `path` in the scenario `root`, whether stated or implied. Returns
/// "null" if that is not known, as for a field inside a named file.
std::string stated_value(const std::string& path, const JsonValue& root) {
  const auto stated = [&](const std::string& field) {
    const auto value = member_at(root, field);
    return value ? Changes{field + "=" + json_or_text(*value)} : Changes();
  };
  if (const auto value = value_set(stated(path), path)) return *value;
  // An RL step has other defaults, and a plan without `recompute` leaves it to the software.
  if (!root.member("plan") || root.member("rl") || path == "plan.recompute") return "null";
  const auto count = [&](const std::string& field) {
    return static_cast<double>(number_set(stated(field), field, 1));
  };
  const double replica = count("plan.tp") * count("plan.pp") * count("plan.cp");
  if (path == "num_gpus") return number_text(replica * count("plan.dp"));
  if (path == "plan.dp") return number_text(std::max(count("num_gpus") / replica, 1.0));
  const std::string key = path.substr(path.find('.') + 1);
  if (path.starts_with("plan.")) return fixed_default(plan_fields(), key);
  return is_listed(path, "training.precision training.optimizer")
             ? fixed_default(training_fields(), key)
             : "null";
}

bool is_restated(const std::string& change, const JsonValue& root, const Library& library) {
  const std::string path = Override(change).path, value = value_set({change}, path).value_or("");
  // The same path may lead to another file, since the scenario's paths begin in its own folder.
  if (value == "null" || value.starts_with('{') || is_path(value) || is_schedule_file(value) ||
      is_listed(path, "capture.file training.lengths training.expert_load"))
    return false;
  const auto meant = [&](const std::string& text) {
    return path == "topology" && !text.starts_with('{')
               ? library_name(text, library, &Library::topology_file)
               : text;
  };
  return meant(value) == meant(stated_value(path, root));
}

}  // namespace

Changes without_restated_run(Changes changes, const JsonValue& root, const Library& library) {
  if (!root.member("measured") && !root.member("published") && !member_at(root, "rl.measured"))
    return changes;
  if (std::ranges::all_of(changes, [&](const std::string& change) {
        return is_beside_the_run(change) || is_restated(change, root, library);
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
