// The slice of the weights that a rank exchanges with other sites. A site's ranks have equal
// slices, so all of its NICs are used and every byte leaves a shard group once. The values are the
// fp32 master weights, from which 16-bit weights are cast.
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
  /// As a buffer argument, denotes the weights themselves (or the gradients, in a share of
  /// gradients). Any other buffer holds the share contiguously.
  static constexpr BufferId kWeights = kNone;

  /// Keeps references to its arguments. Covers only fragment number `fragment` of `fragments`,
  /// which is every `fragments`-th part of the model (the strided pattern of [Douillard et al.
  /// 2025]).
  SiteShare(StageWriter& writer, const Step& step, const StageBuffers& buffers,
            std::int64_t fragment = 0, std::int64_t fragments = 1, bool of_gradients = false);
  /// Returns the corresponding share of the gradients, after their reduction within the site.
  static SiteShare of_gradients(StageWriter& writer, const Step& step,
                                const StageBuffers& buffers) {
    return {writer, step, buffers, 0, 1, true};
  }

  std::int64_t elements() const { return elements_; }
  Bytes size(Dtype dtype) const { return Bytes(elements_ * size_of(dtype)); }

  /// Copies `from` to `to`, casting if their dtypes differ.
  void copy(BufferId from, BufferId to);
  /// z = a x + b y, all fp32; z may be x or y.
  void blend(double a, BufferId x, double b, BufferId y, BufferId z);
  /// All-gathers the updated slices among the ranks of the site.
  void spread();
  /// The CPU waits for the optimizer's all-gathers of the weights, which run on other streams.
  void wait_for_weights();

 private:
  struct Piece {
    View weights;                       ///< this rank's slice of a run, fp32
    View all;                           ///< the whole run, if this rank holds it
    View rounded, all_rounded;          ///< the corresponding views of the 16-bit weights
    std::int64_t first = 0, count = 0;  ///< range in a buffer that holds the share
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
