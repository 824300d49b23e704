#include "sim/apps/judge/verdict/history/periodic_events.h"

#include <algorithm>
#include <cmath>
#include <set>

#include "sim/base/numerics/portable_math.h"

namespace stepcast {
namespace {

/// The assumed probabilities that a periodic event occurs exactly when due, and that it is absent.
constexpr double kEventOnTime = 0.7, kEventAbsent = 0.1;

/// Returns the evidence from an event that is `error` away from where it was due. An error of up to
/// half its width is only rounding.
double evidence_of_event(const AxisEvent& event, double error) {
  return natural_log(kEventOnTime / (event.chance * std::max(1.0, 4 * error / event.width - 1)));
}

/// Returns the evidence from the first event of a chain, which has some only if it lies on a
/// multiple of the period.
double evidence_of_phase(const AxisEvent& first, double period) {
  if (std::abs(std::remainder(first.position, period)) > first.width) return 0;
  return std::min(evidence_of_event(first, 0), natural_log(period / first.width));
}

const AxisEvent& nearest_event(const std::vector<AxisEvent>& events, double position) {
  const auto next = std::ranges::lower_bound(events, position, {}, &AxisEvent::position);
  if (next == events.begin()) return *next;
  const AxisEvent& previous = *(next - 1);
  return next == events.end() || position - previous.position < next->position - position ? previous
                                                                                          : *next;
}

/// Extends the chain that begins with `first` and `second` as far as its evidence grows.
PeriodicChain chain_from(const std::vector<AxisEvent>& events, const AxisEvent& first,
                         const AxisEvent& second) {
  constexpr double kLargestSetback = 7, kJitter = 0.03;
  PeriodicChain chain{.ids = {first.id, second.id}, .period = second.position - first.position};
  if (chain.period < 1.5 * second.width) return {};
  std::size_t members = 2;
  double evidence = 0, period = chain.period, due = second.position;
  for (int periods = 2; evidence > chain.evidence - kLargestSetback; ++periods) {
    due += period;
    const AxisEvent& event = nearest_event(events, due);
    const double error = std::abs(event.position - due);
    if (error > std::min(event.width + kJitter * period, period / 2)) {
      evidence += natural_log(kEventAbsent);
      continue;
    }
    evidence += evidence_of_event(event, error);
    due = event.position;
    period = (due - first.position) / periods;
    chain.ids.push_back(event.id);
    if (evidence <= chain.evidence) continue;
    members = chain.ids.size();
    chain.period = period;
    chain.evidence = evidence;
  }
  chain.ids.resize(members);
  return chain;
}

}  // namespace

std::optional<PeriodicChain> strongest_chain(std::vector<AxisEvent> events) {
  constexpr std::size_t kNeighbors = 12, kLeastMembers = 3, kLongChain = 16;
  if (events.size() < kLeastMembers) return {};
  std::ranges::stable_sort(events, {}, &AxisEvent::position);
  // The required odds grow with the number of pairs that are tried.
  constexpr double kOddsPerPair = 50;
  const std::size_t pairs = (events.size() - 2) * std::min(events.size() - 2, kNeighbors);
  const double needed = natural_log(kOddsPerPair * static_cast<double>(pairs));
  std::optional<PeriodicChain> best;
  // The members of a long chain start no further chains, which would take quadratic time.
  std::set<std::size_t> followed;
  for (std::size_t i = 0; i < events.size(); ++i) {
    if (i >= kNeighbors && followed.contains(events[i].id)) continue;
    for (std::size_t j = i + 1; j < std::min(i + 1 + kNeighbors, events.size()); ++j) {
      PeriodicChain chain = chain_from(events, events[i], events[j]);
      if (chain.ids.size() >= kLongChain) followed.insert(chain.ids.begin(), chain.ids.end());
      if (chain.ids.size() < kLeastMembers || (best && chain.evidence <= best->evidence)) continue;
      if (chain.evidence + evidence_of_phase(events[i], chain.period) > needed)
        best = std::move(chain);
    }
  }
  return best;
}

}  // namespace stepcast
