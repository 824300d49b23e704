// Shares operator graphs and their steps between the programs of many plans for one model.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "sim/lowering/graph_memory.h"
#include "sim/lowering/step.h"
#include "sim/model/parts.h"

namespace stepcast {

/// An operator graph with the steps of its passes, after all transformations.
struct OrderedGraph {
  std::shared_ptr<const OperatorGraph> graph;
  std::shared_ptr<const GraphSteps> steps;
};

/// A graph depends only on its LocalShape, and its steps only on the techniques that apply to it.
/// Plans that differ in sharding or in their pipelines therefore have the same ones.
///
/// One cache serves one model. It is only for programs that are timed and not executed, since it
/// disregards the scale of the loss.
class GraphCache {
 public:
  /// Returns whether the graphs of `step` can be cached. Those that a transformation edits cannot.
  static bool serves(const Step& step);

  /// Returns the graph `kind` of `parts` for `step`, with its steps.
  OrderedGraph find(const Step& step, const ModelParts& parts, std::size_t kind);

 private:
  struct CachedGraph {
    std::shared_ptr<const OperatorGraph> graph;
    /// The key has one bit for each row of technique_table() that applies.
    std::map<std::uint64_t, std::shared_ptr<const GraphSteps>> steps;
  };

  std::vector<std::pair<LocalShape, std::vector<CachedGraph>>> shapes_;
};

}  // namespace stepcast
