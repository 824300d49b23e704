// A vector clock [Lamport 1978; Fidge 1988] over streams: entry s counts the pieces of work of
// stream s that happen before a point of the execution.
#pragma once

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace stepcast::emulation {

class VectorClock {
 public:
  std::uint64_t operator[](std::size_t stream) const {
    return stream < counts_.size() ? counts_[stream] : 0;
  }

  void increment(std::size_t stream) {
    if (counts_.size() <= stream) counts_.resize(stream + 1);
    ++counts_[stream];
  }

  /// Moves this point after everything that happens before `other`.
  void join(const VectorClock& other) {
    if (counts_.size() < other.counts_.size()) counts_.resize(other.counts_.size());
    for (std::size_t stream = 0; stream < other.counts_.size(); ++stream)
      counts_[stream] = std::max(counts_[stream], other.counts_[stream]);
  }

  /// Returns whether all work that `other` counts is counted here too.
  bool includes(const VectorClock& other) const {
    for (std::size_t stream = 0; stream < other.counts_.size(); ++stream)
      if (other.counts_[stream] > (*this)[stream]) return false;
    return true;
  }

 private:
  std::vector<std::uint64_t> counts_;
};

}  // namespace stepcast::emulation
