// Simulates continuous batching in one inference engine [Kwon et al. 2023, vLLM]. The engine admits
// sequences while its KV cache has space. When the cache is full, it preempts the newest sequence,
// and later prefills that sequence again. The order of these events does not depend on how long
// iterations take, so the schedule is computed without timing them.
//
// Every iteration extends each running sequence by one token, so the scheduler counts iterations
// and jumps from event to event. During n iterations, b sequences that start with a total of C
// tokens of context read about n (C + b n / 2) tokens. An iteration's time is nearly linear over a
// narrow range of batch sizes, so only the mean batch size and mean context length of each range
// are kept (DecodeGroup).
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/apps/rl/generation/kv_cache.h"

namespace stepcast {

struct BatchLimits {
  std::int64_t cache_tokens = 0;  ///< the KV cache's capacity; the longest sequence must fit
  std::int64_t max_sequences = 0;
  CacheUse use = {};
};

/// Summarizes the decoding iterations whose batch sizes fall in one narrow range.
struct DecodeGroup {
  double iterations = 0;
  double sequences = 0;  ///< the mean batch size
  /// The mean number of cached tokens that attention reads per iteration, over the whole batch.
  double context_tokens = 0;
};

struct BatchSchedule {
  std::vector<DecodeGroup> groups;  ///< the smallest batches first
  double prefill_tokens = 0;
  std::int64_t preemptions = 0;
};

/// Simulates the batching of a set of requests. `responses` has each response's length in tokens,
/// in submission order. Every `samples` consecutive responses have the same prompt of
/// `prompt_tokens` tokens, and share its KV cache entries.
BatchSchedule schedule_batches(std::span<const std::int64_t> responses, std::int64_t prompt_tokens,
                               std::int64_t samples, const BatchLimits& limits);

}  // namespace stepcast
