// Optimizers with a custom state layout (8-bit Adam, Adafactor and Muon), as opposed to a fixed
// number of fp32 moments per weight. Each has a source file that allocates its state and emits its
// step.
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
  /// The state buffers that all optimizers have in common. For 8-bit Adam, Adafactor and Muon, they
  /// hold at most the fp32 master weights, because these optimizers allocate their own moments.
  const OptimizerBuffers& state;
  View norm = {};  ///< global gradient norm, if gradients are clipped
  std::vector<UpdatedTensor> tensors;
  std::int64_t total = 0;  ///< elements in all tensors
};

/// Emits the optimizer step of 8-bit Adam, Adafactor or Muon, as Optimizer::update selects.
void write_own_update(const OwnUpdate& update);

/// Emits 8-bit Adam: one byte per moment, with an fp32 scale per 256 elements.
void write_adam_8bit(const OwnUpdate& update);
/// Emits Adafactor, whose state is the moving averages of the row and column sums of the squared
/// gradients.
void write_adafactor(const OwnUpdate& update);
/// Emits Muon, which orthogonalizes the momentum of each whole matrix.
void write_muon(const OwnUpdate& update);

}  // namespace stepcast
