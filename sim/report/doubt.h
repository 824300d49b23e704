// Uncertainty of a comparison between plans. Their order can be more certain than either step time,
// because one profile times the kernels of both, so their errors are correlated.
#pragma once

namespace stepcast {

/// Threshold for a statistical tie: a plan ties with the one predicted to be best if it has at
/// least this probability of really being better.
inline constexpr double kTiedFrom = 0.1;

/// The relative standard deviation of the prediction error that is specific to one parallelism
/// plan, excluding the error that all plans for one model and cluster share. It was measured on 97
/// published runs of Megatron-DeepSpeed on 64 to 512 A100, as the 68th percentile of ln(predicted /
/// measured) after subtracting the mean over those plans. Only models with at least four plans were
/// counted.
inline constexpr double kOwnSigma = 0.036;

/// The predicted result and uncertainty of one of several parallelism plans that are compared for
/// one model and cluster.
struct Contender {
  double figure = 0;               ///< the compared metric; lower is better
  double communication_share = 0;  ///< copied from Report::communication_share
  /// Relative standard deviations of the errors that all plans share: those in the modeled costs of
  /// the training software and of the network.
  double stack_sigma = 0, network_sigma = 0;
};

/// Returns the probability that `plan` is better than `best`, whose predicted metric must be no
/// higher. With predicted step times t, and s_ij the fraction of step i that depends on input j,
/// whose uncertainty is sigma_j:
///   ln(T_i / T_k) = ln(t_i / t_k) +- sqrt(sum_j (s_ij - s_kj)^2 sigma_j^2 + 2 sigma_own^2)
double chance_of_better(const Contender& best, const Contender& plan);

}  // namespace stepcast
