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
  /// Allocates the copy. All arguments must outlive this object.
  KeptState(const Program& program, const Executor& executor, LiveDevice& device,
            RankContext& context);

  /// take() saves the state and restore() writes it back. Both take seconds per few billion
  /// parameters, and send a heartbeat after each chunk.
  void take();
  void restore();

 private:
  struct Copy {
    std::span<std::byte> memory;         ///< on the device
    std::unique_ptr<std::byte[]> bytes;  ///< same size; untouched until the first take()
  };
  /// Calls visit(chunk on the device, matching chunk of the copy) for each chunk.
  template <typename Visit>
  void for_pieces(const char* what, Visit visit);

  LiveDevice& device_;
  RankContext& context_;
  std::vector<Copy> copies_;
};

}  // namespace stepcast
