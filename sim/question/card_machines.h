// Chooses the machine for a PCIe card that a question names, as in --topology 4090 or t4.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// If the topology in `changes` is the name of a PCIe card, replaces it by a machine with that
/// card. The machine has one card, unless the GPU count or the plan of `question` needs more, or
/// the GPU count is to be searched.
void resolve_card(Changes& changes, const Question& question, const Library& library);

}  // namespace stepcast
