// How sites keep their weights together (plan/sites.h): blocks around those of an ordinary step,
// each of which says in which steps it runs. A new pattern is a file with such a function, and a
// case in between_sites.cpp.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/replicas/site_share.h"

namespace stepcast {

struct BlocksBetweenSites {
  std::vector<BlockId> before = {};  ///< the first forward pass
  std::vector<BlockId> amid = {};    ///< the site's sum of gradients and the optimizer's step
  std::vector<BlockId> after = {};   ///< the optimizer's step
};

/// Nothing for a plan with one site. `summed` is reached when the site has its gradients.
BlocksBetweenSites write_between_sites(StageWriter& writer, const Step& step,
                                       const StageBuffers& buffers, const GroupChannels& groups,
                                       const std::vector<EventId>& summed);

/// Every `period` steps the mean over all sites: local SGD, or with weight changes and an optimizer
/// of its own DiLoCo.
BlocksBetweenSites write_site_means(StageWriter& writer, const Step& step, SiteShare& share,
                                    const GroupChannels& groups, std::int64_t fragment = 0);

/// In the steps before `from_step`, the mean of the gradients of all sites.
BlockId write_mean_of_gradients(StageWriter& writer, const Step& step, SiteShare& gradients,
                                const GroupChannels& groups, const std::vector<EventId>& summed);

/// Every `period` steps a mean with a few neighbours (gossip.cpp).
BlocksBetweenSites write_gossip(StageWriter& writer, const Step& step, SiteShare& share,
                                const std::vector<EventId>& summed);

/// The type in which elements travel. 8-bit integers have none of their own: any of one byte will
/// do for what is only timed.
Dtype dtype_of(BetweenSites::Wire wire);

}  // namespace stepcast
