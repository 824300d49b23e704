// Optimizers whose state is not simply fp32 values per weight. Each has a file that declares its
// state and emits its step.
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
  /// The optimizer's common buffers. They hold no moments, but may hold fp32 master weights.
  const OptimizerBuffers& state;
  View norm = {};  ///< global gradient norm, if gradients are clipped
  std::vector<UpdatedTensor> tensors;
  std::int64_t total = 0;  ///< elements in all tensors
};

/// Emits the optimizer step of 8-bit Adam, Adafactor or Muon, as Optimizer::update selects.
void write_own_update(const OwnUpdate& update);

/// Emits 8-bit Adam: one byte per moment, with an fp32 scale per 256 elements.
void write_adam_8bit(const OwnUpdate& update);
/// Emits Adafactor, whose state is the row and column sums of squares.
void write_adafactor(const OwnUpdate& update);
/// Emits Muon, which orthogonalizes the momentum of each whole matrix.
void write_muon(const OwnUpdate& update);

}  // namespace stepcast
