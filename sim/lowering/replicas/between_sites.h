// Weight synchronization between sites, the groups of replicas that train independently between
// exchanges (plan/sites.h). It adds op sequences (blocks) around an ordinary training step, each of
// which specifies the steps in which it runs. To add a pattern, add a file with a function like
// write_gossip() and a case in between_sites.cpp.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/replicas/site_share.h"

namespace stepcast {

struct BlocksBetweenSites {
  std::vector<BlockId> before = {};  ///< blocks that run before the first forward pass
  /// Blocks that run between the site's gradient reduction and the optimizer step.
  std::vector<BlockId> amid = {};
  std::vector<BlockId> after = {};  ///< blocks that run after the optimizer step
};

/// Emits the ops that synchronize sites (groups of replicas, as in local SGD or DiLoCo) and returns
/// their blocks; a plan with one site has none. `summed` is signaled when the site's gradients are
/// reduced.
BlocksBetweenSites write_between_sites(StageWriter& writer, const Step& step,
                                       const StageBuffers& buffers, const GroupChannels& groups,
                                       const std::vector<EventId>& summed);

/// Emits an average over all sites every `period` steps: of the weights (local SGD), or of their
/// deltas with an outer optimizer (DiLoCo).
BlocksBetweenSites write_site_means(StageWriter& writer, const Step& step, SiteShare& share,
                                    const GroupChannels& groups, std::int64_t fragment = 0);

/// Emits the all-reduce that averages gradients over all sites in the training steps before
/// `from_step` (post-local SGD).
BlockId write_mean_of_gradients(StageWriter& writer, const Step& step, SiteShare& gradients,
                                const GroupChannels& groups, const std::vector<EventId>& summed);

/// Emits gossip averaging: every `period` training steps, a site averages with a few neighboring
/// sites (gossip.cpp).
BlocksBetweenSites write_gossip(StageWriter& writer, const Step& step, SiteShare& share,
                                const std::vector<EventId>& summed);

/// Returns the dtype in which values are sent between sites. Int8 has no Dtype and is only timed,
/// so any one-byte type represents it.
Dtype dtype_of(BetweenSites::Wire wire);

}  // namespace stepcast
