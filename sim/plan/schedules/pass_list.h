// Builds a pipeline stage's list of passes, numbering the microbatches consecutively for each
// virtual stage and kind of pass.
#pragma once

#include <array>
#include <utility>
#include <vector>

#include "sim/plan/schedules/schedules.h"

namespace stepcast {

class PassList {
 public:
  /// Creates an empty list in which virtual stage c has `microbatches` microbatches, numbered from
  /// first[c]. add() ignores passes beyond that count.
  explicit PassList(std::uint32_t microbatches, std::array<std::uint32_t, 2> first = {0, 0})
      : microbatches_(microbatches), first_(first) {}

  /// Appends a `pass` of virtual stage `chunk` for its next microbatch. `one_with_next` pairs this
  /// pass with the following one: the stage receives the inputs of both before it starts, and sends
  /// their outputs after both have finished.
  void add(Pass pass, std::uint32_t chunk, bool one_with_next = false) {
    const std::uint32_t microbatch = next_[static_cast<std::size_t>(pass)][chunk]++;
    if (microbatch < microbatches_)
      actions_.push_back({.pass = pass,
                          .chunk = chunk,
                          .microbatch = first_[chunk] + microbatch,
                          .one_with_next = one_with_next});
  }
  std::uint32_t count(Pass pass, std::uint32_t chunk) const {
    return next_[static_cast<std::size_t>(pass)][chunk];
  }
  std::vector<Action> take() { return std::move(actions_); }

 private:
  std::uint32_t microbatches_;
  std::array<std::uint32_t, 2> first_;
  std::array<std::array<std::uint32_t, 2>, kNumPasses> next_{};
  std::vector<Action> actions_;
};

}  // namespace stepcast
