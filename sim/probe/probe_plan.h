// Chooses the short training runs on a few GPUs that narrow the interval of a prediction most.
// tools/manual/probes.md describes the method.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/collective/kind.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

struct Probe {
  std::string name;  ///< "probe-1", the stem of its files
  std::string text;  ///< the scenario as JSON
  Scenario scenario;
  Report report;
  std::string script;  ///< the launch script
  /// The running time, including the job's startup, if steps take the upper end of their predicted
  /// interval.
  Seconds duration;
};

/// How far probes on a given number of GPUs would narrow the interval of the target's prediction.
struct ProbeReach {
  std::int64_t gpus = 0;
  /// The evidence that the prediction is expected to have once the best probes are measured. It
  /// differs from the current evidence only in the width of the interval.
  Evidence evidence;
};

struct ProbePlan {
  std::string target_text;  ///< the target as JSON
  Scenario target;
  Report before;
  std::vector<Probe> probes;
  ProbeReach reach;
  /// What probes on one whole node and on two nodes would achieve. A size is listed if it exceeds
  /// `reach.gpus` and the target has that many GPUs.
  std::vector<ProbeReach> larger;
  std::vector<CollectiveKind> collectives;  ///< the kinds that the target uses
  /// Features of the target that no probe runs, as noun phrases.
  std::vector<std::string> unmeasured;
};

/// Plans probes of `target` on at most `gpus` GPUs of its cluster. `target_text` is its JSON, from
/// which the probes are derived. Runs that the target's stack lists count as measured. Throws the
/// errors of predict() for the target, and that of a probe if none can be launched or fits in
/// memory.
ProbePlan plan_probes(std::string target_text, Scenario target, std::int64_t gpus,
                      const Library& library);

}  // namespace stepcast
