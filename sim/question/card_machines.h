// Chooses a machine when the user names only a PCIe GPU as the topology, as in --topology 4090 or
// --topology t4.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// If the topology in `changes` is the name of a PCIe GPU, replaces it with a machine that has that
/// GPU. Selects a multi-GPU machine if the GPU count or the plan needs one, or if the GPU count
/// will be searched. Otherwise selects a single-GPU machine.
void resolve_card(Changes& changes, const Question& question, const Library& library);

}  // namespace stepcast
