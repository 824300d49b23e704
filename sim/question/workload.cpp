#include "sim/question/workload.h"

#include <algorithm>

#include "sim/apps/choose/search/training_changes.h"
#include "sim/apps/interop/exporters/launch.h"
#include "sim/apps/rl/rl/rl_search.h"
#include "sim/apps/rl/verl/verl_export.h"
#include "sim/base/quantity_text.h"
#include "sim/scenario/draft/rules.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {

WorkloadKind kind_of(const Draft& job) {
  if (job.has("rl")) return WorkloadKind::kRl;
  return job.file().member("capture") ? WorkloadKind::kCaptured : WorkloadKind::kDescribed;
}

Workload Workload::with(const Changes& changes) const {
  Workload changed = *this;
  if (Draft(changes).is_given("plan")) changed.source_.reset("plan");
  changed.source_.set(changes);
  add_implied_values(changed.source_);
  return changed;
}

Workload Workload::loadable_on(std::int64_t gpus) const {
  if (kind_ != WorkloadKind::kRl) return *this;
  const std::int64_t pool = source_.count("rl.generation.gpus", 0);
  return with({"num_gpus=" + std::to_string(std::max(gpus, 1 + pool))});
}

RlScenario Workload::rl() const { return source_.load_rl(*library_); }

Scenario Workload::trainer(std::int64_t gpus) const {
  switch (kind_) {
    case WorkloadKind::kCaptured:
      return scenario();
    case WorkloadKind::kRl:
      return rl().trainer;
    case WorkloadKind::kDescribed:
      break;
  }
  return source_.load_open(*library_, gpus).scenario;
}

OfferComparison Workload::compare_offers(const OfferQuestion& question,
                                         const WorkloadOptions& options) const {
  switch (kind_) {
    case WorkloadKind::kCaptured:
      return compare_replica_offers(question, options.replicas, *library_);
    case WorkloadKind::kRl:
      return compare_rl_offers(question, options.rl, *library_);
    case WorkloadKind::kDescribed:
      break;
  }
  return stepcast::compare_offers(question, *library_);
}

Changes Workload::changes_to(const ClusterAnswer& answer) const {
  Changes changes =
      kind_ == WorkloadKind::kCaptured
          ? changes_to_record(*answer.scenario, answer.scenario->recorded->origin.file,
                              answer.scenario->recorded->origin.ranks, answer.num_gpus)
          : changes_to_plan(answer.best->plan);
  for (const Changes* more : {&answer.economies, &answer.settings})
    changes.insert(changes.end(), more->begin(), more->end());
  return changes;
}

std::optional<Scenario> Workload::exported_trainer(std::int64_t gpus) const {
  if (kind_ == WorkloadKind::kRl) return std::nullopt;
  return source_.load_open(*library_, gpus).scenario;
}

std::string Workload::launch_script(const LaunchOptions& options) const {
  return kind_ == WorkloadKind::kRl ? verl_script(rl(), options)
                                    : stepcast::launch_script(scenario(), options);
}

Changes changes_to_tokens(double tokens) {
  return {"run.tokens=" + number_text(tokens, 17), "run.samples=null", "run.epochs=null"};
}

Changes changes_to_plan(const Plan& plan) {
  return {"num_gpus=" + std::to_string(plan.world_size()), plan_setting(plan), "published=null"};
}

}  // namespace stepcast
