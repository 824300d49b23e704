// The recorded training step of a PyTorch script, with the suggested edits that have been applied
// to it so far.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/choose/advice/rule.h"

namespace stepcast::advice {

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

}  // namespace stepcast::advice
