#include "sim/evidence/error_model.h"

#include <gtest/gtest.h>

#include <cmath>

#include "sim/evidence/error_scales.h"

namespace stepcast {
namespace {

/// The variance between repeats of one run, which the model adds to every forecast.
constexpr double kRepeat = 0.025 * 0.025;

double always(const Regime&) { return 1; }

Observation run_with_error(std::string name, double error, std::string gpu = "a") {
  Observation run{.name = std::move(name), .regime = {}, .time_ratio = std::exp(error)};
  run.regime.gpu = std::move(gpu);
  return run;
}

constexpr ErrorTerm kOffsets[] = {{"gpu", ErrorScope::kGpu, Unknown::kKernels, 0.1, always},
                                  {"team", ErrorScope::kTeam, Unknown::kKernels, 0.2, always}};

ErrorModel model_of(const std::vector<Observation>& published) {
  std::vector<const Observation*> runs;
  runs.reserve(published.size());
  for (const Observation& run : published) runs.push_back(&run);
  return {kOffsets, {0.1, 0.2}, &Observation::time_ratio, runs};
}

TEST(ErrorModel, WithoutRunsTheVariancesAdd) {
  const ErrorEstimate error = model_of({}).forecast({}, {}).all;
  EXPECT_EQ(error.mean, 0);
  EXPECT_NEAR(error.sigma, std::sqrt(0.01 + 0.04 + kRepeat), 1e-12);
}

TEST(ErrorModel, AnotherTeamsRunInformsOnlyTheSharedTerm) {
  const std::vector published = {run_with_error("x/1", 0.3)};
  const ErrorModel model = model_of(published);
  // The GPU's term has 0.01 of the run's variance, and takes that share of its error.
  const double gain = 0.01 / (0.05 + kRepeat);
  const ErrorEstimate same = model.forecast(published[0].regime, {}).all;
  EXPECT_NEAR(same.mean, 0.3 * gain, 1e-12);
  EXPECT_NEAR(same.sigma, std::sqrt(0.01 * (1 - gain) + 0.04 + kRepeat), 1e-12);
  EXPECT_EQ(model.forecast(run_with_error("", 0, "b").regime, {}).all.mean, 0);
}

TEST(ErrorModel, ManyRunsOfOneTeamCountLessThanRunsOfManyTeams) {
  const auto mean_with = [](const char* first, const char* second) {
    const std::vector published = {run_with_error(first, 0.3), run_with_error(second, 0.3)};
    return model_of(published).forecast(published[0].regime, {}).all.mean;
  };
  EXPECT_NEAR(mean_with("x/1", "x-more/1"), 0.3 * 0.01 / (0.05 + kRepeat / 2), 1e-12);
  EXPECT_NEAR(mean_with("x/1", "y/1"), 0.3 * 0.01 / (0.01 + (0.04 + kRepeat) / 2), 1e-12);
}

TEST(ErrorModel, AnOwnRunInformsAllTermsAndASurpriseWidensTheResult) {
  const ErrorModel model = model_of({});
  const double variance = 0.05 + kRepeat, gain = 0.05 / variance;
  for (const double error : {0.0, 0.6}) {
    const std::vector own = {run_with_error("mine", error)};
    const ErrorEstimate forecast = model.forecast(own[0].regime, own).all;
    // The prior spread counts as six runs.
    const double scale = (6 + error * error / variance) / 7;
    EXPECT_NEAR(forecast.mean, gain * error, 1e-12);
    EXPECT_NEAR(forecast.sigma, std::sqrt(scale * (variance - gain * 0.05)), 1e-12);
  }
}

TEST(ErrorModel, SharedErrorsCancelInAComparison) {
  const ErrorModel model = model_of({});
  const Regime a = run_with_error("", 0, "a").regime, b = run_with_error("", 0, "b").regime;
  EXPECT_NEAR(model.sigma_between(a, a, {}), std::sqrt(2 * kRepeat), 1e-12);
  EXPECT_NEAR(model.sigma_between(a, b, {}), std::sqrt(2 * 0.01 + 2 * kRepeat), 1e-12);
}

}  // namespace
}  // namespace stepcast
