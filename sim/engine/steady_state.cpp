#include "sim/engine/steady_state.h"

#include <algorithm>
#include <numeric>

#include "sim/program/short_step.h"

namespace stepcast {
namespace {

/// One in kRoundsPerKept rounds of the steady state remains, within these limits. Two are measured,
/// and it settles in the others, which takes longest if the GPUs wait for their CPUs.
constexpr std::size_t kRoundsPerKept = 7, kLeastKept = 3, kMostKept = 6;
/// A shortened step that turns out not to be steady is wasted, so it must save this share of calls.
constexpr double kLeastSaving = 1.0 / 3;
/// A step with fewer ops takes less time to simulate than to prepare.
constexpr std::size_t kLeastOps = 100'000;

/// Returns whether all participants of each channel have equally many transfers on it.
bool have_partners(const Job& job, const ShortenedJob& shortened, const FoldedChannels& folded) {
  const auto uses = [&](const ChannelClass::Participant& member) {
    const Rank rank = folded.quotient().ranks.representative[member.rank_class];
    return shortened.programs[job.ranks[rank].program].uses(member.port);
  };
  return std::ranges::all_of(folded.classes(), [&](const ChannelClass& channel) {
    return std::ranges::adjacent_find(channel.participants, std::not_equal_to(), uses) ==
           channel.participants.end();
  });
}

}  // namespace

std::size_t count_ops(const Job& job) {
  std::size_t ops = 0;
  for (const Program& program : job.programs)
    for (const Call& call : program.calls) ops += program.blocks[call.block].ops.size();
  return ops;
}

std::optional<ShortenedJob> shorten(const Job& job, const std::vector<ProgramIndex>& programs,
                                    const FoldedChannels& folded) {
  if (job.steps_overlap || count_ops(job) < kLeastOps) return std::nullopt;
  std::vector<SteadyState> states;
  std::size_t round = job.programs.size();  // in microbatches
  for (const Program& program : job.programs) {
    const std::optional<SteadyState> steady = find_steady_state(program);
    if (!steady) return std::nullopt;
    round = std::lcm(round, states.emplace_back(*steady).advance);
  }
  std::size_t rounds = kNone;
  for (const SteadyState& steady : states)
    rounds = std::min(rounds, (steady.end - steady.begin) / steady.length * steady.advance / round);
  if (rounds <= kLeastKept) return std::nullopt;
  rounds -= std::clamp(rounds / kRoundsPerKept, kLeastKept, kMostKept);
  ShortenedJob shortened;
  double all = 0, kept = 0;
  for (std::size_t id = 0; id < states.size(); ++id) {
    const Program& program = job.programs[id];
    const std::size_t periods = round / states[id].advance, length = periods * states[id].length;
    const auto calls = without_periods(program, states[id], rounds * periods);
    if (!calls) return std::nullopt;
    shortened.programs.emplace_back(program, *calls, programs[id]);
    // A cut anywhere in the steady state leaves the same calls. It is a quarter of a round before
    // the end, where other stages already run their last microbatch.
    const std::size_t position = states[id].end - rounds * length - (length + 3) / 4;
    shortened.cuts.push_back({.position = static_cast<std::uint32_t>(position),
                              .length = static_cast<std::uint32_t>(length),
                              .rounds = static_cast<std::uint32_t>(rounds)});
    all += static_cast<double>(program.calls.size());
    kept += static_cast<double>(calls->size());
  }
  shortened.share = kept / all;
  if (shortened.share > 1 - kLeastSaving || !have_partners(job, shortened, folded))
    return std::nullopt;
  return shortened;
}

std::optional<double> omitted_time(std::span<const RoundTimes> ranks, double rounds,
                                   double step_time) {
  const double longest = std::ranges::max(ranks, {}, &RoundTimes::longest).longest;
  const double shortest = std::ranges::min(ranks, {}, &RoundTimes::shortest).shortest;
  const double round = std::ranges::max(ranks, {}, &RoundTimes::last).last;
  // A CPU that is faster than its GPU would have gained a lead in the omitted rounds.
  double hidden = 0;
  for (const RoundTimes& rank : ranks)
    hidden = std::max(hidden, std::min(rank.exposed_launches, rounds * (round - rank.cpu)));
  const double omitted = rounds * round, error = rounds * (longest - shortest) + hidden;
  if (error > kMaxExtrapolationError * (step_time + omitted)) return std::nullopt;
  return omitted;
}

}  // namespace stepcast
