// Decides whether a run is one of the job that the question asks about, and reads a measurement
// that does not describe its run, such as a typed step time, as a run of that job.
#pragma once

#include "sim/apps/judge/runs/run_scenario.h"

namespace stepcast {

/// What is known of a run: its log, its own description, or both.
struct KnownRun {
  const TrainingLog* log = nullptr;
  const RunScenario* described = nullptr;
  Seconds simulated{0};  ///< the simulated step of `described`; needed only without a log
};

struct JobMatch {
  enum Kind : std::uint8_t {
    kOtherJob,
    kSameSize,       ///< another job, but with the same number of GPUs and global batch size
    kOtherSettings,  ///< the job's work with other settings
    kSame,           ///< The job describes the run.
  };

  Kind kind = kOtherJob;
  std::vector<Problem> differences = {};  ///< the contradictions between the log and the job
};

/// Compares `run` with `job`. Given both a log and its import, the result is kSame only if the job
/// describes that log better than the import does.
JobMatch match_with_job(const KnownRun& run, const Scenario& job);

/// Returns the run in `files`. It is described by those files if they can, and otherwise taken to
/// be a run of the question's job. The overrides `profiles` apply to a scenario among the files.
/// Throws the errors of read_run_scenario(), and Error if the log contradicts the job or is
/// ambiguous.
RunScenario read_run(const RunFiles& files, const Changes& profiles,
                     const MeasurementContext& context);

}  // namespace stepcast
