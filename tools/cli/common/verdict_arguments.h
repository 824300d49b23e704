// The flags that turn the verdict on a measured run into an exit code.
#pragma once

#include <span>
#include <string>
#include <vector>

#include "sim/apps/judge/verdict/assessment.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// The exit code of a command that has answered, but whose measured run fails --fail-if.
inline constexpr int kFailedVerdict = 8;

class VerdictArguments {
 public:
  /// Declares --fail-if and --tolerance.
  void declare(Options& options);
  bool is_given() const { return !conditions_.empty(); }
  /// Throws Error(kUsage) for an invalid --tolerance.
  Acceptance acceptance() const;

  /// Calls assessments_of(). With --fail-if, a run fails if `notes` report it as contradictory or
  /// not wholly read. `runs` may be null.
  std::vector<Assessment> checked(const MeasuredRuns* runs, std::span<const Note> notes) const;
  /// Returns checked() with the likely causes, and shows the progress of their ranking.
  std::vector<Assessment> assessed(const MeasuredRuns* runs, const Library& library,
                                   std::span<const Note> notes = {}) const;

 private:
  std::vector<std::string> conditions_;
  std::string tolerance_;
};

/// These print each failure on standard error, and return the command's exit code, which is 0
/// without a check.
int exit_code_of(const std::optional<Judgement>& judgement);
int exit_code_of(std::span<const Assessment> assessments);

}  // namespace stepcast::cli
