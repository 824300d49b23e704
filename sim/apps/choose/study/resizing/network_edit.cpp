#include "sim/apps/choose/study/resizing/network_edit.h"

#include <algorithm>
#include <utility>

#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/draft/draft.h"

namespace stepcast {
namespace {

std::string scenario_path(std::string_view path) { return "topology." + std::string(path); }

/// Returns whether one of `changes` overrides the topology's field `path`, or an object that
/// contains it.
bool has_override(const std::vector<std::string>& changes, std::string_view path) {
  const std::string field = scenario_path(path) + ".";
  return std::ranges::any_of(changes, [&](const std::string& change) {
    const Override one(change);
    return one.is_inside("topology") && field.starts_with(one.path + ".");
  });
}

}  // namespace

NetworkEdit::NetworkEdit(std::string topology, const Library& library,
                         std::vector<std::string> varied, std::vector<std::string> sets)
    : topology_(std::move(topology)),
      library_(library),
      varied_(std::move(varied)),
      sets_(std::move(sets)),
      base_(load_topology(topology_, library)),
      result_{.changes = varied_} {}

Topology NetworkEdit::current() {
  if (!current_) current_ = load_changed_topology(topology_, library_, result_.changes);
  return *current_;
}

bool NetworkEdit::is_varied(std::string_view path) const { return has_override(varied_, path); }

bool NetworkEdit::is_given(std::string_view path) const {
  return is_varied(path) || has_override(sets_, path);
}

bool NetworkEdit::set(std::string_view path, const std::string& value) {
  if (is_varied(path)) return false;
  const std::string start = scenario_path(path) + "=";
  std::erase_if(result_.changes,
                [&](const std::string& change) { return change.starts_with(start); });
  result_.changes.push_back(start + value);
  current_.reset();
  return true;
}

}  // namespace stepcast
