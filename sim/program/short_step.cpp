#include "sim/program/short_step.h"

#include <algorithm>
#include <optional>
#include <span>

#include "sim/program/instances.h"

namespace stepcast {
namespace {

/// The minimum number of steady-state periods to keep. The short step also keeps at least one
/// period more than the lifetime of any microbatch.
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

/// The periods that the short step omits.
struct OmittedPeriods {
  std::size_t begin = 0;    ///< position of the first omitted call
  std::size_t length = 0;   ///< calls per period
  std::size_t advance = 0;  ///< microbatches per period
  std::size_t count = 0;
};

/// Looks for a repeating sequence of calls around the middle of the step, and returns the periods
/// that can be omitted. `lifetime` is the largest distance between the first and the last call of
/// any microbatch.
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

/// Returns whether every microbatch of the full step maps to a microbatch in `kept` that has the
/// same number of calls. This is false if renumbering gave two microbatches the same number.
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
