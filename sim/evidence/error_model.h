// A Gaussian process on the errors of simulations, with the covariance of error_terms.h. Published
// runs determine the constants that teams share, and the user's runs also those of the user's team.
//
// The error of run i is y[i] = ln(measured / simulated). The model is
//
//   y = X c + t,   c ~ N(0, I),   t ~ N(0, K)
//
// c holds the constants that all teams share, and row i of X their weights in run i, times their
// sigmas. t is the sum of the team's own terms and of noise. K is 0 between teams, and within one
//
//   K[i][j] = sum over terms of sigma^2 weight(i) weight(j) correlation(i, j)
//
// with the variance of the noise added on the diagonal.
//
// 1. The constructor learns c from the published runs by Bayesian linear regression. The posterior
//    has the precision A = I + X' K^-1 X and the mean m = A^-1 X' K^-1 y. K is block-diagonal, so
//    the cost is cubic only in the runs of one team.
// 2. The user is a new team. Its runs with the weights x and z have the prior means x' m and z' m,
//    and the covariance x' A^-1 z + K(x, z).
// 3. forecast() conditions on the user's runs. If r is their errors minus their prior means, C
//    their covariance and k their covariance with the target, the target's mean moves by k' C^-1 r,
//    and its variance falls by k' C^-1 k.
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

/// The normal distribution of an error, or of a part of it.
struct ErrorEstimate {
  double mean = 0, sigma = 0;
};

struct ErrorForecast {
  ErrorEstimate all;
  double sigma_without_own_runs = 0;
  /// The components of the error (kernels, network, CPU, ...) that are specific to the user's team,
  /// indexed by Unknown.
  std::array<ErrorEstimate, std::size(kUnknownNames)> parts;
};

class ErrorModel {
 public:
  /// `ratio` selects the measurement, and runs without it are ignored. `sigmas` has the standard
  /// deviation of each term. `published` is ordered by team, and must outlive the model. The
  /// user's runs may reveal one of `slowdowns`.
  ErrorModel(std::span<const ErrorTerm> terms, std::vector<double> sigmas,
             double Observation::*ratio, std::span<const Observation* const> published,
             std::span<const Slowdown> slowdowns = {});

  /// Returns the log density of the published errors, up to a constant.
  double log_likelihood() const { return log_likelihood_; }

  /// Returns the error of a run in `regime` by the team that measured `own`, and will measure
  /// `planned`.
  ErrorForecast forecast(const Regime& regime, std::span<const Observation> own,
                         std::span<const Regime> planned = {}) const;
  /// Returns the standard deviation of the difference between the errors of two runs, in the
  /// regimes `a` and `b`, by the team that measured `own`.
  double sigma_between(const Regime& a, const Regime& b, std::span<const Observation> own) const;

 private:
  struct Run;
  class OwnRuns;
  using Vector = std::vector<double>;

  Run run_of(const Regime& regime) const;
  Vector shared_weights(const Run& run) const;
  /// Returns the covariance of the constants that published runs leave undetermined. `only`
  /// restricts it to the terms of one unknown.
  double team_covariance(const Run& a, const Run& b, std::optional<Unknown> only = {}) const;
  void add_team(std::span<const Run> runs, const Vector& errors);

  std::span<const ErrorTerm> terms_;
  std::span<const Slowdown> slowdowns_;
  Vector sigmas_;
  double Observation::*ratio_;  ///< the measurement that is modeled: time or memory
  /// The column of X for each shared term and framework or GPU name.
  std::map<std::pair<std::size_t, std::string_view>, std::size_t> columns_;
  /// The Cholesky factor L of the precision of the shared constants, and L^T times their means.
  std::vector<Vector> factor_;
  Vector means_;
  double log_likelihood_ = 0;
};

}  // namespace stepcast
