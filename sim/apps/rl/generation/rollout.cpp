#include "sim/apps/rl/generation/rollout.h"

#include <algorithm>
#include <cmath>
#include <utility>

#include "sim/apps/rl/generation/batching.h"

namespace stepcast {

Rollout::Rollout(Decoder decoder, const RolloutRequests& requests) : decoder_(std::move(decoder)) {
  const std::int64_t count = std::ssize(requests.responses);
  const std::int64_t engines = std::min(requests.engines, count);
  const double longest = decoder_.cache_use().of_sequence(
      static_cast<double>(requests.prompt_tokens + std::ranges::max(requests.responses)));
  const BatchLimits limits{
      .cache_tokens = std::max<std::int64_t>(decoder_.cache_tokens(), std::llround(longest)),
      .max_sequences = requests.max_num_seqs,
      .use = decoder_.cache_use()};
  for (std::int64_t engine = 0; engine < engines; ++engine) {
    const auto first = static_cast<std::size_t>(engine * count / engines);
    const auto end = static_cast<std::size_t>((engine + 1) * count / engines);
    const BatchSchedule schedule =
        schedule_batches(requests.responses.subspan(first, end - first), requests.prompt_tokens,
                         requests.samples, limits);
    preemptions_ += schedule.preemptions;
    std::vector<Repeated>& all = engines_.emplace_back();
    all.push_back({.work = decoder_.iteration(0, 0, kPrefillChunk),
                   .iterations = schedule.prefill_tokens / kPrefillChunk});
    for (const DecodeGroup& group : schedule.groups)
      all.push_back({.work = decoder_.iteration(group.sequences, group.context_tokens),
                     .iterations = group.iterations,
                     .is_tail = 10 * group.sequences <= schedule.groups.back().sequences});
  }
}

RolloutTimes Rollout::times(const EngineCosts& costs) const {
  RolloutTimes times;
  for (const std::vector<Repeated>& engine : engines_) {
    Seconds all, tail;
    for (const auto& [work, iterations, is_tail] : engine) {
      const Seconds time = decoder_.time(work, costs) * iterations;
      all += time;
      if (is_tail) tail += time;
    }
    times.mean_engine += all / static_cast<double>(engines_.size());
    if (all <= times.slowest_engine) continue;
    times.slowest_engine = all;
    times.tail = tail;
  }
  return times;
}

}  // namespace stepcast
