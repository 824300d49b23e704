// The probe of a captured script: its operators on one GPU, and a short real run on one node.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/interop/exporters/job_script.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// The details of a `stepcast capture` command line that the recorded step does not store.
struct CaptureContext {
  /// Environment variables without secrets, as NAME=VALUE.
  std::vector<std::string> variables = {};
  std::vector<std::string> hidden_names = {};  ///< the names of the other variables
  std::vector<std::string> options = {};       ///< options to pass to `stepcast capture`
};

/// Returns the files of a probe folder for `target`, a captured scenario with the JSON `text`,
/// whose real run has `gpus` GPUs.
std::vector<JobFile> capture_probe_files(const Scenario& target, const std::string& text,
                                         const CaptureContext& context, std::int64_t gpus);

/// These two return the text and the JSON that `stepcast probe` prints for a captured scenario.
std::string capture_probe_table(const Scenario& target, std::int64_t gpus,
                                const std::string& folder);
std::string capture_probe_json(std::int64_t gpus);

}  // namespace stepcast
