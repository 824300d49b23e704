// Weight synchronization between sites (plan/sites.h): extra blocks around an ordinary step, each
// of which specifies the steps in which it runs. To add a pattern, add a file with such a function
// and a case in between_sites.cpp.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/replicas/site_share.h"

namespace stepcast {

struct BlocksBetweenSites {
  std::vector<BlockId> before = {};  ///< run before the first forward pass
  /// Run between the site's gradient reduction and the optimizer step.
  std::vector<BlockId> amid = {};
  std::vector<BlockId> after = {};  ///< run after the optimizer step
};

/// Emits the blocks; there are none for a plan with one site. `summed` is signaled when the site's
/// gradients are reduced.
BlocksBetweenSites write_between_sites(StageWriter& writer, const Step& step,
                                       const StageBuffers& buffers, const GroupChannels& groups,
                                       const std::vector<EventId>& summed);

/// Emits an average over all sites every `period` steps: of the weights (local SGD), or of their
/// deltas with an outer optimizer (DiLoCo).
BlocksBetweenSites write_site_means(StageWriter& writer, const Step& step, SiteShare& share,
                                    const GroupChannels& groups, std::int64_t fragment = 0);

/// Emits the average of all sites' gradients, for the steps before `from_step`.
BlockId write_mean_of_gradients(StageWriter& writer, const Step& step, SiteShare& gradients,
                                const GroupChannels& groups, const std::vector<EventId>& summed);

/// Emits an average with a few neighbors every `period` steps (gossip.cpp).
BlocksBetweenSites write_gossip(StageWriter& writer, const Step& step, SiteShare& share,
                                const std::vector<EventId>& summed);

/// Returns the dtype in which elements are sent. Int8 has no Dtype and is only timed, so any
/// one-byte type represents it.
Dtype dtype_of(BetweenSites::Wire wire);

}  // namespace stepcast
