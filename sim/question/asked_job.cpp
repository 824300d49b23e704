#include "sim/question/asked_job.h"

#include <algorithm>

#include "sim/question/default_plan.h"
#include "sim/question/workload.h"

namespace stepcast {

// The flags of a search describe what to look for, so only its file describes a job that has run.
ScenarioSource AskedJob::job_source() const {
  if (!question_.needs_plan) return {question_.scenario, {}};
  ScenarioSource job{source_.scenario, source_.changes};
  if (question_.tokens > 0)
    std::ranges::move(changes_to_tokens(question_.tokens), std::back_inserter(job.changes));
  return job;
}

ScenarioSource AskedJob::subject_of(const std::string& measurement) {
  if (!question_.needs_plan && question_.scenario.empty())
    throw Error(
        ErrorKind::kUsage,
        "--measured " + measurement +
            " does not say which plan ran, and the flags of a search name none; "
            "save the job that ran with `stepcast predict ... -o FILE`, and use --measured FILE+" +
            measurement,
        {"--measured"});
  if (!question_.needs_plan)
    notes_.assume(
        "job_of_run",
        measurement + ": taken as a run of the scenario as it is written, without the flags",
        {{"file", measurement}});
  if (source_.has_usual_plan && question_.fits_plan && !has_chosen_plan_) {
    Question unmeasured = question_;
    unmeasured.measured.clear();
    choose_default_plan(source_, unmeasured, library_, notes_);
    has_chosen_plan_ = true;
  }
  return job_source();
}

std::optional<Scenario> AskedJob::scenario() const {
  const ScenarioSource job = job_source();
  if (job.scenario.empty()) return std::nullopt;
  try {
    return job.load(library_);
  } catch (const Error&) {
    // The plan may still be chosen, and the command reports any other error when it loads the job.
    return std::nullopt;
  }
}

}  // namespace stepcast
