#include "sim/lowering/graph_cache.h"

#include <algorithm>

#include "sim/lowering/model_graphs.h"
#include "sim/lowering/transforms/techniques.h"
#include "sim/model/composition.h"
#include "sim/model/tasks.h"

namespace stepcast {
namespace {

std::uint64_t applied_techniques(const Step& step, const OperatorGraph& graph) {
  STEPCAST_CHECK(technique_table().size() <= 64, "the key has a bit for each technique");
  std::uint64_t bits = 0;
  for (const Technique& technique : technique_table())
    bits = bits << 1 | static_cast<std::uint64_t>(technique.applies(step, graph));
  return bits;
}

}  // namespace

bool GraphCache::serves(const Step& step) {
  return !step.adapters && !step.smaller_weights && !may_save_unread_results(step) &&
         tasks_of(step.model).empty();
}

OrderedGraph GraphCache::find(const Step& step, const ModelParts& parts, std::size_t kind) {
  LocalShape shape = step.shape;
  shape.loss_scale = 1;
  if (!composition_of(step.model).compares_replicas) shape.replicas = 1;
  auto known = std::ranges::find(shapes_, shape, &decltype(shapes_)::value_type::first);
  if (known == shapes_.end()) known = shapes_.emplace(known, shape, parts.kinds.size());
  CachedGraph& cached = known->second[kind];
  if (!cached.graph) cached.graph = std::make_shared<const OperatorGraph>(parts.kinds[kind](shape));
  std::shared_ptr<const GraphSteps>& steps = cached.steps[applied_techniques(step, *cached.graph)];
  if (!steps)
    steps = std::make_shared<const GraphSteps>(ordered_steps(step, *cached.graph, {}, {}));
  return {cached.graph, steps};
}

}  // namespace stepcast
