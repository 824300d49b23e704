// A small Megatron-LM run, and its import as far as the scenario.
#pragma once

#include <string>
#include <utility>
#include <vector>

#include "sim/apps/interop/importers/megatron/megatron_flags.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

inline const std::string kSmallGpt =
    "torchrun --nproc_per_node 8 --max_restarts 0 pretrain_gpt.py --num-layers 8 "
    "--hidden-size 256 --num-attention-heads 8 --seq-length 128 --vocab-size 1024 --bf16 "
    "--disable-bias-linear --global-batch-size 32 \\\n";

inline FrameworkRun small_gpt(const std::string& more) {
  return read_megatron_run(kSmallGpt + more + "\n", "run.sh");
}

inline Scenario scenario_of_run(const FrameworkRun& run, std::vector<std::string> accepted = {}) {
  const std::string text =
      scenario_text(run, {.topology = "dgx-h100", .accepted = std::move(accepted)});
  try {
    return parse_scenario(text, {.root = STEPCAST_SOURCE_DIR});
  } catch (const Error& error) {
    throw in_terms_of_settings(error, "scenario", "run.sh", run.sources);
  }
}

/// Returns the exit code and the message of importing `text`, or an empty string.
inline std::string import_error(const std::string& text,
                                const std::vector<std::string>& accepted = {}) {
  try {
    scenario_of_run(read_megatron_run(text, "run.sh"), accepted);
  } catch (const Error& error) {
    return std::to_string(static_cast<int>(error.kind())) + " " + error.what();
  }
  return "";
}

}  // namespace stepcast
