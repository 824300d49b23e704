#include "sim/program/short_step.h"

#include <algorithm>
#include <optional>
#include <span>

#include "sim/program/instances.h"

namespace stepcast {
namespace {

/// The minimum number of repetitions (periods) of the pipeline's steady state that a shortened step
/// keeps. The kept calls must also span one period more than any microbatch does from its first
/// call to its last.
constexpr std::size_t kLeastPeriods = 3;

/// The positions of the first and last call of a microbatch, and the number of its calls.
struct MicrobatchCalls {
  std::uint32_t first = 0, last = 0, count = 0;
};

std::vector<MicrobatchCalls> calls_by_microbatch(std::span<const Call> calls,
                                                 std::size_t num_microbatches) {
  std::vector<MicrobatchCalls> microbatches(num_microbatches);
  for (std::uint32_t position = 0; const Call& call : calls) {
    MicrobatchCalls& own = microbatches[call.microbatch];
    if (own.count++ == 0) own.first = position;
    own.last = position++;
  }
  return microbatches;
}

/// In the steady state of a pipeline, a sequence of calls (a period) repeats. This struct describes
/// the consecutive periods that are removed to shorten the step.
struct OmittedPeriods {
  std::size_t begin = 0;   ///< position of the first omitted call
  std::size_t length = 0;  ///< the number of calls in one repetition of the steady state
  /// The number of microbatches in one repetition of the steady-state call sequence.
  std::size_t advance = 0;
  std::size_t count = 0;
};

/// Finds the pipeline's steady state, a sequence of calls that repeats around the middle of the
/// step, and returns the repetitions that can be omitted. `lifetime` is the largest distance in
/// `calls` between the first and the last call of any microbatch.
std::optional<OmittedPeriods> find_periods(std::span<const Call> calls, std::size_t lifetime) {
  const std::size_t middle = calls.size() / 2;
  // The number of calls compared so far, which is capped to keep the search linear.
  std::size_t compared = 0;
  for (std::size_t length = 1; compared < calls.size(); ++length) {
    const std::size_t kept = std::max(lifetime + length, kLeastPeriods * length);
    if (kept + length > calls.size()) break;
    const Call& next = calls[middle + length];
    if (next.block != calls[middle].block || next.microbatch <= calls[middle].microbatch) continue;
    const std::size_t advance = next.microbatch - calls[middle].microbatch;
    const auto repeats = [&](std::size_t call) {
      return calls[call + length].block == calls[call].block &&
             calls[call + length].microbatch == calls[call].microbatch + advance;
    };
    std::size_t begin = middle, end = middle;
    while (end + length < calls.size() && repeats(end)) ++end;
    while (begin > 0 && repeats(begin - 1)) --begin;
    if (end - begin >= kept)
      return OmittedPeriods{.begin = begin + kept,
                            .length = length,
                            .advance = advance,
                            .count = (end - begin - kept) / length + 1};
    compared += end - begin;
  }
  return std::nullopt;
}

/// Checks the shortened call list `kept`. Shortening renumbers the later microbatches; each
/// microbatch of the full step must still have the same number of calls under its new number.
/// Returns false otherwise, for example if two microbatches were merged by getting the same number.
bool has_counterparts(std::span<const MicrobatchCalls> microbatches, std::span<const Call> kept,
                      const OmittedPeriods& omitted) {
  std::vector<std::uint32_t> counts(microbatches.size());
  for (const Call& call : kept) ++counts[call.microbatch];
  for (std::size_t id = 0; id < microbatches.size(); ++id) {
    const MicrobatchCalls& own = microbatches[id];
    const std::size_t periods =
        own.last < omitted.begin
            ? 0
            : std::min(omitted.count, (own.last - omitted.begin) / omitted.length + 1);
    if (own.count > 0 && counts[id - periods * omitted.advance] != own.count) return false;
  }
  return true;
}

std::vector<Call> shortened(const Program& program) {
  const std::vector<Call>& calls = program.calls;
  const std::vector<MicrobatchCalls> microbatches =
      calls_by_microbatch(calls, called_microbatches(program));
  std::uint32_t lifetime = 0;
  for (const MicrobatchCalls& own : microbatches)
    lifetime = std::max(lifetime, own.last - own.first);
  const std::optional<OmittedPeriods> omitted = find_periods(calls, lifetime);
  if (!omitted) return calls;
  std::vector<Call> kept(calls.data(), calls.data() + omitted->begin);
  const auto shift = static_cast<std::uint32_t>(omitted->count * omitted->advance);
  kept.reserve(calls.size() - omitted->count * omitted->length);
  for (const Call& call :
       std::span(calls).subspan(kept.size() + omitted->count * omitted->length)) {
    if (call.microbatch < shift) return calls;
    kept.push_back({.block = call.block, .microbatch = call.microbatch - shift});
  }
  if (!has_counterparts(microbatches, kept, *omitted)) return calls;
  return kept;
}

}  // namespace

ShortStep short_step(const Program& program) {
  ShortStep step{.calls = shortened(program),
                 .is_called = std::vector<std::uint8_t>(program.blocks.size())};
  for (const Call& call : step.calls) {
    step.num_microbatches = std::max(step.num_microbatches, call.microbatch + 1);
    step.is_called[call.block] = 1;
  }
  return step;
}

}  // namespace stepcast
