#include "sim/apps/rl/generation/rollout.h"

#include <algorithm>
#include <bit>
#include <cmath>
#include <functional>
#include <optional>
#include <queue>
#include <utility>

namespace stepcast {
namespace {

/// Returns the histogram bucket (DecodeGroup) of a decoding batch size, based on its three leading
/// bits. Sizes below 8 have a bucket each, and the sizes within any other bucket differ by less
/// than 25 %.
std::size_t group_of(std::int64_t batch) {
  const auto size = static_cast<std::uint64_t>(batch);
  const auto shift =
      static_cast<std::size_t>(std::max<int>(static_cast<int>(std::bit_width(size)) - 3, 0));
  return 4 * shift + (size >> shift);
}

/// Returns the number of generated tokens after which a sequence's KV cache stops growing in
/// sliding-window layers. The `samples` responses to a prompt share the prompt's cache entries, so
/// each is charged for 1 / samples of the prompt.
std::int64_t tokens_to_fill_window(const CacheUse& use, std::int64_t prompt, std::int64_t samples) {
  return use.window - std::min(prompt, use.window) / samples;
}

/// The iteration in which each of some sequences has an event. A removed entry stays in the heap
/// until it reaches the top.
class SequenceEvents {
 public:
  explicit SequenceEvents(std::size_t sequences) : due_(sequences) {}

  std::int64_t size() const { return size_; }
  bool has(std::size_t sequence) const { return due_[sequence].has_value(); }
  /// Returns the earliest iteration and its sequence. There must be an event.
  std::pair<std::int64_t, std::size_t> first() {
    while (due_[heap_.top().second] != heap_.top().first) heap_.pop();
    return heap_.top();
  }
  void add(std::int64_t iteration, std::size_t sequence) {
    due_[sequence] = iteration;
    heap_.emplace(iteration, sequence);
    ++size_;
  }
  void remove(std::size_t sequence) { size_ -= std::exchange(due_[sequence], {}) ? 1 : 0; }

 private:
  using Event = std::pair<std::int64_t, std::size_t>;
  std::vector<std::optional<std::int64_t>> due_;
  std::priority_queue<Event, std::vector<Event>, std::greater<>> heap_;
  std::int64_t size_ = 0;
};

/// Simulates continuous batching by jumping from event to event. An event occurs when a sequence
/// completes, is preempted, or fills its sliding window. Sequences are admitted in the order of
/// their indices, so the newest sequence has the highest index.
class Scheduler {
 public:
  Scheduler(std::span<const std::int64_t> responses, std::int64_t prompt, std::int64_t samples,
            const BatchLimits& limits)
      : responses_(responses),
        prompt_(prompt),
        samples_(static_cast<std::size_t>(samples)),
        limits_(limits),
        own_window_(tokens_to_fill_window(limits.use, prompt, samples)),
        offsets_(responses.size()),
        sharers_(responses.size() / samples_ + 1),
        ends_(responses.size()),
        filling_(responses.size()) {
    for (std::size_t i = responses.size(); i-- > 0;) waiting_.push_back(i);
  }

  BatchSchedule run() && {
    for (admit(); batch() > 0; admit()) {
      decode_until_a_completion();
      while (batch() > 0 && ends_.first().first == now_) stop(ends_.first().second);
    }
    std::erase_if(schedule_.groups, [](const DecodeGroup& group) { return group.iterations == 0; });
    for (DecodeGroup& group : schedule_.groups) {
      group.sequences /= group.iterations;
      group.context_tokens /= group.iterations;
    }
    return std::move(schedule_);
  }

 private:
  std::int64_t batch() const { return ends_.size(); }
  /// Returns the KV cache space, in tokens, that `generated` tokens occupy if sliding-window layers
  /// store only `in_window` of them.
  double taken_by(std::int64_t generated, std::int64_t in_window) const {
    return static_cast<double>(generated) -
           limits_.use.windowed_share * static_cast<double>(generated - in_window);
  }
  double taken_by_prompt() const { return limits_.use.of_tokens(static_cast<double>(prompt_)); }
  /// Returns by how much the KV cache usage grows per iteration, in tokens.
  double growth() const { return taken_by(batch(), filling_.size()); }
  double free_tokens() const {
    return static_cast<double>(limits_.cache_tokens) -
           static_cast<double>(prompts_) * taken_by_prompt() - taken_by(generated_, in_windows_) -
           static_cast<double>(batch()) * limits_.use.state;
  }

  void admit() {
    while (!waiting_.empty() && batch() < limits_.max_sequences) {
      const std::size_t next = waiting_.back();
      const bool adds_prompt = sharers_[next / samples_] == 0;
      const std::int64_t generated = offsets_[next], in_window = std::min(generated, own_window_);
      const double for_prompt = adds_prompt ? taken_by_prompt() : 0;
      // The KV cache must also have space for the next token of every running sequence and of the
      // sequence being admitted.
      const double needed =
          for_prompt + taken_by(generated, in_window) + limits_.use.state + growth() + 1;
      if (batch() > 0 && needed > free_tokens()) return;
      waiting_.pop_back();
      ++sharers_[next / samples_];
      prompts_ += adds_prompt ? 1 : 0;
      generated_ += generated;
      in_windows_ += in_window;
      const auto first = static_cast<double>(adds_prompt ? 0 : prompt_);
      const auto end = static_cast<double>(prompt_ + generated);
      schedule_.prefill_tokens += end - first;
      schedule_.prefill_scores += (end * end - first * first) / 2;
      offsets_[next] = generated - now_;
      admitted_.push_back(next);
      ends_.add(responses_[next] - offsets_[next], next);
      if (generated < own_window_) filling_.add(own_window_ - offsets_[next], next);
    }
  }

  void stop(std::size_t sequence) {
    ends_.remove(sequence);
    filling_.remove(sequence);
    offsets_[sequence] += now_;
    generated_ -= offsets_[sequence];
    in_windows_ -= std::min(offsets_[sequence], own_window_);
    if (--sharers_[sequence / samples_] == 0) --prompts_;
  }

  /// Simulates decoding until a sequence completes. Whenever the KV cache is full, preempts the
  /// newest running sequence.
  void decode_until_a_completion() {
    while (true) {
      const std::int64_t end = ends_.first().first;
      const std::int64_t next_event =
          filling_.size() == 0 ? end : std::min(end, filling_.first().first);
      const std::int64_t wanted = next_event - now_;
      const bool fits =
          batch() == 1 || growth() == 0 || growth() * static_cast<double>(wanted) <= free_tokens();
      decode(fits ? wanted : std::llround(std::floor(std::max(free_tokens(), 0.0) / growth())));
      if (now_ == end) return;
      if (fits) continue;
      while (!ends_.has(admitted_.back())) admitted_.pop_back();
      waiting_.push_back(admitted_.back());
      admitted_.pop_back();
      stop(waiting_.back());
      ++schedule_.preemptions;
    }
  }

  void decode(std::int64_t iterations) {
    const std::size_t index = group_of(batch());
    if (index >= schedule_.groups.size()) schedule_.groups.resize(index + 1);
    const auto count = static_cast<double>(iterations), size = static_cast<double>(batch());
    DecodeGroup& group = schedule_.groups[index];
    group.iterations += count;
    group.sequences += count * size;
    group.context_tokens +=
        count * (static_cast<double>(batch() * prompt_ + generated_) + size * count / 2);
    now_ += iterations;
    generated_ += iterations * batch();
    in_windows_ += iterations * filling_.size();
    while (filling_.size() > 0 && filling_.first().first == now_)
      filling_.remove(filling_.first().second);
  }

  std::span<const std::int64_t> responses_;
  std::int64_t prompt_;
  std::size_t samples_;
  BatchLimits limits_;
  std::int64_t own_window_;
  /// Encodes how many tokens sequence i has generated: offsets_[i] while it waits, and offsets_[i]
  /// + now_ while it runs. A decoding iteration then only advances now_, instead of updating every
  /// sequence.
  std::vector<std::int64_t> offsets_;
  /// For each prompt, the number of running sequences that share it.
  std::vector<std::int64_t> sharers_;
  std::vector<std::size_t> waiting_;   ///< a stack of sequences; the last is admitted next
  std::vector<std::size_t> admitted_;  ///< running and complete sequences, in ascending order
  SequenceEvents ends_;                ///< when each running sequence will complete
  SequenceEvents filling_;  ///< when its sliding window will be full, unless it already is
  /// `now_` is the current decoding iteration, and `prompts_` is the number of prompts in the KV
  /// cache. `generated_` counts the tokens that the running sequences have generated, and
  /// `in_windows_` counts how many of those the sliding-window layers still store.
  std::int64_t now_ = 0, prompts_ = 0, generated_ = 0, in_windows_ = 0;
  BatchSchedule schedule_;
};

}  // namespace

BatchSchedule schedule_batches(std::span<const std::int64_t> responses, std::int64_t prompt_tokens,
                               std::int64_t samples, const BatchLimits& limits) {
  return Scheduler(responses, prompt_tokens, samples, limits).run();
}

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
    all.push_back(
        {.work = decoder_.prefill(schedule.prefill_scores / std::max(schedule.prefill_tokens, 1.0)),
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
