// A rule detects one kind of inefficiency in a recorded training step and describes an edit to the
// script that removes it. It may also rewrite the step as the edited script would have recorded it.
// The build registers each file in rules/: NAME.cpp must define `Rule NAME_rule()`.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/choose/advice/edit.h"
#include "sim/apps/choose/advice/editable_step.h"
#include "sim/apps/choose/advice/placement.h"
#include "sim/predict/result/step_report.h"

namespace stepcast::advice {

/// The uncertainty of the speedup from a suggested script edit. If the predicted speedup is s, the
/// real speedup is between s^least and s^most.
struct GainRange {
  double least = 1, most = 1;
};

struct Finding {
  Edit edit;
  /// Applies the suggested edit to a copy of the recorded step, so that the gain can be predicted.
  /// If this function is not set, the edit is listed without a predicted gain.
  std::function<void(EditableStep&)> rewrite = {};
  GainRange range = {};
};

/// The phases in which advice rules are tried, in order. Script edits from an earlier phase are
/// preferred.
enum class Stage : std::uint8_t {
  kSpeed,
  kCompiler,  ///< applied after all other edits, since torch.compile compiles the edited script
  kMemory,    ///< tried only while the job does not fit into GPU memory
  kRemark,    ///< advice about a problem that remains after all other edits
};

struct Rule {
  /// Looks for the rule's inefficiency in `step`. `report` is the prediction for that step; its
  /// memory usage is up to date only for rules of Stage::kMemory and later.
  std::optional<Finding> (*find)(const EditableStep& step, const Report& report) = nullptr;
  Stage stage = Stage::kSpeed;
  /// If set, the name of another rule. When that rule's edit is suggested, this rule's edit is
  /// listed as a less invasive alternative, such as TF32 instead of autocast.
  std::string_view alternative_to = {};
  bool needs_gpu = true;
  std::string_view name = {};  ///< the name of the rule's source file
};

/// Returns all rules, sorted by name.
const std::vector<Rule>& rules();

/// Returns whether the script has run code in a file whose path contains `part`.
bool runs_code_in(const EditableStep& step, std::string_view part);
/// Returns whether the source location with the index `source` is inside a library, which the user
/// cannot edit.
bool is_in_library(const EditableStep& step, std::uint32_t source);

/// Returns whether torch.compile can work in the script. Triton needs Volta or a later GPU, and
/// a compiled graph has no double backward pass, which a gradient penalty requires.
bool can_compile(const EditableStep& step);

/// The risks that all uses of torch.compile share.
inline constexpr const char* kCompilerRisks =
    "A weight whose requires_grad is turned on later may never train, later hooks are ignored, and "
    "unused outputs get zero gradients.";

/// Returns whether the step's model is compiled, and not only a loss that follows its last GEMM.
bool is_model_compiled(const EditableStep& step);

/// Maps source lines to a score by which they are ranked, such as a count of calls or bytes. The
/// key is the line's index in the record's string table.
using SourceWeights = std::map<std::uint32_t, double>;
std::vector<SourceLocation> heaviest_first(const EditableStep& step, const SourceWeights& weights);
/// Returns the source lines that allocated most of the weights, such as a call that moves the model
/// to the GPU or wraps it. The line with the most bytes comes first.
std::vector<SourceLocation> placement_sources(const EditableStep& step);

/// Returns the fraction of the forward pass's FLOPs in the operators for which `counts` is true.
double share_of_flops(const EditableStep& step,
                      const std::function<bool(const RecordedOperator&)>& counts);

/// Returns the all-gathers of weights, each with the module that runs next. An all-gather that no
/// module follows is not FSDP's: ZeRO-1 also gathers all weights, but after the optimizer step.
std::vector<std::pair<const RecordedTransfer*, std::string>> weight_gathers(
    const EditableStep& step);

/// Returns the bytes of the weights, their gradients and the optimizer's state after the step.
Bytes model_state(const EditableStep& step);

inline bool lacks_memory(const Report& report) { return report.fit >= Fit::kMayFit; }

}  // namespace stepcast::advice
