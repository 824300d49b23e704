// The lengths of the responses of one RL step: a log-normal distribution that is clipped at a
// limit.
//
// In units of the limit, a length is min(X, 1) with ln X ~ N(mu, sigma^2). With the normal CDF Phi:
//
//   clip ratio = P(X >= 1) = Phi(mu / sigma)
//   mean       = exp(mu + sigma^2 / 2) Phi(-mu / sigma - sigma) + clip ratio
//
// The first term of the mean is the log-normal's partial expectation below 1. Bisection finds mu
// from the mean, and sigma from the clip ratio if that is known. If the distribution clips too few
// responses, the missing ones are placed at the limit. The n lengths are the quantiles at (i + 1/2)
// / n, so the longest, which decides when generation ends, has no sampling noise.
#pragma once

#include <cstdint>
#include <optional>
#include <vector>

namespace stepcast {

struct ResponseLengths {
  double mean = 0;
  std::int64_t max = 0;
  std::optional<double> clip_ratio = {};  ///< the share of responses that reach `max`
  std::int64_t longest = 0;               ///< the longest response of a usual step; 0: not known
};

/// Returns the lengths of `prompts` x `samples` responses, those of one prompt together. They are
/// quantiles of the distribution, and the samples of a prompt have similar ones.
std::vector<std::int64_t> response_lengths(const ResponseLengths& lengths, std::int64_t prompts,
                                           std::int64_t samples);

}  // namespace stepcast
