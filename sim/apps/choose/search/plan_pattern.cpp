#include "sim/apps/choose/search/plan_pattern.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/base/json_writer.h"
#include "sim/base/nearest_name.h"
#include "sim/base/plain_text.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {
namespace {

std::string_view trimmed(std::string_view text) {
  const std::size_t begin = text.find_first_not_of(' ');
  if (begin == std::string_view::npos) return {};
  return text.substr(begin, text.find_last_not_of(' ') - begin + 1);
}

[[noreturn]] void refuse(std::string_view part, const std::string& why) {
  throw Error(ErrorKind::kUsage,
              "plan \"" + std::string(part) + "\": " + why +
                  "; write it as in \"tp 4, pp 2, one_f_one_b, recompute full\"");
}

bool is_schedule(std::string_view name) {
  const auto table = schedule_table();
  return std::ranges::find(table, name, &Schedule::name) != table.end();
}

/// Returns the declaration of the plan field `name`. Throws Error(kUsage) if the field does not
/// exist or cannot be set in a partial plan.
const FieldRow<Plan>& pinnable_field(std::string_view name) {
  std::vector<std::string> names;
  for (const FieldRow<Plan>& row : plan_fields()) {
    if (!row.spec.pinnable) continue;
    if (row.spec.key == name) return row;
    names.emplace_back(row.spec.key);
  }
  throw Error(ErrorKind::kUsage, unknown_name("field of a plan", std::string(name), names));
}

/// Parses one plan setting, such as "tp 4", "sequence_parallel" or "gpipe", into `plan`. Returns
/// the name of the field that it sets.
std::string_view set(Plan& plan, std::string_view part) {
  const std::size_t gap = part.find_first_of(" =:");
  std::string_view name = part.substr(0, gap);
  std::string value(gap == std::string_view::npos ? "" : trimmed(part.substr(gap + 1)));
  if (value.empty() && is_schedule(name)) value = std::exchange(name, "schedule");
  if (name == "schedule" && !is_schedule(value))
    refuse(part, "`stepcast list schedules` lists the schedules");
  if (const auto choice = read_recompute(value);
      name == "recompute" && (!choice || choice->recompute == Recompute::kToFit))
    refuse(part,
           "recompute is none, selective, full, modules such as mlp+layernorm, or \"first 2\"");
  try {
    const FieldRow<Plan>& row = pinnable_field(name);
    if (value.empty() && row.spec.type == FieldType::kBoolean) value = "true";
    JsonWriter json;
    json.begin_object();
    json.key(name);
    copy_json(json, parse_json_or_text(value));
    json.end_object();
    Problems problems;
    Fields fields(parse_json(json.text(), "").root(), problems);
    read_field(row, fields, problems, plan);
    problems.raise_if_any();
  } catch (const Error& error) {
    const Problem& problem = error.problems().front();
    refuse(part, Problem{.path = problem.path, .message = problem.message}.text());
  }
  return name;
}

}  // namespace

bool same_plan(const Plan& a, const Plan& b) {
  return std::ranges::all_of(plan_fields(), [&](const FieldRow<Plan>& row) {
    return !row.spec.pinnable || row.get(a) == row.get(b);
  });
}

void PlanPattern::pin(std::string_view name) {
  const FieldRow<Plan>* const row = &pinnable_field(name);
  if (std::ranges::find(fields, row) == fields.end()) fields.push_back(row);
}

void PlanPattern::add(const PlanPattern& other) {
  values = other.applied_to(values);
  for (const FieldRow<Plan>* const row : other.fields) pin(row->spec.key);
}

Plan PlanPattern::applied_to(Plan plan) const {
  for (const FieldRow<Plan>* const row : fields) row->set(plan, row->get(values));
  return plan;
}

Plan plan_on_gpus(const PlanPattern& pattern, Plan plan, std::int64_t num_gpus) {
  plan = pattern.applied_to(std::move(plan));
  plan.dp = std::max<std::int64_t>(num_gpus / plan.tp / plan.cp / plan.pp, 1);
  return pattern.applied_to(std::move(plan));
}

PlanPattern read_plan_pattern(std::string_view text) {
  PlanPattern pattern;
  while (!text.empty()) {
    const std::string_view part = trimmed(take_until(',', text));
    if (!part.empty()) pattern.pin(set(pattern.values, part));
  }
  if (pattern.fields.empty()) refuse("", "it names no field");
  return pattern;
}

}  // namespace stepcast
