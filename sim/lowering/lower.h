// lower(model, plan, training, traits) -> the programs of all ranks. A pure function, and the only
// place where parallelism is decided. Programs are built once per rank class: the pipeline stage,
// and where ranks share sequences, the place among them.
#pragma once

#include <optional>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/model/model.h"
#include "sim/model/parts.h"
#include "sim/plan/plan.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/program/job.h"

namespace stepcast {

/// Rows that the caller adds to lowering's own tables, for techniques that those lack.
struct LoweringRows {
  const Schedule* schedule = nullptr;  ///< instead of the one that the plan names
  /// Instead of those of the model. Its layers are as many as the model's.
  const ModelParts* parts = nullptr;
  std::vector<GroupRow> groups = {};
  std::vector<StepEdit> edits = {};  ///< of every graph's steps, in their order
  /// Of the ranks that share sequences, the one whose programs stand for those of all: for timing,
  /// which takes a program less for each of them. Else every rank has its own.
  std::optional<std::int64_t> context = {};
  /// Omits the operands of kernels and of the layers' collectives, so the programs cannot be
  /// verified or executed. Their times and memory do not change.
  bool without_operands = false;
  /// Omits the allocations of the layers' tensors, which are half of the ops. The programs' times
  /// do not change, but their memory is wrong.
  bool without_allocations = false;
  /// The state of a paged optimizer does not fit on the GPU, so each update moves it in and out.
  bool pages_optimizer = false;
};

/// The plan must have passed check_plan (plan/rules/feasibility.h). Throws Error(kUnsupported) for
/// a plan that is not supported.
// NOLINTNEXTLINE(readability-redundant-declaration): stepcast.h has it too, without this header.
Job lower(const Model& model, const Plan& plan, const Training& training, const Traits& traits);
Job lower(const Model& model, const Plan& plan, const Training& training, const Traits& traits,
          const LoweringRows& rows);

/// Returns the program of one pipeline stage, as lower() writes it for the context-parallel rank
/// `context` with LoweringRows::without_operands. `cache` is optional, and must belong to `model`.
Program lower_stage(const Model& model, const Plan& plan, const Training& training,
                    const Traits& traits, std::int64_t stage, std::int64_t context = 0,
                    GraphCache* cache = nullptr);

}  // namespace stepcast
