#include "sim/question/asked_job.h"

#include <algorithm>
#include <cmath>
#include <tuple>

#include "sim/predict/facts.h"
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

bool are_same_job(const Scenario& one, const Scenario& other) {
  // Two descriptions of a job may differ a little, in the padding of the vocabulary or in the mean
  // length of the samples.
  constexpr double kTolerance = 0.05;
  const auto agree = [](double a, double b) { return std::abs(a - b) <= kTolerance * a; };
  const auto settings = [](const StepFacts& facts) {
    const Regime& r = facts.regime;
    return std::tie(r.framework, r.gpu, r.cluster, r.gpus, r.micro_batch_size, r.tp, r.pp, r.cp,
                    r.ep, r.zero_stage, r.adapters, r.offload, r.recompute, facts.global_batch_size,
                    facts.precision);
  };
  const auto a = step_facts(one), b = step_facts(other);
  return settings(*a) == settings(*b) && agree(a->tokens, b->tokens) &&
         agree(a->regime.parameters, b->regime.parameters);
}

}  // namespace stepcast
