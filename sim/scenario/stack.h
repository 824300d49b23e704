// A stack describes the training software: how it changes the program, and its overheads in
// addition to kernel times. tools/manual/stacks.md documents the files.
//
// A stack can inherit from another one with "like" and override the choices below, traits and
// costs. Its "on" holds such overrides by GPU generation, so one name can represent current
// software on any GPU.
#pragma once

#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/enum_set.h"
#include "sim/cost/stack_profile.h"
#include "sim/evidence/observation.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// Ways to save memory that training software may have, besides smaller microbatches and full
/// recomputation.
enum class MemoryOption : std::uint8_t {
  kFusedLoss,
  kChunkedLoss,
  kRecomputeModules,
  kRecomputeByOperator,
  kBf16Moments,
  kPureBf16,
  kZero,
  kFsdp,
  kTensorParallel,
  kPipelineParallel,
  kActivationOffload,
  kOptimizerOffload,
  kContextParallel,
};
inline constexpr std::string_view kMemoryOptionNames[] = {"fused_loss",
                                                          "chunked_loss",
                                                          "recompute_modules",
                                                          "recompute_by_operator",
                                                          "bf16_moments",
                                                          "pure_bf16",
                                                          "zero",
                                                          "fsdp",
                                                          "tensor_parallel",
                                                          "pipeline_parallel",
                                                          "activation_offload",
                                                          "optimizer_offload",
                                                          "context_parallel"};

/// The training framework that a description of training software (a stack) belongs to. It limits
/// which parallelism plans can run (framework_rules.h).
enum class Framework : std::uint8_t {
  kAny,
  kMegatron,
  kTorchtitan,
  kAccelerate,
  kTorchtune,
  kUnsloth
};
inline constexpr std::string_view kFrameworkNames[] = {"any",        "megatron-lm", "torchtitan",
                                                       "accelerate", "torchtune",   "unsloth"};
constexpr std::string_view name_of(Framework framework) {
  return kFrameworkNames[static_cast<std::size_t>(framework)];
}

/// Name, version year and provenance of the training software, as shown in reports and lists.
struct Software {
  std::string name;       ///< such as "Megatron-LM"; empty if unspecified
  std::int64_t year = 0;  ///< year of the version; 0: unspecified
  std::string use;        ///< when to choose this software description
  std::string fitted_to;  ///< the measured training runs that its costs were fitted to
  std::string newer;      ///< name of the shipped description of later versions, if any
  /// The memory-saving options to suggest when a plan runs out of memory.
  EnumSet<MemoryOption> memory_options = {};
  /// The JSON keys of the framework options that the scenario leaves unset although users set them
  /// in different ways, such as the attention backend. They add uncertainty to a prediction.
  std::vector<std::string> open_switches = {};
  bool hidden = false;  ///< `stepcast list` shows the stack only with --all.
  Framework framework = Framework::kAny;
  bool chunked_loss = false;  ///< The default of training.loss is "chunked".
  bool pure_bf16 = false;     ///< The default of training.master_weights is false.
  /// The user's own measured runs, which correct predictions and their intervals.
  std::vector<Observation> measured_runs = {};
  /// Whether the costs were fitted to a user's table or trace, whose runs are not in
  /// `measured_runs`.
  bool is_calibrated = false;
};

/// Part of the stack format: `costs.source` starts with the first mark, or equals the second, if
/// the costs come from the user's own measurements. The reader then sets Software::is_calibrated.
inline constexpr const char* kFittedCostsMark = "stepcast fit to ";
inline constexpr const char* kDiagnosedCostsMark = "measured by stepcast diagnose";

struct Stack {
  Traits traits;
  StackProfile profile;
  Software software;
};

/// Returns a description of the training software such as "Megatron-LM of 2021, attention unfused",
/// or the stack's name if its software is unspecified.
std::string software_text(const Stack& stack);

/// The portion of the step time, such as attention, that a framework option affects.
enum class StepPart : std::uint8_t {
  kNone,
  kAttention,
  kMemoryBound,
  kRouting,
  kCpuWait,
  kMoeCpuWait,  ///< the CPU wait, if the model has experts
};

/// An option of the training framework, such as the attention kernel or the gradient dtype.
/// Choosing a value sets several low-level fields of the software description (Stack).
struct StackChoice {
  std::string_view key;
  std::string_view description;               ///< Markdown, for the manual
  std::vector<std::string_view> values = {};  ///< Empty: the option is a boolean.
  /// Applies the value with this index, or 1 for true.
  std::function<void(Stack&, std::size_t)> set = {};
  /// Reads an option of another type from the JSON object `fields`, if its key is present.
  void (*read_other)(Fields& fields, Stack& stack) = nullptr;
  /// Returns the option's value as text, such as "attention unfused". It is null for an option that
  /// is simulated exactly.
  std::string (*text)(const Stack& stack) = nullptr;
  /// Uncertainty of the step time (one sigma) if `text` differs from the measured training runs
  /// that the software's costs were fitted to.
  double sigma = 0;
  /// The portion of the step time that this framework option affects. If the scenario leaves the
  /// option unset (Software::open_switches), that time has the relative standard deviation
  /// `spread`.
  StepPart part = StepPart::kNone;
  double spread = 0;

  /// Reads the option from the JSON object `fields` into `stack`, if its key is present.
  void read(Fields& fields, Stack& stack) const;
};
const std::vector<StackChoice>& stack_choices();

/// Sets the framework option `key` to `value` in the software description `stack`, as its JSON file
/// would. Throws Error(kInput) for an unknown key or value.
void choose(Stack& stack, std::string_view key, std::string_view value);

}  // namespace stepcast
