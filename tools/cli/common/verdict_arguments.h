// The flags that turn the verdict on a measured run into an exit code.
#pragma once

#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/judge/verdict/assessment.h"
#include "tools/cli/common/options.h"

namespace stepcast::cli {

/// The exit code of a command that has answered, but whose measured run fails --fail-if.
inline constexpr int kFailedVerdict = 8;

/// The name of a run and its verdict, which is missing if the run could not be read.
using NamedVerdict = std::pair<std::string, std::optional<Verdict>>;

class VerdictArguments {
 public:
  /// Declares --fail-if and --tolerance.
  void declare(Options& options);
  bool is_given() const { return !conditions_.empty(); }
  /// Throws Error(kUsage) for an invalid --tolerance.
  Acceptance acceptance() const;

  /// Calls assess() and shows its progress. Returns nothing if `runs` is null. With --fail-if, a
  /// run about which `notes` raise doubts gets that doubt as its failure.
  std::vector<Assessment> assessed(const MeasuredRuns* runs, const Library& library,
                                   std::span<const Note> notes = {}) const;

  /// These print each failure on standard error, and return the command's exit code. They throw
  /// Error(kUsage) if --fail-if has no measurement to check, because such a check could never fail.
  int exit_code(std::span<const NamedVerdict> verdicts) const;
  /// A run that `notes` report as contradictory or not wholly read fails too.
  int exit_code(std::span<const Assessment> assessments, std::span<const Note> notes = {}) const;

 private:
  std::vector<std::string> conditions_;
  std::string tolerance_;
};

}  // namespace stepcast::cli
