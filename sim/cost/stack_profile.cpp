// The "costs" of scenarios/stacks/*.json -> StackProfile.
#include "sim/cost/stack_profile.h"

#include <algorithm>
#include <array>
#include <utility>

#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

struct Factor {
  std::string_view key;
  double StackProfile::*field;
  NumberRange range;
};
constexpr NumberRange kShareOfProfile = {.min = 0.01, .max = 2};
constexpr NumberRange kOfFusedKernel = {.min = 1, .max = 20};
constexpr NumberRange kSms = {.min = 0, .max = 64};  // NCCL's most channels (MAXCHANNELS)
constexpr std::array<Factor, 16> kFactors = {{
    {"gemm_efficiency", &StackProfile::gemm_efficiency, kShareOfProfile},
    {"expert_efficiency", &StackProfile::expert_efficiency, kShareOfProfile},
    {"attention_efficiency", &StackProfile::attention_efficiency, kShareOfProfile},
    {"memory_efficiency", &StackProfile::memory_efficiency, kShareOfProfile},
    {"network_efficiency", &StackProfile::network_efficiency, kShareOfProfile},
    {"score_bytes", &StackProfile::score_bytes, {.min = 1, .max = 100}},
    {"score_backward_ratio", &StackProfile::score_backward_ratio, {.min = 0.1, .max = 10}},
    {"misaligned_head_factor", &StackProfile::misaligned_head_factor, {.min = 1, .max = 100}},
    {"logit_bytes", &StackProfile::logit_bytes, {.min = 1, .max = 100}},
    {"update_traffic", &StackProfile::update_traffic, kOfFusedKernel},
    {"rms_norm_traffic", &StackProfile::rms_norm_traffic, kOfFusedKernel},
    {"rotary_traffic", &StackProfile::rotary_traffic, kOfFusedKernel},
    {"fragmentation", &StackProfile::fragmentation, {.min = 1, .max = 4}},
    {"collective_sms", &StackProfile::collective_sms, kSms},
    {"p2p_sms", &StackProfile::p2p_sms, kSms},
    {"collective_memory_share", &StackProfile::collective_memory_share, {.min = 0, .max = 0.9}},
}};

constexpr std::array<std::pair<std::string_view, Seconds StackProfile::*>, 11> kTimes = {{
    {"issue_forward", &StackProfile::issue_forward},
    {"issue_backward", &StackProfile::issue_backward},
    {"issue_update", &StackProfile::issue_update},
    {"issue_expert", &StackProfile::issue_expert},
    {"issue_collective", &StackProfile::issue_collective},
    {"issue_p2p", &StackProfile::issue_p2p},
    {"per_microbatch", &StackProfile::per_microbatch},
    {"per_step", &StackProfile::per_step},
    {"ring_step_overhead", &StackProfile::ring_step_overhead},
    {"per_shard", &StackProfile::per_shard},
    {"launch_graph", &StackProfile::launch_graph},
}};
constexpr std::array kPrecisions = {Dtype::kFp32, Dtype::kTf32, Dtype::kFp16,
                                    Dtype::kBf16, Dtype::kFp8,  Dtype::kFp4};
constexpr Seconds kLongestTime{60};
constexpr Bytes kMostContextMemory{1'000'000'000'000};

/// A quantity from zero to `most`; the default is what `value` holds.
template <typename Q>
void read_bounded(Fields& fields, std::string_view key, Q most, Q& value) {
  value = fields.quantity<Q>(key, value, true);
  if (value > most) fields.reject(key, "= " + to_text(value) + " must be at most " + to_text(most));
}

std::vector<std::string> read_texts(Fields& fields, Problems& problems, std::string_view key) {
  std::vector<std::string> texts;
  const std::optional<JsonValue> list = fields.child(key);
  if (!list) return texts;
  for (const JsonValue& element : list->elements())
    if (const auto text = element.as_string()) texts.push_back(*text);
  if (!list->is_array() || texts.empty() || texts.size() != list->elements().size())
    problems.add(list->problem("must be a list of one text or more"));
  return texts;
}

std::vector<Dtype> read_precisions(Fields& fields, Problems& problems) {
  std::vector<Dtype> precisions;
  for (const std::string& text : read_texts(fields, problems, "fitted_precisions"))
    if (const auto dtype = std::ranges::find(kPrecisions, text, [](Dtype d) { return name_of(d); });
        dtype != kPrecisions.end())
      precisions.push_back(*dtype);
    else
      fields.reject("fitted_precisions",
                    ": \"" + text + "\" is no precision; known: fp32, tf32, fp16, bf16, fp8, fp4");
  return precisions;
}

std::vector<PlanShape> read_plans(const JsonValue& list, Problems& problems) {
  std::vector<PlanShape> plans;
  constexpr IntegerRange kDegree = {.min = 1, .max = 1'000'000};
  for (const JsonValue& element : list.elements()) {
    Fields fields(element, problems);
    plans.push_back(
        {.tp = fields.integer("tp", kDegree, 1), .pp = fields.integer("pp", kDegree, 1)});
    fields.finish();
  }
  if (plans.empty())
    problems.add(list.problem("must be a list of one plan or more, as {\"tp\": 8, \"pp\": 4}"));
  return plans;
}

void write_plans(JsonWriter& json, const StackProfile& profile) {
  if (profile.fitted_plans.empty()) return;
  json.key("fitted_plans");
  json.begin_array(JsonWriter::Layout::kOneLine);
  for (const PlanShape& plan : profile.fitted_plans) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("tp", plan.tp);
    json.member("pp", plan.pp);
    json.end_object();
  }
  json.end_array();
}

void write_domain(JsonWriter& json, const StackProfile& profile) {
  if (!profile.fitted_generations.empty()) {
    json.key("fitted_generations");
    json.begin_array(JsonWriter::Layout::kOneLine);
    for (const std::string& generation : profile.fitted_generations) json.value(generation);
    json.end_array();
  }
  if (profile.fitted_precisions.empty()) return;
  json.key("fitted_precisions");
  json.begin_array(JsonWriter::Layout::kOneLine);
  for (const Dtype dtype : profile.fitted_precisions) json.value(name_of(dtype));
  json.end_array();
}

}  // namespace

StackProfile read_stack_profile(JsonValue value, Problems& problems,
                                const StackProfile& otherwise) {
  Fields fields(std::move(value), problems);
  StackProfile profile = otherwise;
  profile.name = otherwise.name.empty() ? fields.text("name") : fields.text("name", otherwise.name);
  profile.grade = fields.grade("grade", profile.grade);
  fields.text("source", "");
  profile.fitted_figures = fields.text("fitted_figures", "");  // compared by who sees the file
  profile.kernel_library = fields.text("kernel_library", profile.kernel_library);
  if (fields.has("fitted_generations"))
    profile.fitted_generations = read_texts(fields, problems, "fitted_generations");
  if (fields.has("fitted_precisions"))
    profile.fitted_precisions = read_precisions(fields, problems);
  if (const auto plans = fields.child("fitted_plans"))
    profile.fitted_plans = read_plans(*plans, problems);
  profile.fitted_seq_len =
      fields.integer("fitted_seq_len", {.min = 0, .max = 1'000'000'000}, profile.fitted_seq_len);
  profile.fitted_experts = fields.boolean("fitted_experts", profile.fitted_experts);
  profile.attention_implementation =
      fields.text("attention_implementation", profile.attention_implementation);
  profile.captured = fields.boolean("captured", profile.captured);
  profile.partial_recompute = fields.boolean("partial_recompute", profile.partial_recompute);
  for (const auto& [key, field, range] : kFactors)
    profile.*field = fields.number(key, range, profile.*field);
  for (const auto& [key, field] : kTimes) read_bounded(fields, key, kLongestTime, profile.*field);
  read_bounded(fields, "context_memory", kMostContextMemory, profile.context_memory);
  profile.relative_sigma = fields.number("relative_sigma", {.max = 1}, profile.relative_sigma);
  profile.unseen_plan_sigma =
      fields.number("unseen_plan_sigma", {.max = 1}, profile.unseen_plan_sigma);
  fields.finish();
  return profile;
}

bool same_figures(const StackProfile& a, const StackProfile& b) {
  return std::ranges::all_of(kFactors,
                             [&](const Factor& row) { return a.*row.field == b.*row.field; }) &&
         std::ranges::all_of(kTimes,
                             [&](const auto& row) { return a.*row.second == b.*row.second; }) &&
         a.context_memory == b.context_memory && a.captured == b.captured &&
         a.attention_implementation == b.attention_implementation;
}

void write_stack_profile(JsonWriter& json, const StackProfile& profile, const std::string& source) {
  json.begin_object();
  json.member("name", profile.name);
  json.member("grade", name_of(profile.grade));
  json.member("source", source);
  if (!profile.kernel_library.empty()) json.member("kernel_library", profile.kernel_library);
  write_domain(json, profile);
  write_plans(json, profile);
  if (profile.fitted_seq_len > 0) json.member("fitted_seq_len", profile.fitted_seq_len);
  if (profile.fitted_experts) json.member("fitted_experts", true);
  if (!profile.fitted_figures.empty()) json.member("fitted_figures", profile.fitted_figures);
  if (!profile.attention_implementation.empty())
    json.member("attention_implementation", profile.attention_implementation);
  for (const auto& [key, field, range] : kFactors) json.member(key, profile.*field);
  for (const auto& [key, field] : kTimes)
    json.member(key, number_text((profile.*field).value() * 1e6) + " us");
  json.member("context_memory", std::to_string(profile.context_memory.value()) + " B");
  if (profile.captured) json.member("captured", true);
  if (profile.partial_recompute) json.member("partial_recompute", true);
  json.member("relative_sigma", profile.relative_sigma);
  if (profile.unseen_plan_sigma > 0) json.member("unseen_plan_sigma", profile.unseen_plan_sigma);
  json.end_object();
}

}  // namespace stepcast
