// Generates the probes (short measurements on real hardware) for a captured training script: a
// profile of its operators on one GPU, and a short training run on one node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The details of a `stepcast capture` command line that the recorded step does not store.
struct CaptureContext {
  /// The environment variables that contain no secrets, as NAME=VALUE.
  std::vector<std::string> variables = {};
  std::vector<std::string> hidden_names = {};  ///< names of the variables that may hold secrets
  std::vector<std::string> options = {};       ///< options to pass to `stepcast capture`
};

/// Returns the files to write into the probe folder for the captured scenario `target`. `text` is
/// the scenario's JSON, and `gpus` is the number of GPUs for the probe's training run.
std::vector<JobFile> capture_probe_files(const Scenario& target, const std::string& text,
                                         const CaptureContext& context, std::int64_t gpus);

/// These functions return the output of `stepcast probe` for a captured scenario, as text and as
/// JSON.
std::string capture_probe_table(const Scenario& target, std::int64_t gpus,
                                const std::string& folder);
std::string capture_probe_json(std::int64_t gpus);

}  // namespace stepcast
