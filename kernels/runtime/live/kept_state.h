// A host copy of the state that persists across steps (weights and optimizer state). It is needed
// because timing kernels in isolation modifies that state.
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
  /// Both take seconds per few billion parameters, and send a heartbeat after every 64 MiB.
  void take();
  void restore();

 private:
  struct Copy {
    std::span<std::byte> memory;         ///< the original buffer, on the device
    std::unique_ptr<std::byte[]> bytes;  ///< its host copy; untouched until the first take()
  };
  /// Calls visit(device bytes, bytes of the host copy) for each segment, of at most 64 MiB, of the
  /// weights and optimizer state.
  template <typename Visit>
  void for_pieces(const char* what, Visit visit);

  LiveDevice& device_;
  RankContext& context_;
  std::vector<Copy> copies_;
};

}  // namespace stepcast
