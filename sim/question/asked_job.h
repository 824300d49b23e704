// The job that a question asks about, as the subject of measurements that do not describe their
// run.
#pragma once

#include <optional>

#include "sim/question/question.h"

namespace stepcast {

class AskedJob {
 public:
  /// `source` is the resolved `question`, still without its measured runs. All arguments must
  /// outlive this object.
  AskedJob(ScenarioSource& source, const Question& question, const Library& library, Notes& notes)
      : source_(source), question_(question), library_(library), notes_(notes) {}

  /// Returns the job of which `measurement`, a typed value or a log, is taken to be a run. If the
  /// question leaves its plan open, the source first gets the plan that it would have without
  /// measurements. Throws Error(kUsage) for a search without a scenario file, which describes no
  /// single job.
  ScenarioSource subject_of(const std::string& measurement);
  bool has_chosen_plan() const { return has_chosen_plan_; }

  /// Returns the job as it is now, or nullopt if the question has no valid plan yet.
  std::optional<Scenario> scenario() const;

 private:
  ScenarioSource job_source() const;

  ScenarioSource& source_;
  const Question& question_;
  const Library& library_;
  Notes& notes_;
  bool has_chosen_plan_ = false;
};

}  // namespace stepcast
