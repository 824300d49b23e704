// Every field of every table, set to a value other than its default, survives writing and reading.
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "sim/base/quantity_text.h"
#include "sim/cost/stack_fields.h"
#include "sim/model/model_fields.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/teacher.h"

namespace stepcast {
namespace {

using Texts = std::vector<std::string>;

/// Returns values to try, as JSON. Only fields with a syntax of their own need an example.
Texts candidates(const FieldSpec& spec) {
  const std::map<std::string_view, std::string> examples = {
      {"recompute", R"("first 2")"},
      {"offload_modules", R"(["core_attn"])"},
      {"rank_order", R"("dp-pp-cp-tp")"},
      {"pipeline_layout", R"("Et|tL")"},
      {"towers", R"({"vision": 3, "text": 1})"},
      {"schedule_rows", R"(["0F0,0B0", "1F0,1B0"])"},
      {"packages", R"("torch==2.9, mamba-ssm==none")"},
      {"graph", "[[1], [2, 3]]"},
      {"expert_load", R"({"tokens": [1, 2.5]})"},
      {"lengths", "[3, 7]"},
      {"targets", R"(["o_proj", "up_proj"])"},
      {"modules", R"(["qkv_proj"])"},
      {"also_trained", R"(["head"])"},
      {"layers", R"([{"count": 2, "sliding_window": 8}, {"mlp": false}])"},
      {"blocks", R"({"b": {"steps": [{"modules": {"w": 8}, "inputs": 4}], "saved_bytes": 1.5}})"},
      {"vision", R"({"text_tokens": 4, "parts": {"pixels": {"kind": "patches"}}})"},
      {"fitted_generations", R"(["ampere", "hopper"])"},
      {"fitted_precisions", R"(["fp8"])"},
      {"fitted_plans", R"([{"tp": 2, "pp": 4}])"}};
  Texts values = {"true", "false",     "1",         "2",         "8",          "0.125",
                  "1.5",  R"("text")", R"("3 MB")", R"("3 ms")", R"("3 GB/s")"};
  if (examples.contains(spec.key)) values.insert(values.begin(), examples.at(spec.key));
  if (spec.choices)
    for (const std::string_view name : spec.choices())
      values.push_back('"' + std::string(name) + '"');
  return values;
}

/// Returns `object` as JSON text, with `value` at a path of keys.
std::string with_value(const std::optional<JsonValue>& object, std::span<const std::string> path,
                       const std::string& value) {
  if (path.empty()) return value;
  std::string text = "{\"" + path[0] + "\": " +
                     with_value(object ? object->member(path[0]) : object, path.subspan(1), value);
  for (const std::string& key : object ? object->keys() : Texts()) {
    JsonWriter json;
    copy_json(json, *object->member(key));
    if (key != path[0]) text += ", \"" + key + "\": " + json.text();
  }
  return text + "}";
}

/// `contexts` are valid objects; each field must be accepted in at least one of them.
template <typename Owner>
struct RoundTrip {
  FieldTable<Owner> table;
  std::function<Owner(const JsonValue&, Problems&)> read;
  Texts contexts;
  Texts not_stored = {};

  std::optional<Owner> parsed(const std::string& text) const {
    Problems problems;
    Owner owner = read(parse_json(text, "").root(), problems);
    return problems.empty() ? std::optional(owner) : std::nullopt;
  }

  /// Returns the number of values of the field that made the round trip.
  int trips(const FieldRow<Owner>& row, const Texts& path) const {
    int count = 0;
    for (const std::string& context : contexts)
      for (const std::string& value : candidates(row.spec)) {
        const auto changed = parsed(with_value(parse_json(context, "").root(), path, value));
        if (!changed || same_value(row, *changed, parsed(context).value())) continue;
        JsonWriter json;
        json.begin_object();
        write_fields(table, json, *changed);
        json.end_object();
        const auto again = parsed(json.text());
        EXPECT_EQ(again ? first_difference(table, *changed, *again) : "rejected", "")
            << json.text();
        ++count;
      }
    return count;
  }

  void check(FieldTable<Owner> rows, const Texts& outer = {}) const {
    for (const FieldRow<Owner>& row : rows) {
      Texts path = outer;
      path.emplace_back(row.spec.key);
      EXPECT_NE(row.spec.description, "") << path.back();
      check(row.members(), path);
      if (!row.members().empty()) continue;
      const std::string name = path.size() > 1 ? path.front() + "." + path.back() : path.back();
      EXPECT_EQ(trips(row, path) == 0, std::ranges::count(not_stored, name) > 0) << name;
    }
  }
};

TEST(RoundTrip, OfAPlan) {
  RoundTrip<Plan>{
      .table = plan_fields(),
      .read = read_plan,
      .contexts = {R"({"dp": 4, "cp": 4, "overlap_grad_reduce": true, "servers": {"count": 4},
                       "gradient_compression": {"method": "top_k"}})",
                   R"({"cp": 4, "cp_exchange": "two_level", "cp_heads": 2, "sites": 4,
                       "between_sites": {"method": "diloco"},
                       "gradient_compression": {"method": "power_sgd"}})",
                   R"({"capacity_factor": 2, "offload_activations": true})",
                   R"({"dispatcher": "by_node", "rank_capacity_factor": 4})",
                   R"({"schedule": "passes.csv"})",
                   R"({"sites": 4, "between_sites": {"pattern": "gossip"}})",
                   R"({"sites": 4, "between_sites": {"pattern": "all_reduce"}})"},
      .not_stored = {"between_sites.method"}}
      .check(plan_fields());
}

TEST(RoundTrip, OfATrainingStep) {
  RoundTrip<Training>{.table = training_fields(),
                      .read = read_training,
                      .contexts = {R"({"global_batch_size": 4, "seq_len": 4, "precision": "fp8",
                                       "lengths": {"mean": 3, "sd": 1},
                                       "fake_quantization": {"weights": "int4"}})",
                                   R"({"global_batch_size": 4, "seq_len": 4, "precision": "fp8",
                                       "low_precision_gather": true})",
                                   R"({"global_batch_size": 4, "seq_len": 4, "objective": "dpo",
                                       "adapters": {"rank": 4}, "images": {"count": 1}})"}}
      .check(training_fields());
}

TEST(RoundTrip, OfATeacher) {
  RoundTrip<Teacher>{.table = teacher_fields(),
                     .read = [](const JsonValue& value,
                                Problems& problems) { return read_teacher(value, {}, problems); },
                     .contexts = {"{}", R"({"on": "disk", "top_k": 4})"},
                     .not_stored = {"model"}}  // The reader of the scenario follows it.
      .check(teacher_fields());
}

TEST(RoundTrip, OfTraitsAndCosts) {
  RoundTrip<Traits>{
      .table = trait_fields(),
      .read = [](const JsonValue& value,
                 Problems& problems) { return read_traits(value, problems); },
      .contexts = {"{}"},
      .not_stored = {"eager_loss", "fp32_probabilities", "in_place_loss", "torch_delta_rule"}}
      .check(trait_fields());
  RoundTrip<StackProfile>{
      .table = cost_fields(),
      .read = [](const JsonValue& value,
                 Problems& problems) { return read_stack_profile(value, problems); },
      .contexts = {R"({"name": "mine"})"},
      .not_stored = {"source"}}
      .check(cost_fields());
}

TEST(RoundTrip, OfAModel) {
  const std::string sizes =
      R"({"name": "m", "num_layers": 4, "hidden_size": 64, "num_heads": 4, "vocab_size": 64, )";
  RoundTrip<Model>{
      .table = model_fields(),
      .read = [](const JsonValue& value,
                 Problems& problems) { return read_model(value, problems); },
      .contexts = {sizes +
                       R"("max_positions": 4, "causal": false, "pooler": true, "mlm_head": true})",
                   sizes + R"("position_embedding": "none", "linear_bias": false, "num_experts": 16,
                              "num_experts_per_tok": 2, "moe_router_num_groups": 4,
                              "moe_shared_expert_intermediate_size": 4})",
                   sizes +
                       R"("position_embedding": "rotary", "kv_lora_rank": 4, "qk_nope_head_dim": 4,
                              "qk_rope_head_dim": 4, "v_head_dim": 4, "q_lora_rank": 4,
                              "index_n_heads": 4, "linear_num_key_heads": 4, "mamba_num_heads": 16,
                              "layers": [{"mixer": "gated_deltanet"}, {"mixer": "mamba2"}, {}]})",
                   sizes + R"("position_embedding": "none", "tied_embeddings": false})",
                   sizes + R"("position_embedding": "none", "linear_num_key_heads": 4,
                              "layers": [{"mixer": "kda"}]})",
                   sizes + R"("position_embedding": "rotary", "num_kv_heads": 1, "q_lora_rank": 4,
                              "qk_rope_head_dim": 4, "o_groups": 2, "layers": [{"sliding_window": 4}]})"},
      .not_stored = {"source", "rope_theta", "rope_scaling", "partial_rotary_factor",
                     "norm_epsilon"}}
      .check(model_fields());
}

}  // namespace
}  // namespace stepcast
