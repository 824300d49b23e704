// A copy of what steps hand on, weights and the optimizer's state, in memory of the host: kernels
// that are timed by themselves change it.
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
  /// Takes the memory for the copy. All outlive it.
  KeptState(const Program& program, const Executor& executor, LiveDevice& device,
            RankContext& context);

  /// Both take seconds for each few billion parameters. Every piece is a sign of life of the rank.
  void take();
  void restore();

 private:
  struct Copy {
    std::span<std::byte> memory;         ///< of the device
    std::unique_ptr<std::byte[]> bytes;  ///< as many, untouched until the first take()
  };
  /// visit(piece on the device, the same of the copy)
  template <typename Visit>
  void for_pieces(const char* what, Visit visit);

  LiveDevice& device_;
  RankContext& context_;
  std::vector<Copy> copies_;
};

}  // namespace stepcast
