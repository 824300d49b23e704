// Products of layers that read their weights in a smaller form than these are kept in: rounded to
// few bits and back, so that training gets used to it, or with two of each four left.
#pragma once

#include "sim/lowering/step.h"

namespace stepcast {

/// Edits the linear layers of a transformer layer, as Training::smaller_weights says.
void make_products_smaller(const Step& step, OperatorGraph& graph);

}  // namespace stepcast
