// Emits the weight synchronization between sites, which are groups of replicas that train
// independently between exchanges (plan/sites.h). The synchronization consists of op sequences
// (blocks) added around an ordinary training step. Each block specifies the training steps in which
// it runs.
//
// To add a communication pattern, add a file with a function like write_gossip(), and a case in
// between_sites.cpp.
#pragma once

#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/replicas/site_share.h"

namespace stepcast {

struct BlocksBetweenSites {
  std::vector<BlockId> before = {};  ///< op sequences that run before the first forward pass
  /// The op sequences (blocks) that run after a group of replicas (a site) has reduced its
  /// gradients, and before its optimizer step.
  std::vector<BlockId> amid = {};
  std::vector<BlockId> after = {};  ///< op sequences that run after the optimizer step
};

/// Emits the ops that synchronize sites (groups of replicas, as in local SGD or DiLoCo), and
/// returns the resulting op sequences; there are none for a single site. `summed` are the events
/// that signal the end of the gradient reduction within the site.
BlocksBetweenSites write_between_sites(StageWriter& writer, const Step& step,
                                       const StageBuffers& buffers, const GroupChannels& groups,
                                       const std::vector<EventId>& summed);

/// Emits the averaging across groups of replicas (sites) that runs every `period` training steps.
/// Local SGD averages the weights; DiLoCo averages the weight deltas and applies an outer
/// optimizer.
BlocksBetweenSites write_site_means(StageWriter& writer, const Step& step, SiteShare& share,
                                    const GroupChannels& groups, std::int64_t fragment = 0);

/// Emits the all-reduce that averages gradients over all groups of replicas (sites) in the first
/// phase of post-local SGD: the training steps before `from_step`.
BlockId write_mean_of_gradients(StageWriter& writer, const Step& step, SiteShare& gradients,
                                const GroupChannels& groups, const std::vector<EventId>& summed);

/// Emits gossip averaging: every `period` training steps, each group of replicas (site) averages
/// its weights with a few neighboring groups (gossip.cpp).
BlocksBetweenSites write_gossip(StageWriter& writer, const Step& step, SiteShare& share,
                                const std::vector<EventId>& summed);

/// Returns the dtype in which values are sent between groups of replicas (sites). Dtype has no
/// int8, so another one-byte type represents it; int8 transfers are only simulated, never executed.
Dtype dtype_of(BetweenSites::Wire wire);

}  // namespace stepcast
