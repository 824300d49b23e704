#include "tests/emulation/gpu/footprint.h"

#include <algorithm>

namespace stepcast::emulation {
namespace {

using Ranges = std::vector<ByteRange>;

bool begins_earlier(const ByteRange& a, const ByteRange& b) { return a.begin < b.begin; }

/// Joins the sorted ranges that overlap or adjoin.
void join(Ranges& ranges) {
  std::size_t kept = 0;
  for (const ByteRange range : ranges) {
    if (kept > 0 && range.begin <= ranges[kept - 1].end)
      ranges[kept - 1].end = std::max(ranges[kept - 1].end, range.end);
    else
      ranges[kept++] = range;
  }
  ranges.resize(kept);
}

bool overlap(const Ranges& a, const Ranges& b) {
  for (auto x = a.begin(), y = b.begin(); x != a.end() && y != b.end();) {
    if (x->overlaps(*y)) return true;
    ++(x->end <= y->begin ? x : y);
  }
  return false;
}

}  // namespace

void Footprint::compact() {
  for (Ranges& ranges : ranges_) {
    std::sort(ranges.begin(), ranges.end(), begins_earlier);
    join(ranges);
  }
}

bool Footprint::conflicts_with(const Footprint& other) const {
  for (std::size_t own = 0; own < ranges_.size(); ++own)
    for (std::size_t others = 0; others < ranges_.size(); ++others) {
      const bool commute = own == others && static_cast<Access>(own) != Access::kWrite;
      if (!commute && overlap(ranges_[own], other.ranges_[others])) return true;
    }
  return false;
}

void Footprint::merge(const Footprint& other) {
  for (std::size_t access = 0; access < ranges_.size(); ++access) {
    Ranges& ranges = ranges_[access];
    const Ranges& added = other.ranges_[access];
    const auto first_added = ranges.insert(ranges.end(), added.begin(), added.end());
    std::inplace_merge(ranges.begin(), first_added, ranges.end(), begins_earlier);
    join(ranges);
  }
}

bool Footprint::empty() const {
  return std::all_of(ranges_.begin(), ranges_.end(), [](const Ranges& r) { return r.empty(); });
}

}  // namespace stepcast::emulation
