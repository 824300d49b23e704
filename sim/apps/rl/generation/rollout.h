// Estimates the time to generate all responses of an RL step, with the prompts divided among
// several inference engines.
//
// An engine's decoding iterations are grouped by batch size (batching.h). Each group takes its
// number of iterations times the duration of its average iteration (decoder.h). Prefills count as
// separate iterations of kPrefillChunk tokens. Engines do not exchange requests, so generation ends
// when the slowest engine finishes.
#pragma once

#include <cstdint>
#include <span>
#include <vector>

#include "sim/apps/rl/generation/decoder.h"

namespace stepcast {

struct RolloutRequests {
  /// Each response's length in tokens. The responses to one prompt are consecutive.
  std::span<const std::int64_t> responses;
  std::int64_t prompt_tokens = 0;
  std::int64_t samples = 1;  ///< the number of responses per prompt
  std::int64_t engines = 1;
  std::int64_t max_num_seqs = 1;
};

struct RolloutTimes {
  Seconds slowest_engine, mean_engine;
  /// The long tail of generation: the time during which the slowest engine's batch size is at most
  /// a tenth of its peak.
  Seconds tail;
};

class Rollout {
 public:
  /// Divides the requests among the engines, and simulates their batching. If the KV cache cannot
  /// hold the longest sequence, it is treated as just large enough to hold it.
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
