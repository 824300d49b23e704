// Suggests edits that make a captured training script faster or make it fit in GPU memory, and
// predicts the step time and memory use after each edit (tools/manual/advice.md).
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/advice/edit.h"
#include "sim/apps/choose/advice/script_patch.h"
#include "sim/base/messages/note.h"
#include "sim/predict/result/step_report.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The predicted step time, memory use and cost of a training script, either as captured or after
/// edits.
struct ScriptOutcome {
  Seconds step_time;
  /// The peak memory allocated to tensors, and the peak memory reserved by the allocator, on the
  /// rank that uses the most memory.
  Bytes tensors, reserved;
  Fit fit = Fit::kFits;
  Dollars rent;  ///< the GPU rental cost for the amount of training given by Advice::amount
};

struct PricedEdit {
  Edit edit;
  ScriptOutcome after;  ///< the prediction with this edit and all earlier edits applied
  /// The expected speedup from this edit, relative to the script with only the earlier edits, and
  /// the lower and upper bounds of that speedup. The three values differ only if the gain is
  /// uncertain.
  double speedup = 1, least_speedup = 1, max_speedup = 1;
  bool is_gain_checked = false;  ///< whether `after` is of a capture of the edited script
  /// The patch with this edit and the earlier ones that have a patch.
  std::optional<ScriptPatch> patch = {};
  std::string why_no_patch = {};              ///< a clause; empty unless a check was asked for
  std::string own_switch = {};                ///< as in ScriptPatch::LastEdit
  std::vector<PricedEdit> alternatives = {};  ///< smaller edits that could be made instead

  bool is_firm() const { return least_speedup == max_speedup; }
};

struct MinorEdit {
  Edit edit;
  double speedup = 1;  ///< the additional speedup if this edit is made after all recommended edits
};

/// An edit that has failed its check.
struct WithdrawnEdit {
  Edit edit;
  std::string reason;  ///< a clause
};

/// The code of the warning that repeats, for programs, why an edit's row is only an estimate or why
/// the edit was withdrawn.
inline constexpr const char* kEditNotCheckedCode = "edit_not_checked";

struct Advice {
  ScriptOutcome captured;
  /// The amount of training that ScriptOutcome::rent refers to, such as "1 T tokens". Empty if the
  /// run's cost is unknown.
  std::string amount;
  std::vector<PricedEdit> edits = {};
  std::vector<Edit> unpriced = {};
  std::vector<MinorEdit> minor = {};
  std::vector<WithdrawnEdit> withdrawn = {};
  std::vector<std::string> not_checked = {};
  std::vector<Note> warnings = {};

  const ScriptOutcome& edited() const { return edits.empty() ? captured : edits.back().after; }
  double speedup() const { return captured.step_time / edited().step_time; }
  bool has_findings() const { return !edits.empty() || !unpriced.empty() || !withdrawn.empty(); }
  /// Returns the patch with all edits that have one, or null if there are none.
  const ScriptPatch* patch() const;
  /// Returns whether a program can make at least one of the edits (Edit::changes).
  bool can_be_checked() const;
};

struct AdviceOptions {
  /// If set, each edit is made as a patch or in memory, and checked by a capture.
  /// Otherwise its effect is predicted by rewriting the ops of the existing capture.
  std::optional<ScriptPatcher> patcher = {};
  std::function<void(std::string_view rule)> on_trial = {};
};

/// Returns the recommended edits for the captured script of `scenario`, with their predicted gains.
/// `report` is the prediction for the unedited script. Propagates the errors of load_record().
Advice advise(const Scenario& scenario, const Report& report, const AdviceOptions& options = {});

/// A best-effort version of advise(), for commands that append advice to their main output. To
/// avoid slowing down or failing such a command, returns nullopt if the step has very many ops or
/// if advise() throws. Also returns nullopt if the scenario is not a captured script.
std::optional<Advice> incidental_advice(const Scenario& scenario, const Report& report);

}  // namespace stepcast
