// The fields of a scenario, as its readers ask for them (sim/base/field_watch.h), and values to try
// for each. Integers, numbers, booleans and choices get their values from the reader's own ranges
// and lists. Only a field whose text or structure the reader interprets by itself has examples
// here.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/field_watch.h"
#include "sim/base/json_writer.h"
#include "sim/base/quantity_text.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/sites.h"

namespace stepcast::mix_test {

using Texts = std::vector<std::string>;

inline std::string json_string(std::string_view text) {
  std::string quoted;
  append_json_string(quoted, text);
  return quoted;
}

/// Returns `value` as JSON text, in which the member `key` of the object at `path` is
/// `replacement`. An empty replacement removes the member.
inline std::string json_text(const JsonValue& value, const std::string& path = "?",
                             const std::string& key = "", const std::string& replacement = "") {
  if (const auto text = value.as_string()) return json_string(*text);
  if (!value.is_object() && !value.is_array()) return value.excerpt();
  std::string inner;
  const auto append = [&](const std::string& item) {
    if (!inner.empty()) inner += ",";
    inner += item;
  };
  for (const JsonValue& element : value.elements())
    append(json_text(element, path, key, replacement));
  if (value.is_array()) return "[" + inner + "]";
  const bool is_edited = value.path() == path;
  for (const std::string& name : value.keys())
    if (!is_edited || name != key)
      append(json_string(name) + ":" + json_text(*value.member(name), path, key, replacement));
  if (is_edited && !replacement.empty()) append(json_string(key) + ":" + replacement);
  return "{" + inner + "}";
}

/// Returns values, as JSON text, of the fields whose readers interpret them by themselves. A field
/// with an empty list keeps the value that the initial model gives it.
inline std::map<std::string, Texts> examples() {
  Texts schedules, recomputes;
  for (const Schedule& schedule : schedule_table()) schedules.push_back(json_string(schedule.name));
  for (const char* form :
       {"none", "selective", "full", "by_operator", "core_attn", "mlp", "layernorm",
        "mlp+layernorm", "core_attn+mlp+layernorm", "first 1", "every 2", "uniform 2", "uniform 3",
        "to_fit", "moe+mla_up_proj", "moe_act+mlp_act+shared_experts"})
    recomputes.push_back(json_string(form));
  Texts site_methods = {"{}"};
  for (const auto& method : site_method_table())
    site_methods.push_back(R"({"method":)" + json_string(method.name) + "}");
  const Texts sounds = {"[16,32]", "[8,50]"}, images = {"[3,16,16]", "[1,32,32]"};
  return {
      {"model.rope_scaling", {R"({"rope_type":"linear","factor":2})"}},
      {"plan.schedule", schedules},
      // The rows fit only one pipeline and batch, so found_mixes_test.cpp has them.
      {"plan.schedule_rows", {}},
      {"plan.recompute", recomputes},
      {"plan.offload_modules", {R"(["core_attn"])", R"(["mlp_norm","expert_fc1","moe_act"])"}},
      {"plan.offload_limit", {R"("1 KiB")", R"("1 GiB")"}},
      {"plan.rank_order", {R"("tp-cp-pp-dp")", R"("dp-pp-cp-tp")"}},
      {"plan.pipeline_layout",
       {R"("Et|t*3L")", R"("E|||t*4L")", R"("E|t*8L")", R"("Et*3|t*3|tt|L")", R"("Ett||ttt|tL")"}},
      {"plan.towers", {R"({"encoder":1,"decoder":1})", R"({"vision":1,"text":1})"}},
      {"traits.packages",
       {R"("torch==2.11")",
        R"("flash-linear-attention==none, causal-conv1d==none, mamba-ssm==none")"}},
      {"plan.bucket_size", {R"("1 KiB")", R"("1 MiB")"}},
      {"plan.servers.nic_bandwidth", {R"("10 Gb/s")"}},
      // Most of its fields are accepted with some methods only.
      {"plan.between_sites", site_methods},
      {"plan.between_sites.graph", {"[1,-1]", "[[1],[2,3]]"}},
      {"training.expert_load.tokens", {"[9,0,1,1,2,2,3,3]"}},
      {"training.lengths", {R"({"mean":12,"sd":9})", R"({"mean":40,"sd":30})", "[3,7,20,32,50]"}},
      {"training.images", {R"({"count":1})", R"({"count":2,"pixels":320})"}},
      {"training.adapters", {R"({"rank":4,"targets":"all_linear"})", R"({"rank":2})"}},
      {"training.adapters.targets",
       {R"("all_linear")", R"(["linear_qkv","linear_fc1","linear_fc2"])", R"(["o_proj"])",
        R"(["experts.up_proj","router"])", R"(["k_proj","down_proj","lm_head"])"}},
      {"training.adapters.also_trained",
       {R"(["embedding"])", R"(["head"])", R"(["embedding","head"])"}},
      {"traits.gemm_workspace", {R"("0 B")", R"("32 MiB")"}},
      {"teacher.model", {}},
      {"model.name", {}},
      {"model.source", {}},
      {"model.modules", {R"(["qkv_proj","gate_up_proj"])", R"(["gate_up_proj"])"}},
      {"model.layers", {"[{}]", "[{},{}]", R"([{"count":3},{"sliding_window":8}])"}},
      {"model.vision",
       {R"({"text_tokens":4,"parts":{"pixels":{"kind":"patches","image":[3,8,8],"patch":4,)"
        R"("hidden_size":64}}})"}},
      // tests/tools/generic_blocks_test.py draws jobs whose blocks have steps.
      {"model.blocks.rest.steps", {"[]"}},
      {"model.parts.transformer.blocks.rest.steps", {"[]"}},
      {"model.blocks", {}},
      {"model.layers[].blocks", {}},
      {"model.parts.transformer.blocks", {}},
      {"model.parts.transformer.layers[].blocks", {}},
      {"model.parts", {}},
      {"model.tasks", {}},
      {"model.tasks[].name", {}},
      {"model.tasks[].loss", {}},
      {"model.parts.*.kind", {}},
      {"model.parts.*.from", {}},
      {"model.parts.*.images", {}},
      {"model.parts.*.modules", {}},
      {"model.parts.transformer.layers", {"[{}]", R"([{},{"sliding_window":8}])"}},
      {"model.parts.audio.sound", sounds},
      {"model.parts.audio.layers", {}},
      {"model.parts.conformer.sound", sounds},
      {"model.parts.convolutions.image", images},
      {"model.parts.convolutions.layers", {}},
      {"model.parts.convolutions.layers[].kind", {}},
      {"model.parts.dense.widths", {"[32]", "[16,64]"}},
      {"model.parts.embedding.clusters", {}},
      {"model.parts.patches.image", images},
      {"model.parts.sound_convolutions.sound", sounds},
      {"model.parts.sound_convolutions.blocks", {}},
      {"model.parts.u_net.image", images},
      {"model.parts.u_net.widths", {"[4,8]", "[4,8,16]"}},
  };
}

/// A field, such as "plan.tp" or "model.parts.dense.flatten".
struct Field {
  std::string key;
  Texts values;  ///< The values to draw from, as JSON text. An object is "{}".
  /// The values of which each must occur in a predicted scenario, with the number of those in which
  /// it did. kAnyValue stands for all values of a field with too many.
  std::map<std::string, int> predicted;
  /// Integers up to this one do not count for kAnyValue, since they turn the feature off.
  std::optional<std::int64_t> neutral = {};
  bool is_typed = false;    ///< A reader has told its type.
  bool has_values = false;  ///< `values` has been determined, but may be empty.

  static constexpr const char* kAnyValue = "any value";

  /// Returns the key in `predicted` that `value` counts for; it may not exist.
  std::string goal_of(const JsonValue& value) const {
    if (!predicted.contains(kAnyValue)) return json_text(value);
    return neutral && value.is_number() && value.as_integer() <= neutral ? "" : kAnyValue;
  }
};

/// The fields of one kind of object.
struct ObjectFields {
  std::string name;
  std::vector<Field*> in_order;  ///< as the reader first asked for them
  std::size_t next = 0;          ///< Readers mostly repeat that order, so a search begins here.
};

/// All fields that readers have asked for so far.
class FieldCatalog {
 public:
  const std::map<std::string, Field>& fields() const { return fields_; }

  /// Returns the fields of the objects that object_name() calls `name`. If that is itself a field,
  /// an empty object becomes its value.
  ObjectFields& object(const std::string& name) {
    if (const auto at = fields_.find(name); at != fields_.end() && !at->second.has_values) {
      at->second.values = {"{}"};
      at->second.has_values = true;
    }
    return objects_.try_emplace(name, ObjectFields{.name = name, .in_order = {}}).first->second;
  }

  /// Notes a request for a member of `object`, and returns its field.
  Field& note(ObjectFields& object, const FieldRequest& request) {
    Field* field = nullptr;
    const std::size_t count = object.in_order.size();
    for (std::size_t i = 0; i < count && !field; ++i)
      if (Field* const known = object.in_order[object.next++ % count]; known->key == request.key)
        field = known;
    if (!field) field = object.in_order.emplace_back(&add(object.name, std::string(request.key)));
    if (!field->is_typed && request.type != FieldRequest::Type::kUntyped)
      take_type(*field, request);
    return *field;
  }

  /// Returns a line for each field or value that no predicted scenario has had.
  std::string never_predicted() const {
    std::string lines;
    for (const auto& [name, field] : fields_) {
      if (!field.has_values) lines += name + " has no values\n";
      for (const auto& [value, count] : field.predicted)
        if (count == 0) lines += name + " = " + value + "\n";
    }
    return lines;
  }

  /// Returns the path of `object` in `section`, with kinds in the place of the names of parts and
  /// of the indices of lists: "model.parts.convolutions.layers[bottleneck]".
  static std::string object_name(const JsonValue& section, const JsonValue& object) {
    const auto kind_of = [](const JsonValue& value) {
      const auto kind = value.member("kind");
      return kind ? kind->as_string().value_or("") : "";
    };
    std::string name = object.path();
    const std::string parts = "model.parts.";
    if (name.starts_with(parts)) {
      const std::string part =
          name.substr(parts.size(), name.find('.', parts.size()) - parts.size());
      name.replace(parts.size(), part.size(), kind_of(*section.member("parts")->member(part)));
    }
    if (name.ends_with("]")) name = name.substr(0, name.rfind('[') + 1) + kind_of(object) + "]";
    return name;
  }

 private:
  Field& add(const std::string& object, const std::string& key) {
    std::string name = object + "." + key;
    // All kinds of parts, and all kinds of layers in a list, have these keys.
    const bool is_part = object.starts_with("model.parts.") && !object.ends_with("]");
    if (is_part && (key == "kind" || key == "from" || key == "frozen" || key == "repeat" ||
                    key == "images" || key == "modules"))
      name = "model.parts.*." + key;
    else if (key == "kind")
      name = object.substr(0, object.rfind('[')) + "[].kind";
    const auto [at, is_new] = fields_.try_emplace(name);
    Field& field = at->second;
    if (!is_new) return field;
    field.key = key;
    // Only a plain stack of layers can have compressed attention, and no schedule file is drawn.
    if (name != "model.parts.transformer.layers[].compress_ratio" && name != "plan.schedule_rows")
      field.predicted[Field::kAnyValue] = 0;
    if (const auto listed = examples_.find(name); listed != examples_.end()) {
      field.values = listed->second;
      field.has_values = true;
    }
    return field;
  }

  static void take_type(Field& field, const FieldRequest& request) {
    using enum FieldRequest::Type;
    Texts own;
    if (request.type == kBoolean) own = {"true", "false"};
    for (const std::string_view choice : request.choices) own.push_back(json_string(choice));
    if (!own.empty()) field.predicted.clear();
    for (const std::string& value : own) field.predicted[value];
    if (request.type == kInteger) {
      // Small powers of two divide most sizes, and the others find what depends on that.
      for (const std::int64_t value : {0, 1, 2, 2, 2, 2, 3, 4, 4, 4, 6, 8, 8, 16, 32, 96})
        if (value >= request.integers.min && value <= request.integers.max)
          own.push_back(std::to_string(value));
      field.neutral = std::min<std::int64_t>(request.integers.min, 1);
    }
    if (request.type == kNumber)
      for (const double value : {0.0, 0.01, 0.25, 0.5, 1.0, 1.5, 4.0})
        if (value <= request.numbers.max &&
            (request.numbers.exclude_min ? value > request.numbers.min
                                         : value >= request.numbers.min))
          own.push_back(number_text(value));
    field.is_typed = true;
    const bool is_fixed = field.has_values && field.values.empty();
    if (!is_fixed) field.values.insert(field.values.end(), own.begin(), own.end());
    field.has_values |= !own.empty();
  }

  const std::map<std::string, Texts> examples_ = examples();
  std::map<std::string, Field> fields_;
  std::map<std::string, ObjectFields> objects_;
};

}  // namespace stepcast::mix_test
