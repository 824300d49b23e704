// The microbatches that a data loader forms from samples of unequal length (training.lengths).
// Programs have one shape for all microbatches. By default it is the largest of the run, which
// decides memory; the time of a step is interpolated between the few shapes of a MicrobatchMix.
#pragma once

#include <memory>
#include <vector>

#include "sim/model/model.h"
#include "sim/plan/length_distribution.h"
#include "sim/plan/plan.h"

namespace stepcast {

bool has_lengths(const Training& training);
/// Returns whether the microbatches of `training` can differ in their work, so that simulating the
/// programs that lower() builds for it does not give the step time.
bool microbatches_differ(const Training& training);

/// Returns the distribution of the sequences of `training`, which must have lengths.
std::shared_ptr<const LengthDistribution> length_distribution(const Training& training);

/// Returns the rules that the lengths of `training` break. The functions below require that there
/// are none.
std::vector<Problem> check_lengths(const Plan& plan, const Training& training);

/// The average content of one sequence of a batch.
struct SequenceContent {
  double samples = 1;   ///< samples read from the data set, including dropped ones
  double tokens = 0;    ///< the number of tokens, without padding
  double attended = 0;  ///< the length of the sample or sequence within which a real token attends
};
SequenceContent sequence_content(const Training& training);

/// Returns the shape for which lower() builds the programs of `training`.
MicrobatchShape lowered_shape(const Plan& plan, const Training& training);
/// Returns `training` with microbatches that all have `shape`.
Training with_shape(Training training, const MicrobatchShape& shape);
/// Returns `training` with microbatches that are somewhat smaller than the mean one under any plan.
/// Time is about convex in a microbatch's work, so their step time is a lower bound.
Training with_lower_bound_shapes(Training training);

/// A few representative microbatch shapes. The time of any microbatch of the run is interpolated
/// between their times.
struct MicrobatchMix {
  /// A sampled microbatch. Its time is interpolated between shapes[below], with the weight 1 -
  /// `upper`, and the next shape, with the weight `upper`.
  struct Drawn {
    std::size_t below = 0;
    double upper = 0;
  };

  std::vector<MicrobatchShape> shapes;  ///< in ascending order of their FLOPs
  std::vector<double> shares;           ///< the mean weight of each shape; they add up to 1
  std::vector<Drawn> drawn;
  double mean_seq_len = 0;  ///< the mean sequence length, including padding
};
/// Samples microbatches from training.lengths, which must be set, using its seed. Returns their
/// representative shapes and interpolation weights.
MicrobatchMix microbatch_mix(const Model& model, const Plan& plan, const Training& training);

}  // namespace stepcast
