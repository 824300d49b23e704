// The answer of the network designer.
#pragma once

#include "sim/apps/choose/design/design_search.h"
#include "sim/base/answer/answer.h"

namespace stepcast {

/// Returns the recommended network, its alternatives and its drawbacks. The document's chart has
/// the name "networks". `result` must outlive the answer.
Answer design_answer(const DesignResult& result);

}  // namespace stepcast
