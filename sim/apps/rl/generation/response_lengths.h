// Generates the response lengths of one RL step from a log-normal distribution that is clipped at
// the length limit.
//
// As a fraction of the limit, a length is min(X, 1) with ln X ~ N(mu, sigma^2). With the normal CDF
// Phi:
//
//   clip ratio = P(X >= 1) = Phi(mu / sigma)
//   mean       = exp(mu + sigma^2 / 2) Phi(-mu / sigma - sigma) + clip ratio
//
// The first term of the mean is the log-normal's partial expectation below 1. Bisection finds mu
// from the mean, and sigma from the clip ratio if that is known. If the distribution's clip ratio
// is still too low, additional responses are given the maximum length. The n lengths are not random
// samples but the quantiles at (i + 1/2) / n. The longest response, which decides when generation
// ends, thus has no sampling noise.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace stepcast {

struct ResponseLengths {
  double mean = 0;
  std::int64_t max = 0;
  std::optional<double> clip_ratio = {};  ///< the share of responses that reach `max`
  /// The length of the longest response in a typical step, in tokens; 0 if unknown.
  std::int64_t longest = 0;
};

/// Returns the lengths in tokens of `prompts` x `samples` responses, grouped by prompt. The lengths
/// are evenly spaced quantiles of the distribution, assigned so that responses to the same prompt
/// have correlated lengths.
std::vector<std::int64_t> response_lengths(const ResponseLengths& lengths, std::int64_t prompts,
                                           std::int64_t samples);

}  // namespace stepcast
