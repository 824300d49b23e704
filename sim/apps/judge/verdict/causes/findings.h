// Findings are the values of --measured that are no runs of the job, but evidence for causes: typed
// results such as "busbw=180GB/s", nccl-tests logs, nvidia-smi's CSV and torch.profiler traces.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/judge/verdict/causes/symptoms.h"
#include "sim/apps/judge/verdict/measured_run.h"

namespace stepcast {

/// Returns whether `argument` is a finding. Reads at most the head of a file, and never throws.
bool is_finding(const std::string& argument);

/// Returns whether `file` begins as an nccl-tests log without training output. Never throws.
bool is_nccl_tests_log(const std::string& file);

struct CauseFindings {
  std::vector<SymptomReading> readings;
  LinkBenchmarks benchmarks;  ///< what the readings of bus bandwidth ran
  MeasuredSplit split;        ///< from traces
};

/// Reads the findings `arguments` about `run`, whose step takes `step`, or 0 if it was not timed.
/// Throws Error(kInput) for one that is malformed or says nothing about such a job.
CauseFindings read_findings(const std::vector<std::string>& arguments, const MeasuredRun& run,
                            Seconds step);

}  // namespace stepcast
