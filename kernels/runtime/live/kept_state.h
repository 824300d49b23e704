// Saves the weights and optimizer state to host memory and restores them. This lets a run benchmark
// individual kernels between training steps, even though the benchmarks overwrite that state.
#pragma once

#include <cstddef>
#include <memory>
#include <span>
#include <vector>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/ranks/rank_context.h"

namespace stepcast {

class KeptState {
 public:
  /// Allocates host memory for a copy of the weights and optimizer state. All arguments must
  /// outlive this object.
  KeptState(const Program& program, const Executor& executor, LiveDevice& device,
            RankContext& context);

  /// take() copies the weights and optimizer state to the host, and restore() copies them back.
  /// Copying a few billion parameters takes seconds, so both send a heartbeat for every 64 MiB to
  /// show that the rank has not hung.
  void take();
  void restore();

 private:
  struct Copy {
    std::span<std::byte> memory;  ///< the original buffer, on the device
    /// The host copy of `memory`; uninitialized until the first take().
    std::unique_ptr<std::byte[]> bytes;
  };
  /// Splits the weights and optimizer state into chunks of at most 64 MiB, and calls `visit` with
  /// each chunk's device memory and its host copy.
  template <typename Visit>
  void for_pieces(const char* what, Visit visit);

  LiveDevice& device_;
  RankContext& context_;
  std::vector<Copy> copies_;
};

}  // namespace stepcast
