#include "sim/apps/fit/calibration/collective_fit.h"

#include <algorithm>
#include <array>
#include <cmath>
#include <iterator>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/fit/calibration/collective_calibration.h"
#include "sim/apps/fit/validation/tables/collective_rows.h"
#include "sim/cost/network_fields.h"

namespace stepcast {
namespace {

/// What a right model would still be off by: runs of one sweep differ by some per cent, and sweeps
/// have dips that no closed form has.
constexpr double kNoise = 0.2;

/// A system of n samples counts like sqrt(n): neither do large ones drown the others, nor does a
/// single figure weigh as much as a campaign. Broadcast, reduce and `left_out` count nothing.
std::vector<double> weights_of(const std::vector<const CollectiveSample*>& samples,
                               const std::string& left_out) {
  std::map<std::string, int> count;
  const auto counts = [&](const CollectiveSample& sample) {
    return is_fitted(sample.row.op) && sample.system != left_out;
  };
  for (const CollectiveSample* sample : samples) count[sample->system] += counts(*sample) ? 1 : 0;
  std::vector<double> weights;
  for (const CollectiveSample* sample : samples)
    weights.push_back(counts(*sample) ? 1 / std::sqrt(count[sample->system]) : 0.0);
  return weights;
}

/// To four digits, which is more than the data know.
std::vector<double> rounded(const std::vector<double>& values) {
  std::vector<double> result;
  for (const double value : values) {
    const double digit = std::pow(10.0, std::floor(std::log10(value)) - 3);
    result.push_back(std::round(value / digit) * digit);
  }
  return result;
}

/// The profiles with the rounded values in place, and those of every generation in its row.
std::vector<NetworkProfile> with_values(std::vector<NetworkProfile> profiles,
                                        const std::vector<CollectiveParameter>& parameters,
                                        const std::vector<double>& fitted) {
  const std::vector<double> values = rounded(fitted);
  for (NetworkProfile& profile : profiles) {
    for (InterconnectGeneration& row : profile.generations) {
      NetworkProfile filled = for_generation(profile, row.generation);
      set_parameters(parameters, values, profile.name, row.generation, filled);
      for (auto& [key, value] : row.values) value = network_figure(filled, key);
    }
    set_parameters(parameters, values, profile.name, "", profile);
  }
  return profiles;
}

/// One standard deviation of errors whose tenth largest part begins at their 90th percentile: of a
/// normal distribution so many lie beyond 1.645 of them. Rounded up to hundredths.
double sigma_of_errors(const std::vector<double>& errors) {
  return std::ceil(summarize(errors).p90_abs / 1.645 * 100) / 100;
}

/// Operations and sizes that are further off on systems left out than `least` says.
std::vector<OperationSigma> sigmas_of(const std::vector<FittedSample>& samples, double least) {
  constexpr std::size_t kFewest = 10;  // rows that say anything of a tenth
  constexpr std::array<std::int64_t, 3> kSizes = {1, 8 << 10, 1 << 20};
  std::vector<OperationSigma> rows;
  for (const BenchOpInfo& op : bench_ops()) {
    OperationSigma row{.op = std::string(op.name), .by_size = {least, least, least}};
    for (std::size_t i = 0; i < kSizes.size(); ++i) {
      std::vector<double> errors;
      for (const FittedSample& sample : samples)
        if (sample.op == op.op && size_class(sample.size) == size_class(kSizes[i]) &&
            sample.left_out_s)
          errors.push_back(*sample.left_out_s / sample.measured_s - 1);
      if (errors.size() >= kFewest) row.by_size[i] = std::max(least, sigma_of_errors(errors));
    }
    if (std::ranges::max(row.by_size) > least) rows.push_back(std::move(row));
  }
  return rows;
}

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

std::vector<std::vector<double>> CollectiveModel::predict(
    const std::vector<std::vector<double>>& points) {
  std::vector<std::vector<double>> times;
  for (const std::vector<double>& point : points) {
    ProfilesByUse profiles = bases_;
    for (auto& [use, profile] : profiles)
      set_parameters(parameters_, point, use.first, use.second, profile);
    auto& row = times.emplace_back();
    row.reserve(samples_.size());
    for (const CollectiveSample* sample : samples_)
      row.push_back(sample->predicted_s(profiles.at({sample->network, sample->generation})));
  }
  return times;
}

std::vector<Prior> priors_of(const std::vector<CollectiveParameter>& parameters) {
  std::vector<Prior> priors;
  for (const CollectiveParameter& parameter : parameters) priors.push_back(parameter.prior);
  return priors;
}

bool is_fitted(CollectiveKind op) {
  return op != CollectiveKind::kBroadcast && op != CollectiveKind::kReduce;
}

SharedFit fit_shared_profiles(const CollectiveSamples& set, bool leave_out) {
  const std::vector<CollectiveParameter> parameters = shared_parameters();
  const std::vector<NetworkProfile> priors = shared_profiles();
  std::map<std::pair<std::string, std::string>, NetworkProfile> bases;
  std::vector<const CollectiveSample*> samples;
  std::set<std::string> systems;
  FitData data{.measured = {}, .weights = {}, .noise = kNoise};
  for (const CollectiveSample& sample : set.samples) {
    const auto base = std::find_if(priors.begin(), priors.end(), [&](const NetworkProfile& p) {
      return p.name == sample.network;
    });
    if (base == priors.end()) continue;
    bases.emplace(std::pair(sample.network, sample.generation),
                  for_generation(*base, sample.generation));
    samples.push_back(&sample);
    data.measured.push_back(sample.measured_s());
    systems.insert(sample.system);
  }
  CollectiveModel model(samples, parameters, std::move(bases));
  data.weights = weights_of(samples, "");
  const FitResult fit = fit_logs(model, priors_of(parameters), data);

  SharedFit result;
  result.values = fit.at.values;
  result.sigmas = fit.sigma;
  for (const CollectiveParameter& parameter : parameters) {
    result.parameters.push_back(parameter.prior.name);
    result.priors.push_back(parameter.prior.centre);
  }
  for (std::size_t i = 0; i < samples.size(); ++i)
    result.samples.push_back({.id = samples[i]->id,
                              .system = samples[i]->system,
                              .op = samples[i]->row.op,
                              .size = samples[i]->row.size,
                              .measured_s = data.measured[i],
                              .fitted_s = fit.at.predicted[i],
                              .left_out_s = {}});
  result.profiles = with_values(priors, parameters, fit.at.values);
  if (!leave_out) return result;
  for (const std::string& system : systems) {
    data.weights = weights_of(samples, system);
    const FitPoint others = fit_logs(model, priors_of(parameters), data).at;
    for (std::size_t i = 0; i < samples.size(); ++i)
      if (samples[i]->system == system) result.samples[i].left_out_s = others.predicted[i];
    result.profiles_without[system] = with_values(priors, parameters, others.values);
  }
  for (NetworkProfile& profile : result.profiles)
    profile.sigmas = sigmas_of(result.samples, profile.relative_sigma);
  return result;
}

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
