#include "sim/lowering/transforms/techniques.h"

#include <algorithm>

#include "sim/lowering/transforms/techniques/techniques.h"

namespace stepcast {
namespace {

bool recomputes(const Step& step, const OperatorGraph& graph, Recompute what) {
  return graph.recomputes && step.plan.recompute == what;
}

/// From its input.
bool recomputes_all(const Step& step, const OperatorGraph& graph) {
  return recomputes(step, graph, Recompute::kFull) ||
         (graph.recomputes && differs_by_layer(step.plan.recompute));
}

bool recomputes(const Step& step, const OperatorGraph& graph, LayerModule module) {
  return recomputes(step, graph, Recompute::kModules) &&
         step.plan.recompute_detail.modules.contains(module);
}

constexpr Technique kTechniques[] = {
    {"shared experts beside their rows",  // before those that run steps again, in their order
     [](const Step& step, const OperatorGraph& graph) {
       return step.plan.experts.shared_overlap && step.experts.ranks > 1 &&
              std::ranges::count(graph.operators, OperatorRole::kSharedUp, &Operator::role) > 0;
     },
     overlap_shared_experts},
    {"keys and values gathered again",
     [](const Step& step, const OperatorGraph& graph) {
       const bool with_attention = recomputes(step, graph, Recompute::kSelective) ||
                                   recomputes_all(step, graph) ||
                                   recomputes(step, graph, LayerModule::kCoreAttention);
       return step.plan.cp > 1 && !with_attention;
     },
     recompute_unsaved},
    {"selective recomputation",
     [](const Step& step, const OperatorGraph& graph) {
       return recomputes(step, graph, Recompute::kSelective) ||
              recomputes(step, graph, LayerModule::kCoreAttention);
     },
     recompute_attention},
    {"recomputation of the MLP",
     [](const Step& step, const OperatorGraph& graph) {
       return recomputes(step, graph, LayerModule::kMlp);
     },
     recompute_mlp},
    {"recomputation of norms",  // behind those that may read them again
     [](const Step& step, const OperatorGraph& graph) {
       return recomputes(step, graph, LayerModule::kNorm);
     },
     recompute_norms},
    {"recomputation by operator",
     [](const Step& step, const OperatorGraph& graph) {
       return recomputes(step, graph, Recompute::kByOperator);
     },
     recompute_cheap_operators},
    {"full recomputation", recomputes_all, recompute_layer},
    {"tensor-parallel collectives beside products",
     [](const Step& step, const OperatorGraph&) { return step.overlaps_tensor(); },
     overlap_exchanges},
    {"split backward pass",
     [](const Step& step, const OperatorGraph&) { return step.schedule.splits_backward; },
     split_backward},
};

}  // namespace

std::span<const Technique> technique_table() { return kTechniques; }

}  // namespace stepcast
