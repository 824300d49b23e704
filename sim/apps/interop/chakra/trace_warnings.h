// Finds the properties of Chakra traces that make a replayed step time misleading.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/chakra/traced_graph.h"
#include "sim/base/messages/note.h"

namespace stepcast {

class TraceWarnings {
 public:
  /// Inspects the `nodes` of one rank's file, and the `graph` that was built from them.
  void add_rank(const std::vector<ChakraNode>& nodes, const TracedGraph& graph);
  /// Returns one warning for each kind of problem that add_rank() found. `recorded_ranks` is the
  /// world size recorded in the traces, or 0 if unknown.
  std::vector<Note> notes(std::int64_t recorded_ranks) const;

 private:
  struct Transfers {
    std::int64_t all = 0, unawaited = 0;
  };
  Transfers collectives_, receives_;
  std::int64_t ranks_ = 0, kernels_ = 0, roofline_kernels_ = 0, nccl_kernels_ = 0,
               collective_nodes_ = 0;
};

}  // namespace stepcast
