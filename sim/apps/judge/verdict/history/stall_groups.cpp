#include "sim/apps/judge/verdict/history/stall_groups.h"

#include <algorithm>
#include <cmath>
#include <cstddef>
#include <map>
#include <optional>
#include <set>
#include <vector>

#include "sim/base/numerics/portable_math.h"
#include "sim/base/numerics/statistics.h"

namespace stepcast {
namespace {

/// An event on an axis of steps or of seconds.
struct AxisEvent {
  std::size_t id = 0;
  double position = 0;
  double width = 0;   ///< the resolution of `position`; must be positive
  double chance = 0;  ///< the probability that a range of this width has an event by coincidence
};

struct PeriodicChain {
  std::vector<std::size_t> ids = {};  ///< the members, by position
  double period = 0;
  double evidence = 0;  ///< the log-likelihood ratio of a period against coincidence
};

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

/// Returns the chain with the most evidence, unless coincidence explains it. A chain may lack some
/// members, and may cover only a part of the axis.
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

using StallKind = StepInterval::Kind;

/// Checkpoints and evaluations are usually scheduled, so their spacing is seldom a coincidence.
constexpr double kAnnouncedChance = 0.25;

/// A stall in one interval, or in several consecutive ones.
struct StallEvent {
  const SeriesPoint* point;  ///< the first interval
  StallKind kind;
  double length;      ///< the seconds that no period explains yet
  double chance = 0;  ///< see AxisEvent::chance
  /// The index of the periodic group that holds this stall. A remaining `length` may belong to a
  /// second period that coincides with it.
  std::optional<std::size_t> group = {};
};

std::vector<StallEvent> stall_events(const StepSeries& series) {
  std::vector<StallEvent> events;
  bool was_stalled = false;
  // A program may announce a pause before it reports the step that precedes the pause.
  StallKind announced = StallKind::kTraining;
  for (const SeriesPoint& point : series) {
    const bool is_stalled = point.stall > 0 && !point.is_startup;
    if (is_stalled) {
      if (!was_stalled) events.push_back({&point, announced, 0});
      events.back().length += point.stall;
      events.back().kind = std::max(events.back().kind, point.kind);
    }
    was_stalled = is_stalled;
    announced = point.is_startup ? StallKind::kTraining : point.kind;
  }
  const double per_step = static_cast<double>(events.size()) / logged_steps(series);
  for (StallEvent& event : events)
    event.chance =
        per_step * event.point->steps * (event.kind == StallKind::kTraining ? 1 : kAnnouncedChance);
  return events;
}

void count_stall(std::int64_t step, double seconds, StallGroup& group) {
  group.first_step = group.count == 0 ? step : std::min(group.first_step, step);
  group.last_step = std::max(group.last_step, step);
  group.time += Seconds(seconds);
  ++group.count;
}

/// Returns the most frequent cause in `chain`. A log states only one cause for coinciding stalls,
/// so the stalls of a single period decide if there are any.
StallKind cause_of_chain(const PeriodicChain& chain, const std::vector<StallEvent>& events,
                         const std::vector<StallGroup>& groups) {
  std::map<StallKind, std::pair<int, int>> votes = {{StallKind::kTraining, {}}};
  for (const std::size_t id : chain.ids) {
    const StallEvent& event = events[id];
    if (!event.group && event.length == 0)
      ++votes[event.kind].first;
    else if (!event.group || groups[*event.group].kind != event.kind)
      ++votes[event.kind].second;
  }
  return std::ranges::max_element(votes, {}, [](const auto& vote) { return vote.second; })->first;
}

/// Moves the stalls of `chain` into the last of `groups`. Unusually long ones keep their surplus as
/// their `length`, which stays in this group unless a later chain claims it.
void claim_chain(const PeriodicChain& chain, std::vector<StallEvent>& events,
                 std::vector<StallGroup>& groups) {
  std::vector<double> lengths;
  for (const std::size_t id : chain.ids) lengths.push_back(events[id].length);
  // A second period lengthens at most every other stall, so the lower quartile is free of it.
  constexpr double kLeastSurplus = 0.15;
  const double usual = percentile(lengths, 0.25);
  double with_surplus = 0;
  for (const std::size_t id : chain.ids) {
    StallEvent& event = events[id];
    count_stall(event.point->last_step, event.length, groups.back());
    if (event.group) groups[*event.group].time -= Seconds(event.length);
    event.length -= usual;
    if (event.length > std::max(kLeastSurplus * usual, event.point->noise))
      ++with_surplus;
    else
      event.length = 0;
  }
  groups.back().kind = cause_of_chain(chain, events, groups);
  const double share = with_surplus / static_cast<double>(lengths.size());
  for (const std::size_t id : chain.ids) {
    StallEvent& event = events[id];
    if (event.length > 0 && event.kind != StallKind::kTraining &&
        event.kind != groups.back().kind) {
      // The log names another cause for the surplus, which is therefore a separate stall.
      groups.back().time -= Seconds(event.length);
      event.group.reset();
    } else {
      event.group = groups.size() - 1;
      // The square accounts for the stalls in between, which must have no surplus.
      event.chance = share * share;
    }
  }
}

/// Adds the most evident period among the unexplained stalls to `groups`, and returns whether there
/// is one. `end` is the last interval of the log.
bool add_periodic_group(const SeriesPoint& end, std::vector<StallEvent>& events,
                        std::vector<StallGroup>& groups) {
  std::vector<AxisEvent> by_step, by_time;
  for (std::size_t id = 0; id < events.size(); ++id) {
    if (events[id].length == 0) continue;
    const SeriesPoint& point = *events[id].point;
    by_step.push_back({id, static_cast<double>(point.last_step), point.steps, events[id].chance});
    by_time.push_back({id, point.start, point.steps * point.usual, events[id].chance});
  }
  const auto in_steps = strongest_chain(std::move(by_step));
  const auto in_time = strongest_chain(std::move(by_time));
  if (!in_steps && !in_time) return false;
  // At a steady pace both periods fit, and schedules in steps are more common.
  constexpr double kPreferenceForSteps = 1.1, kOverduePeriods = 2.5;
  const bool is_timed =
      !in_steps || (in_time && in_time->evidence > kPreferenceForSteps * in_steps->evidence);
  const PeriodicChain& chain = is_timed ? *in_time : *in_steps;
  const SeriesPoint& last = *events[chain.ids.back()].point;
  const double since =
      is_timed ? end.start - last.start : static_cast<double>(end.last_step - last.last_step);
  groups.push_back({.period_steps = is_timed ? 0 : chain.period,
                    .period_time = Seconds(is_timed ? chain.period : 0),
                    .recurs = since < kOverduePeriods * chain.period});
  claim_chain(chain, events, groups);
  return true;
}

/// Returns whether `other` belongs to the schedule of the periodic `group`. A restart can shift a
/// schedule or repeat a part of it, and a run can end with an extra checkpoint.
bool continues_schedule(const StallGroup& group, const StallGroup& other) {
  if (group.kind != other.kind) return false;
  if (!other.is_periodic()) return group.kind != StallKind::kTraining;
  constexpr double kTolerance = 0.03;
  const double ratio = group.period_steps > 0 ? other.period_steps / group.period_steps
                                              : other.period_time / group.period_time;
  return std::abs(ratio - 1) < kTolerance &&
         (other.first_step > group.last_step || other.last_step < group.first_step);
}

std::vector<StallGroup> joined_schedules(const std::vector<StallGroup>& groups) {
  std::vector<StallGroup> joined;
  for (const StallGroup& other : groups) {
    if (other.count == 0) continue;
    const auto group = std::ranges::find_if(
        joined, [&](const StallGroup& earlier) { return continues_schedule(earlier, other); });
    if (group == joined.end()) {
      joined.push_back(other);
      continue;
    }
    group->count += other.count;
    group->time += other.time;
    if (other.last_step > group->last_step) group->recurs |= other.recurs;
    group->first_step = std::min(group->first_step, other.first_step);
    group->last_step = std::max(group->last_step, other.last_step);
  }
  return joined;
}

StallGroup irregular_stalls(const std::vector<StallEvent>& events, StallKind kind) {
  StallGroup group{.kind = kind};
  const bool is_announced = kind != StallKind::kTraining;
  for (const StallEvent& event : events) {
    // Without a period or a stated cause, only its length distinguishes a stall from a long batch.
    const bool is_long = event.length > 2 * std::max(event.point->noise, event.point->usual);
    if (!event.group && event.kind == kind && (is_announced || is_long))
      count_stall(event.point->last_step, event.length, group);
  }
  group.recurs = is_announced || group.count >= 3;
  return group;
}

StallGroup restart_stalls(const StepSeries& series) {
  StallGroup group{.kind = StallKind::kRestart};
  for (std::size_t i = 1; i < series.size(); ++i) {
    const SeriesPoint &point = series[i], &previous = series[i - 1];
    const bool goes_back = point.last_step <= previous.last_step;
    if (point.kind == StallKind::kRestart && (previous.kind != StallKind::kRestart || goes_back)) {
      const auto lost = std::max<std::int64_t>(previous.last_step + 1 - point.first_step(), 0);
      count_stall(previous.last_step, static_cast<double>(lost) * previous.usual, group);
      group.lost_steps += lost;
    }
    if (group.count > 0 && point.is_startup) group.time += Seconds(point.stall);
  }
  return group;
}

}  // namespace

std::vector<StallGroup> stall_groups(const StepSeries& series) {
  constexpr int kMostChains = 8;
  std::vector<StallEvent> events = stall_events(series);
  std::vector<StallGroup> groups;
  for (int chain = 0; chain < kMostChains; ++chain)
    if (!add_periodic_group(series.back(), events, groups)) break;
  for (const StallKind kind :
       {StallKind::kCheckpoint, StallKind::kEvaluation, StallKind::kWarmUp, StallKind::kTraining})
    groups.push_back(irregular_stalls(events, kind));
  groups.push_back(restart_stalls(series));
  groups = joined_schedules(groups);
  std::ranges::stable_sort(groups, std::greater(), &StallGroup::time);
  return groups;
}

}  // namespace stepcast
