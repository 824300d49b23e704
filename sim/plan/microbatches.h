// Models the microbatches that a data loader forms from variable-length samples (training.lengths).
//
// A simulated program uses the same shape for all of its microbatches. By default this is the
// largest shape of the run, which determines peak memory. The step time is interpolated from a few
// representative shapes (MicrobatchMix).
#pragma once

#include <memory>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/length_distribution.h"
#include "sim/plan/plan.h"

namespace stepcast {

bool has_lengths(const Training& training);
/// Returns whether the amount of work can vary between the microbatches of `training`. If so, one
/// simulation does not give the step time, because lower() builds programs for a single shape.
bool microbatches_differ(const Training& training);

/// Returns the distribution of sequence lengths. `training.lengths` must be set.
std::shared_ptr<const LengthDistribution> length_distribution(const Training& training);

/// Validates `training.lengths` and returns the problems found. The functions below may be called
/// only if there are no problems.
std::vector<Problem> check_lengths(const Plan& plan, const Training& training);

/// Averages that describe one sequence (row) of a batch.
struct SequenceContent {
  /// The number of data set samples consumed per sequence, including samples that the data loader
  /// drops.
  double samples = 1;
  double tokens = 0;  ///< the number of tokens, without padding
  /// The attention context length, averaged over non-padding tokens. It is the length of a token's
  /// own sample, or of the entire sequence with Batching::kConcatenated.
  double attended = 0;
};
SequenceContent sequence_content(const Training& training);

/// Returns the microbatch shape that lower() uses when it builds the programs for `training`.
MicrobatchShape lowered_shape(const Plan& plan, const Training& training);
/// Returns `training` with microbatches that all have `shape`.
Training with_shape(Training training, const MicrobatchShape& shape);
/// Returns a copy of `training` for computing a lower bound on the step time. With any plan, its
/// microbatches are all slightly smaller than the average microbatch. This gives a lower bound
/// because a microbatch's time is approximately convex in its work.
Training with_lower_bound_shapes(Training training);

enum class MixDetail : std::uint8_t {
  kFull,  ///< up to eight shapes, from the smallest microbatch to the largest
  /// Two shapes: the averages of the microbatches with less and with more work than the mean. They
  /// are enough to compare plans, but a reported time must come from kFull.
  kCoarse,
};

/// A few representative microbatch shapes. The time of any microbatch of the run is interpolated
/// between their times.
struct MicrobatchMix {
  /// A sampled microbatch. Its time is interpolated between shapes[below], with the weight 1 -
  /// `upper`, and the next shape, with the weight `upper`. With MixDetail::kCoarse, `upper` can be
  /// outside [0, 1], which extrapolates.
  struct Drawn {
    std::size_t below = 0;
    double upper = 0;
  };

  std::vector<MicrobatchShape> shapes;  ///< in ascending order of their FLOPs
  /// Each shape's interpolation weight, averaged over `drawn`; the weights sum to 1.
  std::vector<double> shares;
  std::vector<Drawn> drawn;
  double mean_seq_len = 0;  ///< the mean sequence length, including padding
};
/// Samples microbatches from the length distribution `training.lengths`, which must be set and
/// supplies the random seed. Returns a few representative shapes, and the weights that interpolate
/// each sampled microbatch between those shapes.
MicrobatchMix microbatch_mix(const Model& model, const Plan& plan, const Training& training,
                             MixDetail detail = MixDetail::kFull);

}  // namespace stepcast
