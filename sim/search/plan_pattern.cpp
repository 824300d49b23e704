#include "sim/search/plan_pattern.h"

#include <algorithm>
#include <charconv>

#include "sim/base/error.h"
#include "sim/base/json_writer.h"
#include "sim/base/nearest_name.h"
#include "sim/lowering/pipeline/schedules.h"
#include "sim/plan/further_fields.h"

namespace stepcast {
namespace {

template <auto member>
constexpr PlanField field(std::string_view name) {
  return {.name = name,
          .copy = [](const Plan& from, Plan& to) { to.*member = from.*member; },
          .equal = [](const Plan& a, const Plan& b) { return a.*member == b.*member; },
          .write = [](JsonWriter& json, const Plan& plan) { json.value(plan.*member); }};
}

constexpr PlanField kFields[] = {
    field<&Plan::tp>("tp"),
    field<&Plan::pp>("pp"),
    field<&Plan::dp>("dp"),
    field<&Plan::cp>("cp"),
    {.name = "cp_exchange",
     .copy = [](const Plan& from, Plan& to) { to.cp_exchange = from.cp_exchange; },
     .equal = [](const Plan& a, const Plan& b) { return a.cp_exchange == b.cp_exchange; },
     .write = [](JsonWriter& json, const Plan& plan) { json.value(name_of(plan.cp_exchange)); }},
    field<&Plan::cp_heads>("cp_heads"),
    {.name = "ep",
     .copy = [](const Plan& from, Plan& to) { to.experts.ranks = from.experts.ranks; },
     .equal = [](const Plan& a, const Plan& b) { return a.experts.ranks == b.experts.ranks; },
     .write = [](JsonWriter& json, const Plan& plan) { json.value(plan.experts.ranks); }},
    {.name = "etp",
     .copy = [](const Plan& from,
                Plan& to) { to.experts.tensor_ranks = from.experts.tensor_ranks; },
     .equal = [](const Plan& a,
                 const Plan& b) { return a.experts.tensor_ranks == b.experts.tensor_ranks; },
     .write = [](JsonWriter& json, const Plan& plan) { json.value(plan.experts.tensor_ranks); }},
    field<&Plan::virtual_stages>("virtual_stages"),
    field<&Plan::schedule>("schedule"),
    field<&Plan::micro_batch_size>("micro_batch_size"),
    field<&Plan::sequence_parallel>("sequence_parallel"),
    field<&Plan::zero_stage>("zero_stage"),
    field<&Plan::overlap_grad_reduce>("overlap_grad_reduce"),
    {.name = "shard_group",
     .copy = [](const Plan& from,
                Plan& to) { to.replicas.shard_group = from.replicas.shard_group; },
     .equal = [](const Plan& a,
                 const Plan& b) { return a.replicas.shard_group == b.replicas.shard_group; },
     .write = [](JsonWriter& json, const Plan& plan) { json.value(plan.replicas.shard_group); }},
    {.name = "recompute",
     .copy =
         [](const Plan& from, Plan& to) {
           to.recompute = from.recompute;
           to.recompute_detail = from.recompute_detail;
           to.says_recompute = true;
         },
     .equal =
         [](const Plan& a, const Plan& b) {
           return recompute_text(a.recompute, a.recompute_detail) ==
                  recompute_text(b.recompute, b.recompute_detail);
         },
     .write =
         [](JsonWriter& json, const Plan& plan) {
           json.value(recompute_text(plan.recompute, plan.recompute_detail));
         }},
    {.name = "tp_overlap",
     .copy = [](const Plan& from, Plan& to) { to.tp_overlap = from.tp_overlap; },
     .equal = [](const Plan& a, const Plan& b) { return a.tp_overlap == b.tp_overlap; },
     .write =
         [](JsonWriter& json, const Plan& plan) {
           json.value(name_of(plan.tp_overlap.value_or(TensorOverlap::kNone)));
         }},
};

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

std::int64_t* number_of(Plan& plan, std::string_view name) {
  if (name == "tp") return &plan.tp;
  if (name == "pp") return &plan.pp;
  if (name == "dp") return &plan.dp;
  if (name == "cp") return &plan.cp;
  if (name == "cp_heads") return &plan.cp_heads;
  if (name == "ep") return &plan.experts.ranks;
  if (name == "etp") return &plan.experts.tensor_ranks;
  if (name == "virtual_stages") return &plan.virtual_stages;
  if (name == "micro_batch_size") return &plan.micro_batch_size;
  if (name == "zero_stage") return &plan.zero_stage;
  if (name == "shard_group") return &plan.replicas.shard_group;
  return nullptr;
}

bool* flag_of(Plan& plan, std::string_view name) {
  if (name == "sequence_parallel") return &plan.sequence_parallel;
  if (name == "overlap_grad_reduce") return &plan.overlap_grad_reduce;
  return nullptr;
}

bool is_schedule(std::string_view name) {
  const auto table = schedule_table();
  return std::ranges::find(table, name, &Schedule::name) != table.end();
}

void set_recompute(Plan& plan, std::string_view part, std::string_view value) {
  plan.says_recompute = true;
  const auto choice = read_recompute(value);
  if (!choice || choice->recompute == Recompute::kToFit)
    refuse(part,
           "recompute is none, selective, full, modules such as mlp+layernorm, or \"first 2\"");
  plan.recompute = choice->recompute;
  plan.recompute_detail = choice->detail;
}

/// One of the names of an enum with `count` values.
template <typename Enum>
Enum read_name(std::string_view part, std::string_view value, int count) {
  std::string all;
  for (int i = 0; i < count; ++i) {
    const auto one = static_cast<Enum>(i);
    if (name_of(one) == value) return one;
    all += (i == 0 ? "" : i + 1 == count ? " or " : ", ") + std::string(name_of(one));
  }
  refuse(part, "it is one of " + all);
}

/// Reads a value of a field and returns the field's name.
std::string_view set(Plan& plan, std::string_view part) {
  const std::size_t gap = part.find_first_of(" =:");
  const std::string_view name = part.substr(0, gap);
  const std::string_view value =
      gap == std::string_view::npos ? std::string_view{} : trimmed(part.substr(gap + 1));
  if (value.empty() && is_schedule(name)) {
    plan.schedule = name;
    return "schedule";
  }
  if (std::int64_t* const number = number_of(plan, name)) {
    const auto [end, error] = std::from_chars(value.data(), value.data() + value.size(), *number);
    if (error != std::errc() || end != value.data() + value.size() ||
        *number < (name == "zero_stage" ? 0 : 1))
      refuse(part, std::string(name) + " needs a positive whole number");
  } else if (bool* const flag = flag_of(plan, name)) {
    if (!value.empty() && value != "true" && value != "false")
      refuse(part, std::string(name) + " is true or false");
    *flag = value != "false";
  } else if (name == "cp_exchange") {
    plan.cp_exchange = read_name<ContextExchange>(part, value, 4);
  } else if (name == "tp_overlap") {
    plan.tp_overlap = read_name<TensorOverlap>(part, value, 4);
  } else if (name == "recompute") {
    set_recompute(plan, part, value);
  } else if (name == "schedule") {
    if (!is_schedule(value)) refuse(part, "`stepcast list schedules` shows what there is");
    plan.schedule = value;
  } else {
    std::vector<std::string> names;
    for (const PlanField& row : kFields) names.emplace_back(row.name);
    refuse(part, unknown_name("field of a plan", std::string(name), names));
  }
  return name;
}

}  // namespace

std::span<const PlanField> plan_fields() { return kFields; }

bool same_plan(const Plan& a, const Plan& b) {
  return std::ranges::all_of(kFields, [&](const PlanField& field) { return field.equal(a, b); });
}

void PlanPattern::pin(std::string_view name) {
  const auto* const row = std::ranges::find(kFields, name, &PlanField::name);
  if (row == std::end(kFields)) {
    std::vector<std::string> names;
    for (const PlanField& field : kFields) names.emplace_back(field.name);
    throw Error(ErrorKind::kUsage, unknown_name("field of a plan", std::string(name), names));
  }
  if (std::ranges::find(fields, row) == fields.end()) fields.push_back(row);
}

PlanPattern read_plan_pattern(std::string_view text) {
  PlanPattern pattern;
  while (!text.empty()) {
    const std::size_t comma = text.find(',');
    const std::string_view part = trimmed(text.substr(0, comma));
    text = comma == std::string_view::npos ? std::string_view{} : text.substr(comma + 1);
    if (!part.empty()) pattern.pin(set(pattern.values, part));
  }
  if (pattern.fields.empty()) refuse("", "it names no field");
  return pattern;
}

void write_plan(JsonWriter& json, const Plan& plan) {
  const Plan defaults;
  json.begin_object(JsonWriter::Layout::kOneLine);
  for (const PlanField& field : kFields) {
    const bool always =
        field.name == "tp" || field.name == "pp" || field.name == "dp" || field.name == "recompute";
    if (!always && field.equal(plan, defaults)) continue;
    json.key(field.name);
    field.write(json, plan);
  }
  write_further_fields(json, plan);
  json.end_object();
}

}  // namespace stepcast
