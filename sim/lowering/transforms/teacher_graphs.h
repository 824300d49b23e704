// The operator graphs of the distillation teacher (plan/teacher.h), which runs on the student's
// ranks. Each microbatch passes forward through the teacher's layers before the student's. The DPO
// reference model (plan/objective.h) is also treated as a teacher, with the same layers and
// sharding as the policy model.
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

/// Distributes the distillation teacher's layers as evenly as possible over the student's virtual
/// stages `parts`. With Teacher::own_ranks, uses only the virtual stages that have no student
/// layers. `parts` holds `copies` consecutive copies of the model, and each copy gets all teacher
/// layers.
void place_teacher(const Teacher& teacher, std::uint32_t copies, std::vector<Chunk>& parts);

/// Returns the distillation teacher's virtual pipeline stages. There is one for each of the
/// student's virtual stages (`parts`), and it holds the teacher layers that run there.
std::vector<Chunk> taught_beside(const std::vector<Chunk>& parts);

}  // namespace stepcast
