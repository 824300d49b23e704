// Joins all that stepcast says about a measured run: the verdict, the run over time and the likely
// causes.
#pragma once

#include <functional>
#include <optional>
#include <vector>

#include "sim/apps/judge/verdict/acceptance.h"
#include "sim/apps/judge/verdict/causes/ranking.h"
#include "sim/apps/judge/verdict/history/run_history.h"

namespace stepcast {

struct Assessment {
  const MeasuredRun* run = nullptr;
  Verdict verdict = {};
  RunHistory history = {};
  std::optional<CauseRanking> causes = {};
  /// The verdict on the pace that the run sustains, if the median step in `verdict` hides that
  /// pace: the steps after a lasting slowdown, or the mean step of a run with stalls.
  std::optional<Verdict> sustained = {};
  bool is_mean_sustained = false;  ///< whether `sustained` has the mean, and not the last steps
  std::string failure = {};        ///< why the run fails the Acceptance, or empty
  /// The remedies if the run ran out of memory, and otherwise a much faster plan, if there is one.
  std::vector<ProblemRemedy> better = {};
  /// The result of a check of all runs. Only the first assessment has it.
  std::optional<Judgement> judgement = {};

  const Verdict& decisive_verdict() const { return sustained ? *sustained : verdict; }
};

/// Returns the assessments of `all`, which must outlive them, without causes. The run that needs
/// the most attention comes first: a run of the job before others, then one outside its interval,
/// then the slowest. `doubts` fail a check, and may name files that gave no run. In a check, throws
/// the errors of judge(), and Error(kInput) if a second reading of a run changes its result.
std::vector<Assessment> assessments_of(const MeasuredRuns& all, const Acceptance& acceptance = {},
                                       std::span<const Judgement::Failure> doubts = {});

/// Ranks the causes of the first of the `assessments` of `all`, if it is far from its prediction,
/// is outside the limits of a check, slows down or has findings. The other runs serve as evidence.
void add_likely_causes(std::span<Assessment> assessments, const MeasuredRuns& all,
                       const Library& library,
                       const std::function<void(const std::string& work)>& on_work = {});

}  // namespace stepcast
