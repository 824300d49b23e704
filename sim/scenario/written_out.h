// Turns a scenario into one self-contained document by inlining every file that it references. The
// document can be archived, shared and simulated years later, and any of its values can be
// overridden by JSON path.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/scenario/draft/draft.h"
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

/// Returns `job` as one JSON document, with its files inlined and its overrides applied. Example
/// overrides:
///
///   plan.tp=4
///   topology=dgx-h200
///   topology.node.nic_bandwidth=200 Gb/s
///   topology.wan[0].latency=5 ms
///   stack.gemm_efficiency=0.9   (short for stack.costs.gemm_efficiency)
///
/// Names and values are validated only when the document is loaded. The scenario's stored
/// prediction ("quote") is removed. "measured" and "rl.measured" are removed if the overrides
/// invalidate them. Throws the errors of load_scenario() for unreadable files.
InlinedScenario write_out(const Draft& job, const Library& library);
InlinedScenario write_out(const std::string& name_or_path, const Library& library,
                          std::span<const std::string> changes = {});

/// Returns `job` as one JSON document. A built-in file that no override changes stays a reference
/// by name, whereas write_out() inlines it.
std::string scenario_text(const Draft& job, const Library& library);
std::string changed_scenario_text(const std::string& name_or_path, const Library& library,
                                  std::span<const std::string> changes);

/// Returns `job` as a single argument: its JSON text or, without overrides, the name of its file.
std::string scenario_argument(const Draft& job, const Library& library);

/// Returns the member `key` of scenario_text(), such as "topology": the name of a shipped file, or
/// JSON text. Returns "" if there is no such member. Reads no file that another member names.
std::string part_argument(const Draft& job, const Library& library, const std::string& key);

/// Returns `job` as it is saved in a user's file. Its "published" figures then count as
/// measurements of that file's run, so they are removed if the overrides invalidate them.
Draft draft_to_save(Draft job, const Library& library);

}  // namespace stepcast
