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

std::vector<MicrobatchCalls> calls_by_microbatch(const Program& program) {
  std::vector<MicrobatchCalls> microbatches(called_microbatches(program));
  for (std::uint32_t position = 0; const Call& call : program.calls) {
    MicrobatchCalls& own = microbatches[call.microbatch];
    if (own.count++ == 0) own.first = position;
    own.last = position++;
  }
  return microbatches;
}

/// Finds the pipeline's steady state, a sequence of calls that repeats around the middle of the
/// step. `microbatches` are those of `calls`.
std::optional<SteadyState> find_periods(std::span<const Call> calls,
                                        std::span<const MicrobatchCalls> microbatches) {
  std::size_t lifetime = 0;
  for (const MicrobatchCalls& own : microbatches)
    lifetime = std::max<std::size_t>(lifetime, own.last - own.first);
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
      return SteadyState{.begin = begin,
                         .end = end + length,
                         .length = length,
                         .advance = advance,
                         .spare = (end - begin - kept) / length + 1};
    compared += end - begin;
  }
  return std::nullopt;
}

/// Checks the shortened call list `kept`. Shortening renumbers the later microbatches; each
/// microbatch of the full step must still have the same number of calls under its new number.
/// Returns false otherwise, for example if two microbatches were merged by getting the same number.
bool has_counterparts(std::span<const MicrobatchCalls> microbatches, std::span<const Call> kept,
                      const SteadyState& steady, std::size_t count) {
  // The last period counts as kept, since later calls may belong to its microbatch.
  const std::size_t cut = steady.end - (count + 1) * steady.length;
  std::vector<std::uint32_t> counts(microbatches.size());
  for (const Call& call : kept) ++counts[call.microbatch];
  for (std::size_t id = 0; id < microbatches.size(); ++id) {
    const MicrobatchCalls& own = microbatches[id];
    const std::size_t periods =
        own.last < cut ? 0 : std::min(count, (own.last - cut) / steady.length + 1);
    if (own.count > 0 && counts[id - periods * steady.advance] != own.count) return false;
  }
  return true;
}

}  // namespace

std::optional<SteadyState> find_steady_state(const Program& program) {
  return find_periods(program.calls, calls_by_microbatch(program));
}

std::optional<std::vector<Call>> without_periods(const Program& program, const SteadyState& steady,
                                                 std::size_t count) {
  const std::span<const Call> calls = program.calls;
  std::vector<Call> kept(std::from_range, calls.first(steady.end - count * steady.length));
  const auto shift = static_cast<std::uint32_t>(count * steady.advance);
  for (const Call& call : calls.subspan(steady.end)) {
    if (call.microbatch < shift) return std::nullopt;
    kept.push_back({.block = call.block, .microbatch = call.microbatch - shift});
  }
  if (!has_counterparts(calls_by_microbatch(program), kept, steady, count)) return std::nullopt;
  return kept;
}

ShortStep short_step(const Program& program) {
  auto calls = find_steady_state(program).and_then(
      [&](const SteadyState& steady) { return without_periods(program, steady, steady.spare); });
  ShortStep step{.calls = std::move(calls).value_or(program.calls),
                 .is_called = std::vector<std::uint8_t>(program.blocks.size())};
  for (const Call& call : step.calls) {
    step.num_microbatches = std::max(step.num_microbatches, call.microbatch + 1);
    step.is_called[call.block] = 1;
  }
  return step;
}

}  // namespace stepcast
