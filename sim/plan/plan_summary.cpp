#include "sim/plan/plan_summary.h"

#include "sim/base/plain_text.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

void append_setting(std::string& text, bool applies, std::string_view setting) {
  if (applies) text += (text.empty() ? "" : ", ") + std::string(setting);
}

}  // namespace

std::string plan_settings_text(const Plan& plan, bool under_deepspeed) {
  const char* const sharding[] = {"DDP", "ZeRO-1", "ZeRO-2", under_deepspeed ? "ZeRO-3" : "FSDP"};
  std::string text =
      plan.dp * plan.cp > 1 && !plan.servers.are_used() ? sharding[plan.zero_stage] : "";
  const auto add = [&](bool applies, std::string_view setting) {
    append_setting(text, applies, setting);
  };
  if (plan.replicas.shard_group > 0) text += " over " + std::to_string(plan.replicas.shard_group);
  add(!plan.replicas.reshard_after_forward, "no resharding");
  const std::string_view schedule =
      schedule_properties(plan.schedule).label.value_or(plan.schedule);
  add(plan.pp > 1 && !schedule.empty(), schedule);
  add(plan.stages && plan.stages->places_layers(), "uneven stages");
  add(plan.tp_overlap > TensorOverlap::kNone, "TP overlap");
  add(plan.cp > 1, std::string(name_of(plan.cp_exchange)) + " CP");
  add(plan.experts.ranks > 1, name_of(plan.experts.dispatcher));
  add(plan.experts.overlap, "EP overlap");
  add(plan.replicas.offload != Offload::kNone, "offload");
  add(plan.replicas.offload_activations, "activation offload");
  add(plan.recompute != Recompute::kNone,
      "recompute " + recompute_text(plan.recompute, plan.recompute_detail));
  add(plan.sites > 1, counted(plan.sites, "site"));
  add(plan.servers.are_used(), "parameter servers");
  add(plan.gradient_compression.is_used(), plan.gradient_compression.method + " compression");
  return text;
}

std::string plan_summary(const Plan& plan, bool under_deepspeed) {
  std::string text;
  for (const auto& [name, degree] : {std::pair("TP ", plan.tp),
                                     {"PP ", plan.pp},
                                     {"VPP ", plan.virtual_stages},
                                     {"EP ", plan.experts.ranks},
                                     {"CP ", plan.cp},
                                     {"DP ", plan.dp}})
    append_setting(text, degree > 1, name + std::to_string(degree));
  append_setting(text, plan.micro_batch_size > 1 || text.empty(),
                 "microbatch " + std::to_string(plan.micro_batch_size));
  const std::string settings = plan_settings_text(plan, under_deepspeed);
  append_setting(text, !settings.empty(), settings);
  return text;
}

}  // namespace stepcast
