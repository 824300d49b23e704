// What a rank exchanges with other sites: its equal part of the weights that its site holds, so
// that all of a site's network cards take part and every byte leaves a shard group once. Numbers
// are the fp32 ones, whose rounded copies 16-bit weights are.
#pragma once

#include <array>
#include <cstdint>
#include <vector>

#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"

namespace stepcast {

class SiteShare {
 public:
  /// Where a buffer is asked for: the weights themselves, or in a share of gradients those. All
  /// other buffers hold the share in one piece.
  static constexpr BufferId kWeights = kNone;

  /// Keeps the references. Of so many fragments only the one with this number: every so manieth
  /// part of the model, as layers lie in fragments that are far apart [Douillard et al. 2025].
  SiteShare(StageWriter& writer, const Step& step, const StageBuffers& buffers,
            std::int64_t fragment = 0, std::int64_t fragments = 1, bool of_gradients = false);
  /// Returns the same share of the gradients, which the site has summed.
  static SiteShare of_gradients(StageWriter& writer, const Step& step,
                                const StageBuffers& buffers) {
    return {writer, step, buffers, 0, 1, true};
  }

  std::int64_t elements() const { return elements_; }
  Bytes size(Dtype dtype) const { return Bytes(elements_ * size_of(dtype)); }

  /// to = from, in another type where theirs differ.
  void copy(BufferId from, BufferId to);
  /// z = a x + b y, all fp32; z may be x or y.
  void blend(double a, BufferId x, double b, BufferId y, BufferId z);
  /// The ranks of the site give each other the parts that they changed.
  void spread();
  /// The CPU waits for the optimizer's all-gathers of the weights, which run on other streams.
  void wait_for_weights();

 private:
  struct Piece {
    View weights;                       ///< this rank's part of a run, fp32
    View all;                           ///< the run, where this rank keeps all of it
    View rounded, all_rounded;          ///< the same of 16-bit weights
    std::int64_t first = 0, count = 0;  ///< in a buffer of the share
  };

  /// The pieces of weights that the same ranks shard.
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
  std::array<Set, 2> sets_;  ///< dense weights, experts
  std::int64_t elements_ = 0;
  EventId gathered_;
  bool has_gradients_ = false;
};

}  // namespace stepcast
