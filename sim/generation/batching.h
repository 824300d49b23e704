// Continuous batching in one inference engine [Kwon et al. 2023, vLLM]. The engine admits sequences
// while its KV cache has space. When the cache is full, it preempts the newest sequence, and
// prefills that again later. The order of these events does not depend on times.
//
// Every iteration extends each running sequence by one token, so the scheduler counts iterations
// and jumps from event to event. During n iterations, b sequences that start with C tokens of
// context read about n (C + b n / 2) tokens. An iteration's time is nearly linear over a narrow
// range of batch sizes, so only the means of each range are kept (DecodeGroup).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/generation/kv_cache.h"

namespace stepcast {

struct BatchLimits {
  std::int64_t cache_tokens = 0;  ///< the KV cache's capacity; the longest sequence must fit
  std::int64_t max_sequences = 0;
  CacheUse use = {};
};

/// The decoding iterations of about one batch size.
struct DecodeGroup {
  double iterations = 0;
  double sequences = 0;       ///< the mean batch size
  double context_tokens = 0;  ///< the mean of the tokens that attention reads in an iteration
};

struct BatchSchedule {
  std::vector<DecodeGroup> groups;  ///< the smallest batches first
  double prefill_tokens = 0;
  std::int64_t preemptions = 0;
};

/// Schedules `responses`, their lengths in the order of submission. Each run of `samples` responses
/// shares the cache of a prompt of `prompt_tokens`.
BatchSchedule schedule_batches(std::span<const std::int64_t> responses, std::int64_t prompt_tokens,
                               std::int64_t samples, const BatchLimits& limits);

}  // namespace stepcast
