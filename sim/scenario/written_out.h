// Inlines every file that a scenario references into one self-contained document. It can be
// archived, shared and predicted years later, and any value in it can be overridden by its path.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// A file that was inlined into the document.
struct UsedFile {
  std::string file;
  std::uint64_t fingerprint = 0;  ///< hash of the file's text

  bool operator==(const UsedFile&) const = default;
};

struct InlinedScenario {
  std::string text;  ///< JSON, with a line break at its end
  std::vector<UsedFile> files;
};

/// Returns the scenario as one JSON document, with its files inlined and the overrides in `changes`
/// applied. Example overrides:
///
///   plan.tp=4
///   topology=dgx-h200
///   topology.node.nic_bandwidth=200 Gb/s
///   topology.wan[0].latency=5 ms
///   stack.gemm_efficiency=0.9   (short for stack.costs.gemm_efficiency)
///
/// Names and values are validated only when the document is loaded. The scenario's stored
/// prediction ("quote") is removed. Its "measured" object is removed if the overrides invalidate
/// the measurements. Throws Error(kUsage) for a malformed override, and the errors of
/// load_scenario() for unreadable files.
InlinedScenario write_out(const std::string& name_or_path, const Library& library,
                          std::span<const std::string> changes = {});

/// Returns the scenario as one JSON document with the overrides in `changes` applied. Unlike
/// write_out(), it keeps a reference by name to a shipped file that no override changes, instead of
/// inlining that file.
std::string changed_scenario_text(const std::string& name_or_path, const Library& library,
                                  std::span<const std::string> changes);

}  // namespace stepcast
