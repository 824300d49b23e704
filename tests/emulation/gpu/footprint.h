// The bytes that a piece of work has accessed, for the detection of races.
#pragma once

#include <array>
#include <cstddef>
#include <cstdint>
#include <vector>

namespace stepcast::emulation {

enum class Access : std::uint8_t { kRead, kWrite, kAtomic };

/// The addresses from `begin` up to, but not including, `end`.
struct ByteRange {
  std::uintptr_t begin = 0, end = 0;

  bool contains(const ByteRange& other) const { return begin <= other.begin && other.end <= end; }
  bool overlaps(const ByteRange& other) const { return begin < other.end && other.begin < end; }
};

inline ByteRange range_of(const void* address, std::size_t bytes) {
  const auto begin = reinterpret_cast<std::uintptr_t>(address);
  return {begin, begin + bytes};
}

class Footprint {
 public:
  void add(ByteRange range, Access access) {
    std::vector<ByteRange>& ranges = ranges_[static_cast<std::size_t>(access)];
    // The lanes of a warp mostly continue or repeat the previous access.
    if (!ranges.empty() && ranges.back().begin <= range.begin && range.begin <= ranges.back().end) {
      if (range.end > ranges.back().end) ranges.back().end = range.end;
      return;
    }
    ranges.push_back(range);
  }

  /// Sorts and joins the ranges. The functions below need that of both footprints.
  void compact();
  /// Returns whether a byte is in both footprints, unless both only read it, or both only update it
  /// atomically.
  bool conflicts_with(const Footprint& other) const;
  void merge(const Footprint& other);
  bool empty() const;

 private:
  std::array<std::vector<ByteRange>, 3> ranges_;  ///< by Access
};

}  // namespace stepcast::emulation
