// Models the error of simulations as a Gaussian process, with the covariance terms of
// error_terms.h. Each term has an unknown constant, which is either shared by all teams that run
// training jobs or specific to one team. The shared constants are learned from published runs. The
// user's measured runs also determine the constants of the user's team.
//
// The error of run i is y[i] = ln(measured / simulated). The model is
//
//   y = X c + t,   c ~ N(0, I),   t ~ N(0, K)
//
// c holds the shared constants. Row i of X holds each constant's weight in run i, multiplied by its
// prior standard deviation (sigma). t is the sum of the team-specific terms and of noise. K is 0
// between runs of different teams. For two runs of the same team,
//
//   K[i][j] = sum over terms of sigma^2 weight(i) weight(j) correlation(i, j)
//
// with the variance of the noise added on the diagonal.
//
// 1. The constructor learns c from the published runs by Bayesian linear regression. The posterior
//    has the precision A = I + X' K^-1 X and the mean m = A^-1 X' K^-1 y. K is block-diagonal, so
//    the cost is cubic only in the number of runs of one team.
// 2. The user is treated as a new team. Two of the user's runs with weight vectors x and z have
//    the prior means x' m and z' m, and the covariance x' A^-1 z + K(x, z).
// 3. forecast() conditions on the user's runs. Let r be their errors minus their prior means, C
//    their covariance, and k their covariance with the run to predict. That run's mean error then
//    moves by k' C^-1 r, and its variance falls by k' C^-1 k.
//
// These are the standard equations [Rasmussen and Williams 2006, Gaussian Processes for Machine
// Learning, chapter 2]. To "whiten" a vector is to multiply it by L^-1, where L L' is the Cholesky
// factorization of a matrix M. Then u' M^-1 v is the dot product of the whitened u and v.
//
// A normal distribution cannot explain a network that is ten times too slow. Step 3 is therefore
// averaged over hypotheses with one large effect each (Explanation in error_model.cpp).
#pragma once

#include <array>
#include <cstddef>
#include <map>
#include <optional>
#include <span>
#include <string_view>
#include <utility>
#include <vector>

#include "sim/evidence/error_terms.h"

namespace stepcast {

/// The normal distribution of a simulation's error, ln(measured / simulated), or of one component
/// of that error.
struct ErrorEstimate {
  double mean = 0, sigma = 0;
};

struct ErrorForecast {
  ErrorEstimate all;
  double sigma_without_own_runs = 0;
  /// The error that is specific to the user's own setup, split by source (kernels, network, CPU,
  /// ...). The index is a value of the enum Unknown.
  std::array<ErrorEstimate, std::size(kUnknownNames)> parts;
};

class ErrorModel {
 public:
  /// Fits the model to the `published` runs, which must be ordered by team and must outlive the
  /// model. `ratio` selects the measurement to model, time or memory; runs that lack it are
  /// ignored. `sigmas` has the prior standard deviation of each of `terms`. `slowdowns` lists the
  /// large effects, such as a very slow network, that are considered as explanations of the user's
  /// runs.
  ErrorModel(std::span<const ErrorTerm> terms, std::vector<double> sigmas,
             double Observation::*ratio, std::span<const Observation* const> published,
             std::span<const Slowdown> slowdowns = {});

  /// Returns the log-likelihood of the simulation errors on the published runs, up to a constant.
  double log_likelihood() const { return log_likelihood_; }

  /// Predicts the simulation error for a run with the characteristics `regime`, given the user's
  /// measured runs `own`. `planned` lists runs that are yet to be measured; the uncertainty is
  /// reduced as if they had been.
  ErrorForecast forecast(const Regime& regime, std::span<const Observation> own,
                         std::span<const Regime> planned = {}) const;
  /// Returns the standard deviation of the difference between the simulation errors of two runs
  /// with the characteristics `a` and `b`, given the user's measured runs `own`.
  double sigma_between(const Regime& a, const Regime& b, std::span<const Observation> own) const;

 private:
  struct Run;
  class OwnRuns;
  using Vector = std::vector<double>;

  Run run_of(const Regime& regime) const;
  Vector shared_weights(const Run& run) const;
  /// Returns the covariance between the errors of two runs of one team, counting only the terms
  /// that published runs do not determine. If `only` is set, includes only the terms of that error
  /// component.
  double team_covariance(const Run& a, const Run& b, std::optional<Unknown> only = {}) const;
  void add_team(std::span<const Run> runs, const Vector& errors);

  std::span<const ErrorTerm> terms_;
  std::span<const Slowdown> slowdowns_;
  Vector sigmas_;
  double Observation::*ratio_;  ///< the measurement that is modeled: time or memory
  /// Maps each constant that all teams share to its column in the design matrix X (see the file
  /// comment). The key is the term's index and, for a term with one constant per framework or GPU,
  /// the name of that framework or GPU.
  std::map<std::pair<std::size_t, std::string_view>, std::size_t> columns_;
  /// The posterior of the constants that all teams share. `factor_` is the Cholesky factor L of its
  /// precision matrix, and `means_` is L^T times its mean.
  std::vector<Vector> factor_;
  Vector means_;
  double log_likelihood_ = 0;
};

}  // namespace stepcast
