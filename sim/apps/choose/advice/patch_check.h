// Makes one edit after another, as a patch or in memory, and verifies the capture with each.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/advice/rule.h"
#include "sim/apps/choose/advice/script_patch.h"
#include "sim/capture/record.h"

namespace stepcast::advice {

// The recorded training step of a PyTorch script, with the suggested edits that have been applied
// to it so far.

class EditedScript {
 public:
  /// Loads the record in `file`, and adapts it to the number of GPUs in `scenario`. The scenario
  /// must outlive this object and its copies, and its device profile must have no measured operator
  /// times.
  EditedScript(const Scenario& scenario, const std::string& file);

  const std::vector<EditableStep>& ranks() const { return ranks_; }
  const EditableStep& first_rank() const { return ranks_.front(); }
  /// Runs `rule` on each rank's step, and returns its first finding. `report` is the prediction of
  /// this script.
  std::optional<Finding> find(const Rule& rule, const Report& report) const;
  /// Applies the edit of `rule` to the recorded step of every rank that the rule matches, and
  /// returns false if no rank was changed. A compiler rule (Stage::kCompiler) is only stored for
  /// later, and always returns true.
  bool apply(const Rule& rule, const Report& report);
  /// Returns the original scenario with its capture record replaced by that of the edited script.
  /// Errors of with_record() propagate to the caller.
  Scenario scenario(const Report& report) const;
  /// Predicts only Report::busy_time for the edited script. This is cheaper than building a full
  /// report.
  Seconds busy_time(const Report& report) const;

 private:
  bool rewrite(const Rule& rule, const Report& report);
  /// Returns a copy to which the stored compiler rules have been applied.
  EditedScript compiled(const Report& report) const;
  Record record(const Report& report, bool has_memory) const;

  const Scenario* scenario_;
  std::string file_;
  std::vector<EditableStep> ranks_;
  std::vector<const Rule*> compilers_;
  bool is_rewritten_ = false;
};

struct CheckedEdit {
  std::optional<EditedScript> script = {};  ///< the capture of the edited script, if it has passed
  /// If the edit is offered as a patch: the capture with nothing but the offered changes.
  std::optional<EditedScript> patched = {};
  ScriptPatch patch = {};
  /// Without a script: why there is none, and whether that shows the edit to be wrong. Otherwise it
  /// only could not be tested.
  std::string reason = {};
  bool has_failed = false;
};

class PatchCheck {
 public:
  /// Both arguments must outlive this object.
  PatchCheck(const Scenario& scenario, const ScriptPatcher& patcher)
      : scenario_(scenario), patcher_(patcher) {}

  /// Returns a new capture of the script with the accepted edits.
  EditedScript capture() const { return {scenario_, patcher_.capture(patch_)}; }
  /// Checks `edit`, which was found in `script`, the capture with the accepted edits.
  CheckedEdit check(const EditedScript& script, const Edit& edit) const;
  /// Makes `patch` the base of later edits, and returns it. If its last edit has changed the diff,
  /// saves that as `name`.
  const ScriptPatch& accept(ScriptPatch patch, const std::string& name);
  /// Returns the patch files beside the saved ones that this check has not offered.
  std::vector<std::string> other_files() const;
  /// Returns `edit` with the lines that its sources have in the user's files.
  Edit in_users_lines(Edit edit) const;

 private:
  const Scenario& scenario_;
  const ScriptPatcher& patcher_;
  ScriptPatch patch_;
  std::vector<std::string> offered_files_;
};

/// Compares the records of one rank before and after an edit: their trained weights, parameter
/// groups, batches and collectives. Returns the first difference as a clause, such as "the first
/// steps have 64 samples instead of 128", or "" if there is none. With `changes_collectives`, only
/// the last reduction of the gradients is compared among the collectives.
std::string difference_in_training(const RankRecord& before, const RankRecord& after,
                                   bool changes_collectives);

}  // namespace stepcast::advice
