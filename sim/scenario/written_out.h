// Turns a scenario into one self-contained document by inlining every file that it references. The
// document can be archived, shared and simulated years later, and any of its values can be
// overridden by JSON path.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/scenario/changes/overrides.h"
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
/// prediction ("quote") is removed. "measured" and "rl.measured" are removed if the overrides
/// invalidate them. Throws Error(kUsage) for a malformed override, and the errors of
/// load_scenario() for unreadable files.
InlinedScenario write_out(const std::string& name_or_path, const Library& library,
                          std::span<const std::string> changes = {});

/// Returns the scenario as one JSON document with the overrides in `changes` applied. A built-in
/// file that no override changes stays a reference by name, whereas write_out() inlines it.
std::string changed_scenario_text(const std::string& name_or_path, const Library& library,
                                  std::span<const std::string> changes);

/// Returns the overrides with which to save the scenario as a user's file. Its "published" figures
/// then count as measurements of that file's run, so they are removed if `changes` invalidate them.
Changes changes_to_save(const std::string& name_or_path, const Library& library, Changes changes);

}  // namespace stepcast
