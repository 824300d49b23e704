// Selects one matrix of a batch, for launchers of unbatched kernels.
#pragma once

#include "kernels/launch/launch.h"

namespace stepcast {

/// Returns a view of matrix number `matrix` of the batched operand `batch`. If several output
/// matrices alias the same memory (Layout::repeat), all but the first are set to accumulate.
inline LiveOperand matrix_of(const LiveOperand& batch, std::int64_t matrix) {
  const Layout& all = batch.layout;
  LiveOperand one = batch;
  one.layout.offset += matrix / all.inner.count * all.outer.stride +
                       matrix % all.inner.count / all.repeat * all.inner.stride;
  one.layout.outer = one.layout.inner = {};
  one.layout.repeat = 1;
  one.add = batch.add || matrix % all.repeat != 0;
  return one;
}

}  // namespace stepcast
