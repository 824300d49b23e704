#include "sim/apps/rl/rl_tables/rl_fit.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "sim/apps/fit/calibration/log_fit.h"
#include "sim/base/numerics/portable_math.h"

namespace stepcast {
namespace {

struct Timed {
  const RlRow* row = nullptr;
  const RlTiming* timing = nullptr;
  double weight = 1;
  /// The error ln(measured / simulated), using constants that were fitted without any measurement
  /// from the same data source as `row`.
  double held_out_error = 0;
};

/// Builds RlCosts from the fit's parameter vector `values`, which is in the order of
/// rl_constants(). The error statistics (sigmas and correlations) are not in that vector, and get
/// their prior values.
RlCosts costs_at(const std::vector<double>& values) {
  RlCosts costs;
  for (std::size_t i = 0; const RlConstant& constant : rl_constants())
    costs.*constant.member = constant.sigma > 0 ? values[i++] : constant.prior;
  return costs;
}

class TimingModel : public RowModel {
 public:
  explicit TimingModel(const std::vector<Timed>& all) : all_(all) {}
  std::size_t num_rows() const override { return all_.size(); }
  std::vector<std::vector<double>> predict(
      const std::vector<std::vector<double>>& points) override {
    std::vector<std::vector<double>> times;
    for (const std::vector<double>& point : points) {
      const RlCosts costs = costs_at(point);
      times.emplace_back();
      for (const Timed& timed : all_)
        times.back().push_back(timed.timing->simulated(costs).value());
    }
    return times;
  }

 private:
  const std::vector<Timed>& all_;
};

/// Returns the timings of all rows with their weights in the fit. If a source has n timings of the
/// same quantity, each gets the weight 1 / sqrt(n). Their errors are correlated, so together they
/// should count as more than one measurement but fewer than n.
std::vector<Timed> weighted_timings(const std::vector<RlRow>& rows) {
  std::vector<Timed> all;
  std::map<std::pair<std::string, std::string>, double> counts;
  for (const RlRow& row : rows)
    for (const RlTiming& timing : row.timings) {
      all.push_back({&row, &timing});
      counts[{row.source, timing.quantity}] += 1;
    }
  for (Timed& timed : all)
    timed.weight = 1 / std::sqrt(counts[{timed.row->source, timed.timing->quantity}]);
  return all;
}

RlCosts fit_without(const std::vector<Timed>& all, const std::string& source) {
  std::vector<Prior> priors;
  for (const RlConstant& constant : rl_constants())
    if (constant.sigma > 0)
      priors.push_back({std::string(constant.key), constant.prior, constant.sigma,
                        constant.prior / 20,
                        constant.key.ends_with("efficiency") ? 1 : constant.prior * 20});
  FitData data{.measured = {}, .weights = {}, .noise = 0.15};
  for (const Timed& timed : all) {
    data.measured.push_back(timed.timing->measured_s);
    data.weights.push_back(timed.row->source == source ? 0 : timed.weight);
  }
  TimingModel model(all);
  return costs_at(fit_logs(model, priors, data).at.values);
}

/// Sets the error statistics (sigmas and correlations) in `costs` from the timings' held-out
/// errors. Timings from the data source named `without` are ignored. A statistic without data keeps
/// its value.
void add_error_statistics(const std::vector<Timed>& all, const std::string& without,
                          RlCosts& costs) {
  const std::map<std::string, double RlCosts::*> sigmas = {
      {"synchronization", &RlCosts::sync_sigma},
      {"generation", &RlCosts::generation_sigma},
      {"log-probabilities", &RlCosts::forward_sigma},
      {"update", &RlCosts::update_sigma}};
  std::vector<Timed> phases = all;
  std::erase_if(phases, [&](const Timed& timed) {
    return timed.row->source == without || !sigmas.contains(timed.timing->quantity);
  });
  for (const auto& [quantity, sigma] : sigmas) {
    double squares = 0, weights = 0;
    for (const Timed& timed : phases)
      if (timed.timing->quantity == quantity) {
        squares += timed.weight * timed.held_out_error * timed.held_out_error;
        weights += timed.weight;
      }
    if (squares > 0) costs.*sigma = std::sqrt(squares / weights);
  }
  // Estimates the correlation between the prediction errors of related timings, such as the phases
  // of one run. It is the slope of a weighted regression of y on x, where x is a timing's error in
  // units of sigma, and y is the mean of x over the timings related to it.
  const auto correlate = [&](double& correlation, const auto& are_related) {
    double products = 0, squares = 0;
    for (const Timed& a : phases) {
      const auto score = [&](const Timed& of) {
        return of.held_out_error / costs.*sigmas.at(of.timing->quantity);
      };
      double sum = 0, count = 0;
      for (const Timed& b : phases)
        if (&a != &b && are_related(a, b)) sum += score(b), count += 1;
      if (count == 0) continue;
      products += a.weight * score(a) * sum / count;
      squares += a.weight * score(a) * score(a);
    }
    if (squares > 0) correlation = std::clamp(products / squares, 0.0, 1.0);
  };
  correlate(costs.phase_correlation, [](const Timed& a, const Timed& b) { return a.row == b.row; });
  correlate(costs.run_correlation, [](const Timed& a, const Timed& b) {
    return a.row->source == b.row->source && a.row->model == b.row->model &&
           a.row->gpu == b.row->gpu && a.timing->quantity == b.timing->quantity;
  });
}

}  // namespace

std::string fitted_rl_costs(const std::vector<RlRow>& rows) {
  std::vector<Timed> all = weighted_timings(rows);
  std::map<std::string, RlCosts> without;
  for (Timed& timed : all) {
    const std::string& source = timed.row->source;
    if (!without.contains(source)) without[source] = fit_without(all, source);
    timed.held_out_error =
        natural_log(Seconds(timed.timing->measured_s) / timed.timing->simulated(without[source]));
  }
  RlCosts costs = fit_without(all, "");
  add_error_statistics(all, "", costs);
  JsonWriter json;
  json.begin_object();
  json.key("costs");
  write_rl_costs(json, costs, JsonWriter::Layout::kPretty);
  json.key("without");
  json.begin_object();
  for (auto& [source, others] : without) {
    add_error_statistics(all, source, others);
    json.key(source);
    write_rl_costs(json, others, JsonWriter::Layout::kOneLine);
  }
  json.end_object();
  json.end_object();
  return json.text();
}

}  // namespace stepcast
