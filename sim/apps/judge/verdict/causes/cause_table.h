// The causes for which a run can differ from its prediction. Their priors are weighted by solved
// public reports, and their severities are assumptions.
#pragma once

#include <functional>
#include <initializer_list>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/judge/verdict/causes/step_state.h"
#include "sim/apps/judge/verdict/measured_run.h"
#include "sim/evidence/observation.h"

namespace stepcast {

// The prior distributions of how severe a fault is.

/// A distribution of a factor, by default that of a fault without degrees.
struct Severities {
  struct Point {
    double factor = 1, chance = 1;
  };
  std::vector<Point> points = {Point{1, 1}};  ///< the mildest first, the most severe last
  bool is_continuous = false;
};

/// Returns a log-normal distribution around `typical`, cut off at `mildest` and `worst`.
Severities factors_between(double mildest, double typical, double worst);
/// Returns a distribution in which each of `factors` is half as likely as the one before.
Severities factors_among(std::initializer_list<double> factors);

/// Returns the distribution of stepcast's own large errors on the shipped runs, on the side of 1
/// where `worst` is. The chances sum to the share of runs with such an error. `ratio` selects the
/// error: of the first prediction of the time, or of the memory.
Severities large_errors(double Observation::*ratio, double worst);

/// One way in which a cause occurs.
struct CauseForm {
  /// How the severity appears in the wording: as it is, as the percentage 100 / factor, or as the
  /// bus bandwidth between nodes that results.
  enum class Shown : std::uint8_t { kFactor, kRate, kBusbw };

  double prior;         ///< the assumed percentage of checked runs that have this fault
  std::string wording;  ///< with "{}" in place of the severity
  /// Changes the job that is simulated (fault_changes.h); empty if no simulation is needed.
  std::function<bool(SlowCluster&, double factor)> change = {};
  Severities severities = {};
  Shown shown = Shown::kFactor;
  /// Adds what the simulation does not show; may be empty.
  std::function<void(StepState&, double factor)> finish = {};
  double looseness = 1;  ///< multiplies the errors of its predicted symptoms
};

/// Where a cause resides, which decides what other runs have it, and whether it can begin midway.
enum class CauseScope : std::uint8_t { kOneDevice, kEnvironment, kSettings, kPrediction };

struct CauseKind {
  /// Only some cases of a fault make the steps uneven: a congested link does, but a slow one does
  /// not.
  struct Jitter {
    double chance = 0;
    double spread = 0;  ///< the ln(p90 / p10) that such a case adds to single steps
  };

  std::string_view code;
  std::string name;
  CauseScope scope;
  double weight = 1;  ///< how common a fault is in this job, relative to the usual kind of fault
  Jitter jitter = {};
  std::string fix;
  std::vector<CauseForm> forms;
  bool is_of_memory = false;     ///< It explains only memory, not time.
  bool has_worse_forms = false;  ///< Its `forms` omit the worst cases, and so give no bound.
};

/// The codes of the hypotheses that the prediction is wrong, and that nothing is.
inline constexpr std::string_view kModelCause = "model", kNoCause = "none";

/// Returns all causes, with the priors and the wording for the job of `run`. If `is_outside` is
/// set, the run is outside its interval, so even a usual error counts as a wrong prediction.
/// `is_slow` means that a long step is to be explained, and not a short one or the memory.
std::vector<CauseKind> cause_table(const MeasuredRun& run, const Library& library, bool is_outside,
                                   bool is_slow);

}  // namespace stepcast
