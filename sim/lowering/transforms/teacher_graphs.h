// The model that another one learns from (plan/teacher.h), as the ranks of its student run it: the
// same microbatches through all of its layers, forward, before those of the student.
#pragma once

#include <vector>

#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/step.h"
#include "sim/model/parts.h"

namespace stepcast {

struct TeacherGraphs {
  explicit TeacherGraphs(const Step& student);
  TeacherGraphs(const TeacherGraphs&) = delete;

  Plan plan;
  Step step;
  ModelGraphs graphs;
};

/// Shares out the teacher's layers over the parts of its student, or over those without layers, as
/// evenly as goes. `copies` of the parts lie one behind the other.
void place_teacher(const Teacher& teacher, std::uint32_t copies, std::vector<Chunk>& parts);

/// What the teacher has where its student has these parts.
std::vector<Chunk> taught_beside(const std::vector<Chunk>& parts);

}  // namespace stepcast
