// An open-addressing hash index over the entries of a separate table. It replaces
// std::unordered_map, whose integer division in every lookup is too slow for finding the route of
// each simulated transfer.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <utility>
#include <vector>

namespace stepcast {

/// Maps 64-bit hashes to entry indices. Only the upper 32 bits of a hash are used, so they must be
/// well mixed. Different entries may have the same hash.
class HashIndex {
 public:
  /// Returns an entry that was added with `hash` and for which `matches` is true.
  std::optional<std::uint32_t> find(std::uint64_t hash, auto matches) const {
    const std::uint32_t key = key_of(hash);
    for (std::size_t at = key & mask_; slots_[at].key != 0; at = (at + 1) & mask_)
      if (slots_[at].key == key && matches(slots_[at].entry)) return slots_[at].entry;
    return std::nullopt;
  }

  void add(std::uint64_t hash, std::uint32_t entry) {
    if (2 * ++size_ > mask_) {
      mask_ = 2 * mask_ + 1;
      for (const Slot& slot : std::exchange(slots_, std::vector<Slot>(mask_ + 1)))
        if (slot.key != 0) place(slot);
    }
    place({key_of(hash), entry});
  }

 private:
  struct Slot {
    std::uint32_t key = 0;  ///< 0 marks a free slot.
    std::uint32_t entry = 0;
  };

  static std::uint32_t key_of(std::uint64_t hash) {
    return std::max(static_cast<std::uint32_t>(hash >> 32), 1u);
  }
  void place(const Slot& slot) {
    std::size_t at = slot.key & mask_;
    while (slots_[at].key != 0) at = (at + 1) & mask_;
    slots_[at] = slot;
  }

  std::size_t size_ = 0, mask_ = 15;
  std::vector<Slot> slots_ = std::vector<Slot>(mask_ + 1);
};

}  // namespace stepcast
