// Emits the weight synchronization between sites, which are groups of replicas that train
// independently between exchanges (plan/sites.h). The synchronization consists of op sequences
// (blocks) added around an ordinary training step. Each block specifies the training steps in which
// it runs.
//
// To add a communication pattern, add a file with a function like write_gossip(), and a case in
// between_sites.cpp.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

/// The slice of the weights that one rank exchanges with other sites (groups of replicas that train
/// independently). The ranks of a site divide the weights equally, so all of the site's NICs are
/// used and a shard group sends each weight only once. The exchange uses the fp32 master weights;
/// the 16-bit weights are cast from them afterwards.
class SiteShare {
 public:
  /// Pass this sentinel to copy() or blend() to access this rank's slice of the weights in place,
  /// or its slice of the gradients if the object came from of_gradients(). Any other BufferId must
  /// be a contiguous buffer of elements() values.
  static constexpr BufferId kWeights = kNone;

  /// Selects the slice of the weights that this rank exchanges with other groups of replicas
  /// (sites). Keeps references to its arguments.
  ///
  /// For Streaming DiLoCo, the stage's weight buffers (one per layer and parameter group) are
  /// assigned round-robin to `fragments` fragments, the strided pattern of [Douillard et al. 2025].
  /// The slice then covers only the fragment with index `fragment`.
  SiteShare(StageWriter& writer, const Step& step, const StageBuffers& buffers,
            std::int64_t fragment = 0, std::int64_t fragments = 1, bool of_gradients = false);
  /// Returns the slice of the gradients that this rank exchanges with other groups of replicas
  /// (sites), after the gradients have been reduced within its own group.
  static SiteShare of_gradients(StageWriter& writer, const Step& step,
                                const StageBuffers& buffers) {
    return {writer, step, buffers, 0, 1, true};
  }

  std::int64_t elements() const { return elements_; }
  Bytes size(Dtype dtype) const { return Bytes(elements_ * size_of(dtype)); }

  /// Copies `from` to `to`, casting if their dtypes differ.
  void copy(BufferId from, BufferId to);
  /// Emits the elementwise kernel z = a x + b y on fp32 buffers; z may alias x or y.
  void blend(double a, BufferId x, double b, BufferId y, BufferId z);
  /// All-gathers the updated weight slices among the ranks of this group of replicas (site).
  void spread();
  /// Makes the CPU wait for the optimizer's all-gathers of the weights, which run on other streams.
  void wait_for_weights();

 private:
  struct Piece {
    /// This rank's slice of one contiguous range of the flat fp32 weight buffer.
    View weights;
    /// The entire contiguous range of fp32 weights that contains the slice `weights`. Meaningful
    /// only if this rank stores the range unsharded.
    View all;
    /// The 16-bit copies of this rank's weight slice (`weights`) and of the entire weight range
    /// (`all`).
    View rounded, all_rounded;
    /// The offset and length of this slice, in elements, within the concatenation of all this
    /// rank's slices.
    std::int64_t first = 0, count = 0;
  };

  /// This rank's slices of all weights that are sharded over one process group.
  struct Set {
    const WeightBuffers* like = nullptr;
    std::vector<Piece> pieces = {};
    std::int64_t parameters = 0;
  };

  View view(BufferId buffer, const Piece& piece) const;
  void spread(const Set& set);
  void round(const Set& set, View Piece::*from, View Piece::*to, std::int64_t elements);
  void gather(const Set& set, View Piece::*from, View Piece::*to, Dtype dtype);

  StageWriter& writer_;
  const Step& step_;
  std::array<Set, 2> sets_;  ///< the dense weights, then the expert weights
  std::int64_t elements_ = 0;
  EventId gathered_;
  bool has_gradients_ = false;
};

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
