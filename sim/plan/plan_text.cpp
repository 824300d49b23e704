#include "sim/plan/expert_fields.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

std::string text_of(const StagePlan& stages) {
  std::string text;
  const auto number = [&](const char* name, std::int64_t value) {
    text += std::string(", ") + name + " " + std::to_string(value);
  };
  if (stages.microbatch_group_size > 0)
    number("microbatch_group_size", stages.microbatch_group_size);
  if (!stages.layout.empty()) text += ", pipeline_layout " + stages.layout;
  for (const Tower& tower : stages.towers) number(("tower " + tower.part).c_str(), tower.stages);
  if (stages.first_stage_layers) number("first_stage_layers", *stages.first_stage_layers);
  if (stages.last_stage_layers) number("last_stage_layers", *stages.last_stage_layers);
  if (stages.embedding_as_layer) text += ", embedding_as_layer";
  if (stages.loss_as_layer) text += ", loss_as_layer";
  if (stages.post_validation) text += ", post_validation";
  return text;
}

}  // namespace

std::string to_text(const Plan& plan) {
  std::string text = "tp " + std::to_string(plan.tp) + ", pp " + std::to_string(plan.pp) + ", dp " +
                     std::to_string(plan.dp);
  if (plan.sites > 1)
    text += " in " + std::to_string(plan.sites) + " sites (" + to_text(plan.between_sites) + ")";
  if (plan.cp > 1) text += ", cp " + std::to_string(plan.cp);
  if (plan.cp > 1 && plan.cp_exchange != ContextExchange::kAllGather)
    text += ", cp_exchange " + std::string(name_of(plan.cp_exchange));
  if (plan.cp > 1 && plan.cp_exchange == ContextExchange::kTwoLevel)
    text += ", cp_heads " + std::to_string(plan.cp_heads);
  text += to_text(plan.experts);
  if (plan.virtual_stages > 1) text += ", virtual_stages " + std::to_string(plan.virtual_stages);
  text += ", micro_batch_size " + std::to_string(plan.micro_batch_size);
  if (plan.pp > 1) text += ", " + plan.schedule;
  if (plan.stages) text += text_of(*plan.stages);
  if (plan.sequence_parallel) text += ", sequence_parallel";
  if (plan.zero_stage > 0) text += ", zero_stage " + std::to_string(plan.zero_stage);
  if (plan.overlap_grad_reduce) text += ", overlap_grad_reduce";
  text += to_text(plan.replicas);
  if (plan.gradient_compression.is_used())
    text += ", gradients " + plan.gradient_compression.method;
  if (plan.servers.count > 0) text += ", " + std::to_string(plan.servers.count) + " servers";
  if (plan.servers.on_workers) text += ", workers serve";
  if (plan.tp_overlap) text += ", tp_overlap " + std::string(name_of(*plan.tp_overlap));
  return text + ", recompute " + recompute_text(plan.recompute, plan.recompute_detail);
}

}  // namespace stepcast
