#include "sim/apps/fit/calibration/collective_one_sweep.h"

#include <algorithm>
#include <iterator>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/fit/calibration/collective_calibration.h"

namespace stepcast {
namespace {

constexpr std::size_t kLeastSamples = 8;

using Sweep = std::vector<const CollectiveSample*>;

/// By system, in order; the sweeps of each in order of their first row.
std::map<std::string, std::vector<Sweep>> sweeps_of(const CollectiveSamples& set) {
  std::map<std::string, std::vector<Sweep>> systems;
  for (const CollectiveSample& sample : set.samples) {
    if (!is_fitted(sample.row.op)) continue;
    std::vector<Sweep>& sweeps = systems[sample.system];
    Sweep* own = nullptr;
    for (Sweep& sweep : sweeps)
      if (sweep.front()->sweep == sample.sweep) own = &sweep;
    if (own == nullptr) own = &sweeps.emplace_back();
    own->push_back(&sample);
  }
  return systems;
}

/// What a user would run first: all_reduce, over the fewest nodes that are more than one, in many
/// sizes, on many ranks. Less is better.
std::tuple<bool, bool, std::int64_t, std::int64_t, std::int64_t> rank_of(const Sweep& sweep) {
  const TimedCollective& row = sweep.front()->row;
  return {row.op != CollectiveKind::kAllReduce || sweep.size() < kLeastSamples, row.nodes < 2,
          row.nodes, -std::ssize(sweep), -row.ranks};
}

/// Every second size of a sweep, from the first or the second on.
Sweep half_of(const Sweep& sweep, bool first) {
  std::set<std::int64_t> sizes;
  for (const CollectiveSample* sample : sweep) sizes.insert(sample->row.size);
  Sweep half;
  for (const CollectiveSample* sample : sweep) {
    const auto place = std::distance(sizes.begin(), sizes.find(sample->row.size));
    if ((place % 2 == 0) == first) half.push_back(sample);
  }
  return half;
}

/// Errors of a sweep, by sample, with corrections of a calibration that has not seen the sample's
/// size: what the corrections between sizes are worth.
std::map<const CollectiveSample*, double> errors_between_sizes(const Sweep& sweep,
                                                               const NetworkProfile& base,
                                                               const std::string& system) {
  std::map<const CollectiveSample*, double> errors;
  for (const bool first : {true, false}) {
    if (half_of(sweep, first).empty()) continue;  // one size, many times
    const NetworkProfile profile = calibrate(half_of(sweep, first), base, system).profile;
    for (const CollectiveSample* sample : half_of(sweep, !first))
      errors[sample] = sample->predicted_s(profile) / sample->measured_s() - 1;
  }
  return errors;
}

NetworkProfile starting_profile(const CollectiveSample& sample, const SharedFit& others,
                                const Library& library) {
  if (others.profiles_without.contains(sample.system))
    for (const NetworkProfile& profile : others.profiles_without.at(sample.system))
      if (profile.name == sample.network) return profile;
  return load_network_profile(sample.network, library);
}

}  // namespace

std::vector<OneSweepError> calibrate_on_one_sweep(const CollectiveSamples& set,
                                                  const SharedFit& others, const Library& library) {
  std::vector<OneSweepError> errors;
  for (const auto& [system, sweeps] : sweeps_of(set)) {
    const Sweep& chosen =
        *std::ranges::min_element(sweeps, {}, [](const Sweep& sweep) { return rank_of(sweep); });
    if (chosen.size() < kLeastSamples) continue;
    const NetworkProfile base = for_generation(starting_profile(*chosen.front(), others, library),
                                               chosen.front()->generation);
    const NetworkProfile profile = calibrate(chosen, base, system).profile;
    const auto between_sizes = errors_between_sizes(chosen, base, system);
    NetworkProfile uncorrected = profile;
    uncorrected.corrections.clear();
    for (const Sweep& sweep : sweeps)
      for (const CollectiveSample* sample : sweep) {
        const bool own = &sweep == &chosen;
        const double fitted = sample->predicted_s(uncorrected) / sample->measured_s() - 1;
        errors.push_back(
            {.system = system,
             .op = sample->row.op,
             .ranks = sample->row.ranks,
             .nodes = sample->row.nodes,
             .size = sample->row.size,
             .calibrated_on = own,
             .shipped = sample->predicted_s(base) / sample->measured_s() - 1,
             .fitted = fitted,
             .corrected = between_sizes.contains(sample) ? between_sizes.at(sample) : fitted});
      }
  }
  return errors;
}

}  // namespace stepcast
