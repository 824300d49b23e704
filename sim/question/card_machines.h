// Chooses the machine for a PCIe card that a question names, as in --topology 4090 or t4.
#pragma once

#include "sim/question/question.h"

namespace stepcast {

/// Replaces a card in `changes`, which are those of `question`, by its machine. The question has
/// one card unless its GPU count or its plan needs more, or it asks for the number of GPUs.
void resolve_card(Changes& changes, const Question& question, const Library& library);

}  // namespace stepcast
