// The reasons for which a predicted step is a weak basis for choosing a plan or a cluster.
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
    kUnfittedGpu,       ///< The stack was fitted only on other generations of GPUs.
    kExposedGradients,  ///< Much of the step is exposed data-parallel communication.
    kFewSteps,          ///< The run has few optimizer steps.
    kPartialAmdNode,    ///< RCCL runs on 5 to 7 GPUs.
    kEscapesCpuLimit,   ///< A search's winner beats the user's plan only by avoiding a CPU limit.
  };
  Code code{};
  std::string text;  ///< a clause in lower case without a final period, like a report's warnings
};

/// Returns the name of `code` in JSON output.
constexpr std::string_view name_of(WeakGround::Code code) {
  constexpr std::string_view kNames[] = {"unfitted_gpu", "exposed_gradients", "few_steps",
                                         "partial_amd_node", "escapes_cpu_limit"};
  return kNames[static_cast<std::size_t>(code)];
}

/// Returns the reasons why `report`, a timed step on the GPUs of `scenario`, is a weak basis for a
/// decision. The scenario's plan is not read, so a search may pass a scenario that has none yet.
std::vector<WeakGround> weak_grounds(const Scenario& scenario, const Report& report);

/// Returns `warnings` followed by the texts of `grounds`.
std::vector<std::string> with_texts(std::vector<std::string> warnings,
                                    std::span<const WeakGround> grounds);

/// Returns `notes` followed by a warning for each of `grounds`, with its code.
std::vector<Note> with_notes(std::vector<Note> notes, std::span<const WeakGround> grounds);

/// Returns the weak grounds that Report::warnings does not state.
std::vector<WeakGround> further_weak_grounds(const Scenario& scenario, const Report& report);

/// Writes the member "weak_grounds", a list of objects with "code" and "text".
void write_weak_grounds(JsonWriter& json, std::span<const WeakGround> grounds);

}  // namespace stepcast
