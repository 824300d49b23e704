// Models the 16-bit copies of fp32 weights that PyTorch's autocast makes in every forward pass.
// Autograd normally saves these copies for the backward pass. With activation checkpointing, a
// layer's copies instead stay in autocast's cache until the forward pass ends, and the weights are
// cast again when the layer is recomputed. Copies of frozen weights are never cached.
#pragma once

#include "sim/lowering/stage_buffers.h"

namespace stepcast {

class Autocast {
 public:
  /// Creates an object that emits the weight casts of PyTorch's autocast. It keeps references to
  /// its arguments. Its methods do nothing unless the training uses autocast (Step::autocasts()).
  Autocast(StageWriter& writer, const Step& step) : writer_(writer), step_(step) {}

  /// Emits the casts from fp32 to 16 bits of the weights of `graph` (a layer, the embedding or the
  /// head). Weights are cast in the forward pass, and again in the backward pass if the layer is
  /// recomputed. Call it before emitting the graph's kernels.
  void before(const GraphInstance& graph, Pass pass);
  /// Frees the 16-bit weight copies of `graph` that no later pass needs. Call it after emitting the
  /// graph's kernels.
  void after(const GraphInstance& graph, Pass pass);
  /// Frees the 16-bit weight copies in autocast's cache at the end of a virtual stage's forward
  /// pass.
  void end_forward(const ChunkBuffers& chunk);

 private:
  enum class Life : std::uint8_t {
    /// For an embedding table. Its 16-bit copy is freed right after the lookup, because PyTorch
    /// reads the table in fp32 and keeps no such copy.
    kLookup,
    kCached,
    kSaved,
  };
  Life life_of(const GraphInstance& graph) const;
  /// Frees the 16-bit copies of the graph's weights. `trained` selects the trainable weights, and
  /// `frozen` selects the frozen weights.
  void free(const GraphInstance& graph, bool trained = true, bool frozen = true);

  StageWriter& writer_;
  const Step& step_;
};

}  // namespace stepcast
