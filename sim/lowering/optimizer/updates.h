// Optimizers that keep something else than fp32 numbers for every weight. Each has a file of its
// own, which declares what it keeps and writes its step.
#pragma once

#include <vector>

#include "sim/lowering/optimizer/tensor_update.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"

namespace stepcast {

struct OwnUpdate {
  StageWriter& writer;
  const Step& step;
  const GroupChannels& groups;
  const OptimizerBuffers& state;  ///< without moments; the fp32 copy may be there
  View norm = {};                 ///< of all gradients, where they are clipped
  std::vector<UpdatedTensor> tensors;
  std::int64_t total = 0;  ///< elements in all of them
};

/// The row of the optimizer says which (Optimizer::update).
void write_own_update(const OwnUpdate& update);

/// Moments of a byte each, with an fp32 scale for every 256.
void write_adam_8bit(const OwnUpdate& update);
/// Sums of the squares of rows and columns.
void write_adafactor(const OwnUpdate& update);
/// Momentum, made orthogonal by whole matrices.
void write_muon(const OwnUpdate& update);

}  // namespace stepcast
