// The generation of all responses of a step by several engines, each with a share of the prompts.
//
// An engine's time is the sum over its groups of iterations (batching.h) of their number times the
// time of the mean iteration (decoder.h). Prefills count as separate iterations of kPrefillChunk
// tokens. Engines do not exchange requests, so the slowest one ends the phase.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/generation/decoder.h"

namespace stepcast {

struct RolloutRequests {
  std::span<const std::int64_t> responses;  ///< lengths in tokens, grouped by prompt
  std::int64_t prompt_tokens = 0;
  std::int64_t samples = 1;  ///< responses to one prompt
  std::int64_t engines = 1;
  std::int64_t max_num_seqs = 1;
};

struct RolloutTimes {
  Seconds slowest_engine, mean_engine;
  /// The time in which the slowest engine decodes at most a tenth of its largest batch.
  Seconds tail;
};

class Rollout {
 public:
  /// Schedules the requests. A cache that is too small for one sequence counts as large enough.
  Rollout(Decoder decoder, const RolloutRequests& requests);

  RolloutTimes times(const EngineCosts& costs) const;
  const Decoder& decoder() const { return decoder_; }
  std::int64_t preemptions() const { return preemptions_; }

 private:
  struct Repeated {
    Iteration work;
    double iterations = 0;
    bool is_tail = false;
  };

  Decoder decoder_;
  std::vector<std::vector<Repeated>> engines_;
  std::int64_t preemptions_ = 0;
};

}  // namespace stepcast
