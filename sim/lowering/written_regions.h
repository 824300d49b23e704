// Records which regions of tensors a pass has written, so that a later write to the same region can
// accumulate instead of overwriting.
#pragma once

#include <algorithm>
#include <cstdint>
#include <vector>

#include "sim/compute/layout.h"

namespace stepcast {

class WrittenRegions {
 public:
  /// Records a write to `region` of the tensor with this id.
  void add(std::uint32_t id, const Layout& region) {
    auto hull = std::ranges::find(hulls_, id, &Extent::id);
    const Extent extent{id, region.offset, region.end()};
    if (hull == hulls_.end()) hull = hulls_.insert(hull, extent);
    hull->begin = std::min(hull->begin, extent.begin);
    hull->end = std::max(hull->end, extent.end);
    regions_.push_back({extent, region.covered()});
  }

  /// Returns whether `region` overlaps a recorded write to the tensor with this id.
  bool overlaps(std::uint32_t id, const Layout& region) const {
    const Extent extent{id, region.offset, region.end()};
    // Fast path: skip the scan of individual writes if `region` lies outside their bounding range.
    // This is common in MoE layers, where hundreds of experts write their rows in ascending order.
    if (std::ranges::none_of(hulls_, [&](const Extent& hull) { return hull.meets(extent); }))
      return false;
    const Layout::Columns columns = region.covered();
    return std::ranges::any_of(regions_, [&](const Region& written) {
      return written.extent.meets(extent) &&
             (written.columns.pitch != columns.pitch ||
              (written.columns.first < columns.last && columns.first < written.columns.last));
    });
  }

  void clear() {
    hulls_.clear();
    regions_.clear();
  }

 private:
  /// The elements [begin, end) of a tensor.
  struct Extent {
    std::uint32_t id = 0;
    std::int64_t begin = 0, end = 0;
    bool meets(const Extent& other) const {
      return id == other.id && begin < other.end && other.begin < end;
    }
  };
  struct Region {
    Extent extent;
    Layout::Columns columns;
  };

  std::vector<Extent> hulls_;  ///< for each tensor, the bounding range of all writes to it
  std::vector<Region> regions_;
};

}  // namespace stepcast
