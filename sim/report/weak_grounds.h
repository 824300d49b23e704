// Detects "weak grounds": caveats that make a prediction an unreliable basis for choosing a plan or
// a cluster.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_writer.h"
#include "sim/predict/result/step_report.h"

namespace stepcast {

struct WeakGround {
  enum class Code : std::uint8_t {
    kUnfittedGpu,  ///< The training software's costs were fitted only on other GPU generations.
    kExposedGradients,  ///< Much of the step is exposed data-parallel communication.
    kFewSteps,          ///< The run has few optimizer steps.
    kPartialAmdNode,    ///< The job uses 5 to 7 AMD GPUs, where RCCL was measured to be slow.
    kEscapesCpuLimit,   ///< The best plan beats the user's plan only by avoiding a CPU bottleneck.
    kNoMasterWeights,   ///< All weights are trained in 16 bits.
  };
  Code code{};
  std::string text;  ///< a clause in lower case without a final period, like a report's warnings
};

/// Returns the name of `code` in JSON output.
constexpr std::string_view name_of(WeakGround::Code code) {
  constexpr std::string_view kNames[] = {"unfitted_gpu",      "exposed_gradients",
                                         "few_steps",         "partial_amd_node",
                                         "escapes_cpu_limit", "no_master_weights"};
  return kNames[static_cast<std::size_t>(code)];
}

/// Returns the caveats for `report`, which must be a full prediction (not memory-only) for the GPUs
/// of `scenario`. The scenario's plan is not read, so a search may pass a scenario without a plan.
std::vector<WeakGround> weak_grounds(const Scenario& scenario, const Report& report);

/// Returns `notes`, followed by one warning for each caveat in `grounds`. Each warning has its
/// caveat's machine-readable code.
std::vector<Note> with_notes(std::vector<Note> notes, std::span<const WeakGround> grounds);

/// Returns the notes of `report`, and a warning for each of its weak grounds that they lack.
std::vector<Note> notes_of(const Scenario& scenario, const Report& report);

/// Writes the member "weak_grounds", a list of objects with "code" and "text".
void write_weak_grounds(JsonWriter& json, std::span<const WeakGround> grounds);

}  // namespace stepcast
