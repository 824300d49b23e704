// A rule detects one kind of waste in a recorded step, words the edit, and rewrites the step to
// what the edited script would record. The build registers each file of rules/: NAME.cpp defines
// `Rule NAME_rule()`.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/advice/edit.h"
#include "sim/advice/editable_step.h"
#include "sim/predict/result/step_report.h"

namespace stepcast::advice {

/// The gain of an edit is between these powers of its predicted speedup.
struct GainRange {
  double least = 1, most = 1;
};

struct Finding {
  Edit edit;
  /// It takes a copy of the step in which the finding was made. Without it, the edit is only named.
  std::function<void(EditableStep&)> rewrite = {};
  GainRange range = {};
};

/// An edit of an earlier stage is preferred.
enum class Stage : std::uint8_t {
  kSpeed,
  kCompiler,  ///< Its rewrite follows all others, since a compiler sees the edited script.
  kMemory,    ///< It is tried only while the job does not fit.
  kRemark,    ///< It is about the step after all other edits.
};

struct Rule {
  /// `report` predicts `step`. Its memory is up to date from Stage::kMemory on.
  std::optional<Finding> (*find)(const EditableStep& step, const Report& report) = nullptr;
  Stage stage = Stage::kSpeed;
  std::string_view alternative_to = {};  ///< the rule for which this is a smaller change
  bool needs_gpu = true;
  std::string_view name = {};  ///< that of its file
};

/// Returns all rules, sorted by name.
const std::vector<Rule>& rules();

/// The words of an edit for a plain script, and for the frameworks that have a setting for it.
struct Wording {
  std::string plain;
  std::string trainer = {}, lightning = {}, accelerate = {};
};
std::string worded_for(const EditableStep& step, const Wording& wording);

/// Returns whether the script has run code in a file whose path contains `part`.
bool runs_code_in(const EditableStep& step, std::string_view part);
/// Returns whether the text `source` names a line inside a library, which the user cannot edit.
bool is_in_library(const EditableStep& step, std::uint32_t source);

/// Returns whether the step differentiates a gradient, as for a gradient penalty, which neither
/// compiled code nor fused attention supports.
bool has_double_backward(const EditableStep& step);

/// Counts or weights, by the text of a source.
using SourceWeights = std::map<std::uint32_t, double>;
std::vector<SourceLocation> heaviest_first(const EditableStep& step, const SourceWeights& weights);
std::vector<SourceLocation> optimizer_sources(const EditableStep& step);
/// Returns the lines that have allocated many weights, by moving a model or by wrapping it.
std::vector<SourceLocation> placement_sources(const EditableStep& step);

/// Returns the share of the forward pass's FLOPs in the operators that `counts` accepts.
double share_of_flops(const EditableStep& step,
                      const std::function<bool(const RecordedOperator&)>& counts);

/// Returns the bytes of the weights, their gradients and the optimizer's state after the step.
Bytes model_state(const EditableStep& step);

inline bool lacks_memory(const Report& report) { return report.fit >= Fit::kMayFit; }
/// Returns the bytes of a category at the peak of the most loaded rank.
Bytes at_peak(const Report& report, BufferCategory category);

}  // namespace stepcast::advice
