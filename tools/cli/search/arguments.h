// The arguments of `stepcast search`, and the entry points of its modes.
#pragma once

#include <chrono>
#include <optional>
#include <string>
#include <vector>

#include "sim/design/design_search.h"
#include "sim/question/workload.h"
#include "tools/cli/common/output_arguments.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

struct SearchArguments : OutputArguments {
  ScenarioArguments scenario;
  std::vector<std::string> gpus, fixed, freed, vary, networks;
  std::string goal = "time";
  std::string why;
  double within = 5, headroom = 100 * SearchOptions().headroom, effort = 1;
  std::int64_t top = 10, row = 0;
  std::optional<double> time_limit, value_per_day;
  bool exhaustive = false, variants = false;
  /// The arguments of a comparison of clusters. `offers` are files with quotes, and `topologies`
  /// are clusters at their list prices.
  std::vector<std::string> offers, topologies;
  std::string deadline, today, vendor, setup_time, min_rental;
  std::optional<double> budget, confidence;
  /// The arguments of --design-network. `more_jobs` are further scenarios that use the network.
  bool designs_network = false;
  std::vector<std::string> more_jobs, shares;
  DesignLimits design_limits;
  /// The arguments of a study, which is a sweep of many plan searches.
  std::string store, shard;
  bool merge = false;
  int workers = 0;
  const Options* declared = nullptr;

  void declare(Options& options);

  /// Returns whether the command has quotes or limits for a whole run.
  bool prices_a_run() const { return !offers.empty() || !deadline.empty() || budget || confidence; }
  std::vector<std::int64_t> gpu_counts() const;
  /// Returns the largest of --gpus, or 0.
  std::int64_t max_gpus() const;

  SearchOptions search_options(const Scenario& question) const;
  WorkloadOptions workload_options() const;
  /// Returns the query for a comparison of clusters. It keeps a reference to these arguments.
  OfferQuestion offer_question() const;

  /// Returns the index of the row that --row selects among `rows`, or else `recommended`. Throws
  /// Error(kUsage) if the table has no such row.
  std::size_t selected_row(std::size_t recommended, std::size_t rows) const;
  /// Prints `document` with the command that saves its row `selected`, counted from 0.
  void print_answer(Document document, std::optional<std::size_t> selected,
                    const Workload& asked) const;
  /// Writes the files of the selected job, and prints its script, as far as the command asks.
  void write_selected(const Workload& job, const LaunchOptions& launch_options) const;
};

/// These are the modes. Each returns the exit code.
int search_plans(const SearchArguments& arguments, const Library& library);
int search_rl_settings(const SearchArguments& arguments, const Library& library);
int search_clusters(const SearchArguments& arguments, const Library& library);
int search_replicas(const SearchArguments& arguments, const Library& library);
int search_networks(const SearchArguments& arguments, const Library& library);
int search_design(const SearchArguments& arguments, const Library& library);
int search_script_arguments(const SearchArguments& arguments, const Library& library);
int search_study(const SearchArguments& arguments, const Library& library);

/// Returns whether a command asks only which of several --topologies to buy: it has one GPU count,
/// and no run, limit or offer to price. Topologies with different GPUs all need a server price.
bool names_networks_alone(const SearchArguments& arguments, const Library& library);

}  // namespace stepcast::cli
