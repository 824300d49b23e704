// Reads the user's measured runs from the values of --measured. A value can be a typed figure, a
// scenario with measurements, a log, a run's output folder or a probe folder.
#pragma once

#include <functional>
#include <optional>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/judge/runs/run_profiles.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

struct FitOptions;
struct StackFit;

/// The codes of the warnings about a run that gets no verdict, or a doubtful one.
inline constexpr std::string_view kUnreadableRun = "unreadable_run",
                                  kRunOfOtherGpu = "run_of_other_gpu",
                                  kLogContradictsJob = "log_contradicts_job",
                                  kImplausibleRun = "implausible_run";

/// Returns whether `notes` say that the log of `run` contradicts the job. Such a run may get a
/// verdict, but does not show that the job itself has run.
bool contradicts_job(const MeasuredRun& run, const Notes& notes);

/// The job that the user asks about, as the subject of measurements that do not describe their run.
struct AskedJob {
  /// Returns the job, with a plan, of which a typed value or a log is taken to be a run. Throws
  /// Error(kUsage) if there is no single job.
  std::function<Draft(const std::string& measurement)> subject_of;
  std::function<Draft()> draft;  ///< Returns the job as it is now.
  const Library& library;

  /// Loads draft(), or returns nothing if it has no valid plan yet.
  std::optional<Scenario> scenario() const;
};

struct MeasurementContext {
  /// The cluster being predicted, as a name or JSON text, or empty if several clusters are being
  /// compared. A log is assumed to come from this cluster unless a scenario file with the same base
  /// name accompanies it.
  std::string topology;
  const Library& library;
  Notes& notes;
  std::function<void(const std::string& work)> on_work = {};
  UsedProfiles profiles = {};                  ///< those of the question
  const AskedJob* job = nullptr;               ///< null if the command has no single job
  std::span<const std::string> readings = {};  ///< the values of --measured-as
  bool shows_verdicts = false;  ///< The caller shows the verdicts, so they are no notes.
  /// If true, a log that does not describe its run is not taken to be a run of `job`.
  bool needs_descriptions = false;
};

struct UserMeasurements {
  /// The scenario overrides that select the calibration profiles found in the folders of `stepcast
  /// probe`.
  Changes profiles;
  std::vector<Observation> runs;  ///< the measured runs, each simulated with `profiles`
  MeasuredRuns judged;  ///< all runs that could be read, including those that correct nothing

  /// If the scenario `source` includes a measured step time or peak memory, adds that run to `runs`
  /// unless it is already there. An implausible run is skipped with a warning.
  void add_run_stated_by(const Draft& source, const MeasurementContext& context);
  /// If the job's scenario, which is called `name`, has `measured` figures, adds that run to
  /// `judged`.
  void judge_stated_run(const std::string& name, const MeasurementContext& context);
  /// Removes from `runs` the measurements that are already in the stack.measured_runs of `source`,
  /// so that no run is counted twice.
  void drop_runs_held_by(const Draft& source, const Library& library);
};

/// Reads and simulates the measured runs in `paths`. Runs that fail a plausibility check
/// (run_checks.h) and unreadable files inside a folder are skipped with a warning. Throws Error if
/// a file listed directly in `paths` cannot be read as a run, or if no usable run or profile
/// remains.
UserMeasurements read_user_measurements(std::span<const std::string> paths,
                                        const MeasurementContext& context);

/// Fits a stack to the scenarios in `paths` that pass the checks of read_user_measurements(). The
/// result's observations can be stored in a stack that is called `name`.
StackFit fit_checked_runs(std::span<const std::string> paths, const Library& library,
                          const FitOptions& options, const std::string& name);

/// Throws an Error saying that `paths` contain no usable run. The first warning in `notes` is given
/// as the reason.
[[noreturn]] void reject_without_runs(std::span<const std::string> paths,
                                      std::span<const Note> notes);

/// Makes the RL job `source` learn from the runs in `paths`. Returns them for their verdicts, with
/// the run that `source` itself states. A log without response lengths gets the given mean. Throws
/// Error if a path is neither a step time, a verl log nor a scenario with `rl.measured`.
MeasuredRuns add_rl_runs(Draft& source, std::span<const std::string> paths,
                         const MeasurementContext& context);

/// Removes the figures from `run` that the `known` runs hold already, and returns whether any
/// remain. If `run` repeats a known step time with a larger peak memory, only that peak remains.
bool keep_new_figures(Observation& run, std::span<const Observation> known);

}  // namespace stepcast
