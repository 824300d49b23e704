// The flags that resize a cluster or replace its network, for a job and for a cluster alone.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/choose/study/resizing/network_edit.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/scenario.h"
#include "tools/cli/common/options.h"
#include "tools/cli/common/parser.h"

namespace stepcast::cli {

/// In all functions, `topology` is a name, a path or JSON text.
struct ClusterArguments {
  std::int64_t nodes = 0, gpus_per_node = 0;  ///< 0 if the flag is not given
  std::string network;

  void declare(Options& options);
  /// Returns one of the flags that are given, or "".
  std::string given_flag() const;

  /// Returns the number of GPUs in the first `nodes` nodes.
  std::int64_t gpus_of_nodes(const std::string& topology, const Library& library) const;
  /// Returns the overrides of `topology` for a job of `num_gpus`, and what they assume. `sets` are
  /// the values of --set.
  VariedNetwork changes_of(const std::string& topology, std::int64_t num_gpus, const Changes& sets,
                           const Library& library) const;
  /// Applies the flags to the arguments of a command that takes a cluster without a job, and prints
  /// the assumptions. `options` must have --gpus.
  void apply(const Options& options, const std::string& topology, std::int64_t& gpus,
             Changes& sets) const;
  /// Calls apply(), and returns `topology` with all overrides, as JSON text if there are any.
  std::string changed_topology(const Options& options, const std::string& topology,
                               std::int64_t& gpus, Changes sets = {}) const;
};

// Resolves GPU names on the command line, such as "4x3090" or "t4", to topologies in the same way
// for all subcommands.

/// Replaces a GPU name in the command line `words` with a topology. `words` begins with the program
/// and the subcommand. A name with a count, such as "4x3090", becomes a topology and a --gpus
/// option. A plain GPU name becomes a topology that is large enough for --gpus.
void spell_out_cluster(std::vector<std::string>& words, const Command& command);

}  // namespace stepcast::cli
