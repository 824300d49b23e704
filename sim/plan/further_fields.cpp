#include "sim/plan/further_fields.h"

#include <string_view>

#include "sim/base/json_writer.h"
#include "sim/base/quantity_text.h"
#include "sim/plan/expert_fields.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

template <typename Value>
void member_unless(const Value& usual, JsonWriter& json, std::string_view key, const Value& value) {
  if (value != usual) json.member(key, value);
}

void write_replicas(JsonWriter& json, const ReplicaPlan& plan) {
  const ReplicaPlan usual;
  member_unless(name_of(usual.grad_reduction), json, "grad_reduction",
                name_of(plan.grad_reduction));
  member_unless(usual.bucket_elements, json, "bucket_elements", plan.bucket_elements);
  member_unless(name_of(usual.grad_buckets), json, "grad_buckets", name_of(plan.grad_buckets));
  member_unless(usual.overlap_param_gather, json, "overlap_param_gather",
                plan.overlap_param_gather);
  member_unless(usual.reshard_after_forward, json, "reshard_after_forward",
                plan.reshard_after_forward);
  member_unless(usual.reshard_root, json, "reshard_root", plan.reshard_root);
  member_unless(usual.prefetch, json, "prefetch", plan.prefetch);
  member_unless(usual.limit_all_gathers, json, "limit_all_gathers", plan.limit_all_gathers);
  member_unless(usual.secondary_group, json, "secondary_group", plan.secondary_group);
  member_unless(usual.quantized_weights, json, "quantized_weights", plan.quantized_weights);
  member_unless(name_of(usual.offload), json, "offload", name_of(plan.offload));
  member_unless(usual.offload_activations, json, "offload_activations", plan.offload_activations);
}

void write_experts(JsonWriter& json, const ExpertPlan& plan) {
  const ExpertPlan usual;
  member_unless(name_of(usual.dispatcher), json, "dispatcher", name_of(plan.dispatcher));
  member_unless(usual.capacity_factor, json, "capacity_factor", plan.capacity_factor);
  member_unless(usual.overlap, json, "ep_overlap", plan.overlap);
  member_unless(usual.shared_overlap, json, "shared_expert_overlap", plan.shared_overlap);
}

void write_stages(JsonWriter& json, const StagePlan& stages) {
  if (!stages.towers.empty()) {
    json.key("towers");
    json.begin_object(JsonWriter::Layout::kOneLine);
    for (const Tower& tower : stages.towers) json.member(tower.part, tower.stages);
    json.end_object();
  }
  if (!stages.layout.empty()) json.member("pipeline_layout", stages.layout);
  if (stages.first_stage_layers) json.member("first_stage_layers", *stages.first_stage_layers);
  if (stages.last_stage_layers) json.member("last_stage_layers", *stages.last_stage_layers);
  member_unless(false, json, "embedding_as_layer", stages.embedding_as_layer);
  member_unless(false, json, "loss_as_layer", stages.loss_as_layer);
  member_unless<std::int64_t>(0, json, "microbatch_group_size", stages.microbatch_group_size);
  member_unless(false, json, "post_validation", stages.post_validation);
}

void write_compression(JsonWriter& json, const GradientCompression& compression) {
  json.key("gradient_compression");
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("method", compression.method);
  if (compression.method == "power_sgd") json.member("rank", compression.rank);
  if (compression.method == "top_k") json.member("density", compression.density);
  member_unless(true, json, "error_feedback", compression.error_feedback);
  member_unless<std::int64_t>(0, json, "from_step", compression.from_step);
  json.end_object();
}

}  // namespace

void write_further_fields(JsonWriter& json, const Plan& plan) {
  STEPCAST_CHECK(plan.sites == 1, "no caller has several sites");
  const Plan usual;
  member_unless(usual.rank_order, json, "rank_order", plan.rank_order);
  if (plan.overlap_grad_reduce && plan.bucket_size != usual.bucket_size)
    json.member("bucket_size",
                number_text(static_cast<double>(plan.bucket_size.value()), 17) + " B");
  if (plan.stage_balance) json.member("stage_balance", name_of(*plan.stage_balance));
  write_replicas(json, plan.replicas);
  write_experts(json, plan.experts);
  if (plan.stages) write_stages(json, *plan.stages);
  if (plan.gradient_compression.is_used()) write_compression(json, plan.gradient_compression);
}

void write_precision(JsonWriter& json, const Training& training) {
  const NumberFormats usual, &formats = training.formats;
  const std::string_view name = precision_name(training.precision, formats.recipe);
  json.member("precision", name);
  if (name == "fp8")
    member_unless(format_of(usual.recipe).name, json, "fp8_recipe", format_of(formats.recipe).name);
  if (size_of(training.precision) > 1) return;
  member_unless(usual.low_precision_gather, json, "low_precision_gather",
                formats.low_precision_gather);
  member_unless(usual.full_precision_layers, json, "full_precision_layers",
                formats.full_precision_layers);
}

}  // namespace stepcast
