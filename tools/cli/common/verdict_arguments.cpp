#include "tools/cli/common/verdict_arguments.h"

#include <algorithm>
#include <set>

#include "sim/base/quantity_text.h"
#include "sim/base/words.h"
#include "sim/question/measurements.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

/// Returns whether `note` says that a run, or a part of one, has no trustworthy verdict.
bool fails_any_check(const Note& note) {
  return is_one_of(note.code,
                   {kUnreadableRun, kRunOfOtherGpu, kLogContradictsJob, kImplausibleRun,
                    "probes_of_other_gpu", "several_runs", "copies_differ", "unread_part_of_log"});
}

int report_failed_run(const std::string& name, const std::string& failure) {
  print_note(source_note("failed_verdict", "failed: " + name + ": " + failure, {{"file", name}}));
  return kFailedVerdict;
}

/// Warns if the log of a run that passes does not reach its last step. Such a log cannot fail: a
/// running job, an interrupted mpirun and a hung one all leave the same lines.
void warn_of_open_end(const MeasuredRun& run) {
  if (!run.times.is_logged || run.times.intervals.empty() || run.is_superseded || run.is_probe)
    return;
  const StepInterval& last = run.times.intervals.back();
  const auto total = static_cast<double>(run.times.total_steps),
             step = static_cast<double>(last.last_step);
  // A counter that starts at 0 ends one report before its total.
  if (total > 0 && total - step <= last.steps) return;
  const std::string end =
      total > 0 ? "stops at step " + with_thousands(step) + " of " + with_thousands(total)
                : "states no total of steps for the whole run";
  print_note(note_about_file(
      run.name, warning_note("end_not_logged",
                             "the log " + end +
                                 ", so it does not show that the run finished. A hung or silently "
                                 "killed job passes too; check the launcher's exit code")));
}

}  // namespace

void VerdictArguments::declare(Options& options) {
  const Option& fail_if = options
                              .add("--fail-if", conditions_,
                                   "exit with 8 if a measured run is beyond the predicted interval")
                              .one_of({"slower", "faster", "more-memory", "outside"})
                              .separated_by(',');
  options
      .add("--tolerance", tolerance_,
           "the deviation from the prediction that --fail-if allows instead of the interval, such "
           "as 5%")
      .needs(fail_if);
}

Acceptance VerdictArguments::acceptance() const {
  const auto has = [&](const char* name) {
    return std::ranges::count(conditions_, name) + std::ranges::count(conditions_, "outside") > 0;
  };
  Acceptance acceptance{.slower = has("slower"),
                        .faster = has("faster"),
                        .more_memory = has("more-memory"),
                        .less_memory = has("outside"),
                        .needs_memory = std::ranges::count(conditions_, "more-memory") > 0};
  if (tolerance_.empty()) return acceptance;
  const auto percent =
      number_of<double>(tolerance_.substr(0, tolerance_.find_last_not_of(" %") + 1));
  if (!tolerance_.ends_with('%') || !percent || !(*percent >= 0 && *percent <= 1000))
    throw Error(ErrorKind::kUsage,
                "--tolerance " + tolerance_ + " must be a percentage from 0% to 1000%, such as 5%",
                {"--tolerance"});
  acceptance.tolerance = *percent / 100;
  return acceptance;
}

std::vector<Assessment> VerdictArguments::assessed(const MeasuredRuns* runs, const Library& library,
                                                   std::span<const Note> notes) const {
  if (runs == nullptr) return {};
  Activity activity("looking for causes");
  std::vector<Assessment> all =
      assess(*runs, acceptance(), library, [&](const std::string& work) { activity.now(work); });
  for (const Note& note : notes)
    for (Assessment& one : all)
      if (is_given() && fails_any_check(note) && one.failure.empty() &&
          one.run->name == field_value(note.fields, "file"))
        one.failure = note.text;
  return all;
}

int VerdictArguments::exit_code(std::span<const NamedVerdict> verdicts) const {
  if (!is_given()) return 0;
  const Acceptance rule = acceptance();
  int code = 0;
  bool has_time = false, has_memory = false;
  for (const auto& [name, verdict] : verdicts) {
    has_time |= verdict && verdict->time;
    has_memory |= verdict && has_comparable_memory(*verdict);
    if (const std::string failure =
            verdict ? rule.failure_of(*verdict) : "see the warning about it";
        !failure.empty())
      code = report_failed_run(name, failure);
  }
  if (code != 0) return code;
  for (const std::string& condition : conditions_) {
    const bool is_of_memory = condition == "more-memory";
    if (is_of_memory ? has_memory : has_time || (has_memory && condition == "outside")) continue;
    throw Error(ErrorKind::kUsage,
                "--fail-if " + condition + " has nothing to check, since no run has a " +
                    (is_of_memory ? "comparable peak memory" : "step time") +
                    "; add one with --measured",
                {"--fail-if"});
  }
  return 0;
}

int VerdictArguments::exit_code(std::span<const Assessment> assessments,
                                std::span<const Note> notes) const {
  if (!is_given()) return 0;
  std::vector<NamedVerdict> passed;
  std::set<std::string> failed;
  const auto fail = [&](const std::string& name, const std::string& failure) {
    if (failed.insert(name).second) report_failed_run(name, failure);
  };
  for (const Assessment& one : assessments)
    if (!one.failure.empty())
      fail(one.run->name, one.failure);
    else if (!one.run->is_superseded)
      passed.emplace_back(one.run->name, one.decisive_verdict());
  for (const Note& note : notes)
    if (fails_any_check(note))
      fail(std::string(field_value(note.fields, "file")), "see the warning about it");
  if (!failed.empty() || exit_code(passed) != 0) return kFailedVerdict;
  for (const Assessment& one : assessments) warn_of_open_end(*one.run);
  return 0;
}

}  // namespace stepcast::cli
