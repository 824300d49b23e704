// Turns the arguments of `tune` and `search --vary` into a sweep.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "sim/apps/choose/study/sweep.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {

struct VaryArguments {
  std::vector<std::string> vary, pair;

  /// Declares --pair, and returns --vary, which `help` describes.
  Option& declare(Options& options, const std::string& help);
  /// Returns the fields of --vary, after the `leading` ones of other flags.
  std::vector<TunedField> fields(std::vector<TunedField> leading = {}) const;
};

struct SweptJobs {
  JobSweep sweep;
  std::vector<Workload> jobs;  ///< those of `sweep.jobs`
  bool is_captured = true;     ///< All jobs are captured scripts.
};

/// Returns an unanswered sweep of `fields`. `resolve` gets `job` with each varied scenario.
/// `library` must outlive the result.
SweptJobs sweep_of(std::vector<TunedField> fields, const ScenarioArguments& job,
                   const Library& library,
                   const std::function<Workload(const ScenarioArguments&)>& resolve);

/// Returns sweep_answer() with the page of a comparison of networks, if the sweep is one.
Answer answer_with_page(const JobSweep& sweep);

}  // namespace stepcast::cli
