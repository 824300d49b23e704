#include "sim/lowering/lower.h"

#include <algorithm>
#include <optional>

#include "sim/lowering/job_layout.h"
#include "sim/lowering/pipeline/alike_stages.h"
#include "sim/lowering/pipeline/host_in_step.h"
#include "sim/lowering/pipeline/pipeline.h"
#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/lowering/replicas/server_groups.h"
#include "sim/lowering/transforms/teacher_graphs.h"
#include "sim/model/tasks.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/stage_plan.h"
#include "sim/plan/teacher.h"

namespace stepcast {
namespace {

/// As the stack's, but for messages where the schedule has software of its own. So has Megatron-LM
/// since it takes groups of microbatches, which arrive long before their turn.
Traits traits_under(const Schedule& schedule, const Model& model, const Plan& plan,
                    const Training& training, Traits traits) {
  const bool in_groups =
      plan.virtual_stages > 1 && position_of(plan, traits, schedule, 0, 1).group > 0;
  if (!forces_p2p_overlap(schedule.sends_ahead || in_groups, model, plan, training, traits))
    return traits;
  traits.p2p_host_wait = false;
  traits.p2p_overlap = true;
  return traits;
}

/// With those of the teacher beside them.
std::vector<Chunk> all_parts(const Model& model, const Plan& plan, const Training& training,
                             const Traits& traits, const Schedule& schedule) {
  std::vector<Chunk> parts = placed_parts(model, plan, traits.stage_balance, schedule.copies);
  if (training.teacher && training.teacher->runs())
    place_teacher(*training.teacher, schedule.copies, parts);
  return parts;
}

/// Returns the passes of a stage. Where the model draws the order of its tasks, microbatches change
/// places: each keeps its samples and its task.
std::vector<Action> actions_of(const Step& step, const StagePosition& at) {
  std::vector<Action> actions = step.schedule.actions(at);
  const std::optional<std::int64_t> seed = composition_of(step.model).task_seed;
  if (!seed || step.own_task) return actions;
  const std::vector<std::uint32_t> order =
      drawn_order(static_cast<std::uint64_t>(*seed), at.microbatches);
  for (Action& action : actions) action.microbatch = order[action.microbatch];
  return actions;
}

/// Returns Batch::document_lengths: evenly spaced quantiles of the lengths of packed samples.
std::vector<std::int64_t> document_lengths(const Training& training) {
  constexpr std::size_t kQuantiles = 240;
  if (!has_lengths(training) || training.lengths->batching != Batching::kPacked) return {};
  RandomDraws random(0);
  std::vector<std::int64_t> lengths = length_distribution(training)->draw(kQuantiles, random);
  std::ranges::sort(lengths);
  return lengths;
}

}  // namespace

Job lower(const Model& model, const Plan& plan, const Training& training, const Traits& traits) {
  return lower(model, plan, training, traits, LoweringRows{});
}

Job lower(const Model& model, const Plan& plan, const Training& training,
          const Traits& stack_traits, const LoweringRows& rows) {
  STEPCAST_CHECK(plan.recompute != Recompute::kToFit, "nobody has found out what fits");
  const Schedule& schedule = rows.schedule ? *rows.schedule : find_schedule(plan);
  const Traits traits =
      traits_under(schedule, model, plan, training, traits_for(training, stack_traits));
  const std::vector<GroupRow> groups = groups_of(model, plan, rows.groups);
  const ModelParts model_parts = rows.parts ? *rows.parts : parts_of(model);
  const std::vector<Chunk> parts = all_parts(model, plan, training, traits, schedule);
  Job job;
  job.steps_overlap = plan.stages && plan.stages->post_validation && plan.pp > 1;
  // A model with tasks has no context parallelism.
  const bool by_task = plan.between_sites.own_tasks;
  const std::int64_t of_stage = by_task ? std::ssize(tasks_of(model)) : rows.context ? 1 : plan.cp;
  job.programs.resize(static_cast<std::size_t>(plan.pp * of_stage));
  for (std::int64_t i = 0; i < of_stage; ++i) {
    Step step(model, plan, training, traits, schedule, by_task ? 0 : rows.context.value_or(i));
    if (by_task) step.own_task = i;
    step.without_operands = rows.without_operands;
    step.without_allocations = rows.without_allocations;
    step.pages_optimizer = rows.pages_optimizer;
    const ModelGraphs graphs(step, model_parts, rows.edits, parts);
    std::optional<PipelineStage> pipeline;  // of the stages that are alike
    for (std::uint32_t stage = 0; stage < plan.pp; ++stage) {
      const StagePosition at = position_of(plan, traits, schedule, stage, step.microbatches);
      if (!pipeline) pipeline.emplace(step, graphs, parts, groups, at).write_blocks();
      const bool is_last = !rows.without_operands || stage + 1 == plan.pp ||
                           shape_of_stage(step, graphs, parts, stage) !=
                               shape_of_stage(step, graphs, parts, stage + 1);
      Program& program = job.programs[static_cast<std::size_t>(stage * of_stage + i)];
      program = pipeline->program(at, actions_of(step, at), is_last);
      if (is_last) pipeline.reset();
      if (step.own_task) program.name += ", " + tasks_of(model)[*step.own_task].name;
      program.timing_only =
          rows.without_operands ? "written without operands" : step.why_timing_only();
      if (program.timing_only.empty()) program.batch.document_lengths = document_lengths(training);
    }
  }
  place_ranks(job, model, plan, schedule, groups);
  place_servers(job, plan);
  return job;
}

Program lower_stage(const Model& model, const Plan& plan, const Training& training,
                    const Traits& stack_traits, std::int64_t stage, std::int64_t context,
                    GraphCache* cache) {
  const Schedule& schedule = find_schedule(plan);
  const Traits traits =
      traits_under(schedule, model, plan, training, traits_for(training, stack_traits));
  Step step(model, plan, training, traits, schedule, context);
  step.without_operands = true;
  const ModelParts model_parts = parts_of(model);
  const StagePosition at =
      position_of(plan, traits, schedule, static_cast<std::uint32_t>(stage), step.microbatches);
  const std::vector<Chunk> parts = all_parts(model, plan, training, traits, schedule);
  const ModelGraphs graphs(step, model_parts, {}, parts, cache);
  const std::vector<GroupRow> groups = groups_of(model, plan, {});
  PipelineStage pipeline(step, graphs, parts, groups, at);
  pipeline.write_blocks();
  return pipeline.program(at, actions_of(step, at), true);
}

}  // namespace stepcast
