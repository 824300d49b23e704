// Finds the edits that make a captured script faster or make it fit, and predicts the step after
// each (tools/manual/advice.md).
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/advice/edit.h"
#include "sim/base/note.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The expected step of a script, as captured or after edits.
struct ScriptOutcome {
  Seconds step_time;
  Bytes tensors, reserved;  ///< the peaks of the most loaded rank
  Fit fit = Fit::kFits;
  Dollars rent;  ///< the GPU rent for training on Advice::amount
};

struct PricedEdit {
  Edit edit;
  ScriptOutcome after;  ///< includes all earlier edits
  /// The expected speedup over the step before this edit, and its range. All three are equal unless
  /// the gain is uncertain.
  double speedup = 1, least_speedup = 1, max_speedup = 1;
  bool is_checked = false;                    ///< The script was captured with this edit.
  std::vector<PricedEdit> alternatives = {};  ///< smaller edits that could be made instead

  bool is_firm() const { return least_speedup == max_speedup; }
};

struct MinorEdit {
  Edit edit;
  double speedup = 1;  ///< the edit's speedup if it is made after all of Advice::edits
};

struct Advice {
  ScriptOutcome captured;
  /// The amount of training that is priced, such as "1 T tokens"; empty if the run has no price.
  std::string amount;
  std::vector<PricedEdit> edits = {};
  std::vector<Edit> unpriced = {};
  std::vector<MinorEdit> minor = {};
  std::vector<std::string> not_checked = {};
  std::vector<Note> warnings = {};

  const ScriptOutcome& edited() const { return edits.empty() ? captured : edits.back().after; }
  double speedup() const { return captured.step_time / edited().step_time; }
  bool has_findings() const { return !edits.empty() || !unpriced.empty(); }
  /// Returns whether the recorder can apply any of the edits itself (Edit::forced), so that another
  /// capture can check its gain.
  bool can_be_checked() const;
};

/// Captures the script again while the recorder applies the edits in `forced` (see Edit::forced),
/// and returns the path of the new record. Throws Error if the script fails with them.
using CaptureWithEdits = std::function<std::string(const std::vector<std::string>& forced)>;

struct AdviceOptions {
  /// If this is empty, edits are predicted only by rewriting the existing record.
  CaptureWithEdits capture = {};
  std::function<void(std::string_view rule)> on_trial = {};
};

/// Returns the edits for the captured script of `scenario`, whose prediction is `report`. Throws
/// the errors of load_record().
Advice advise(const Scenario& scenario, const Report& report, const AdviceOptions& options = {});

/// Returns advice as an extra in another command's output, which it must neither delay nor make
/// fail. Returns nothing if the step was not captured or is very long, or if advise() throws.
std::optional<Advice> incidental_advice(const Scenario& scenario, const Report& report);

}  // namespace stepcast
