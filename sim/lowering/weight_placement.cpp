#include "sim/lowering/weight_placement.h"

#include "sim/lowering/optimizer/tensor_update.h"

namespace stepcast {
namespace {

enum class Treatment : std::uint8_t { kPartial, kWhole, kSplit };

/// Without tensor parallelism all are treated alike.
Treatment treatment_of(const Weight& weight, const Step& step) {
  if (step.plan.tp == 1 || weight.shape.split != SplitAxis::kWhole ||
      weight.home == WeightHome::kExperts)
    return Treatment::kSplit;
  return weight.partial_gradient ? Treatment::kPartial : Treatment::kWhole;
}

}  // namespace

WeightPlacement place_weights(const OperatorGraph& graph, WeightHome home, const Step& step) {
  WeightPlacement placement;
  placement.offsets.assign(graph.weights.size(), 0);
  for (const Treatment treatment : {Treatment::kPartial, Treatment::kWhole, Treatment::kSplit}) {
    WeightRun run;
    const auto begin = [&] {
      run = {.offset = placement.size,
             .whole = treatment != Treatment::kSplit,
             .partial = treatment == Treatment::kPartial};
    };
    const auto end = [&] {
      if (run.count == 0) return;
      const std::int64_t weights = run.count;
      run.count = step.padded(run.count, home);
      run.padding = run.count - weights;
      placement.size += run.count;
      placement.runs.push_back(run);
    };
    begin();
    for (WeightId id = 0; id < graph.weights.size(); ++id) {
      const Weight& weight = graph.weights[id];
      if (weight.home != home || treatment_of(weight, step) != treatment) continue;
      if (updates_by_tensor(step)) {
        end();
        begin();
      }
      placement.offsets[id] = run.offset + run.count;
      run.count += weight.shape.elements();
      if (!weight.scaled) continue;
      placement.scaled += weight.shape.elements();
      placement.scaled_size +=
          scaled_size(format_of(step.shape.recipe), weight.shape.matrices * weight.shape.rows,
                      weight.shape.columns, true);
    }
    end();
  }
  return placement;
}

Bytes gathered_size(const WeightPlacement& placement, const Step& step) {
  const std::int64_t element = size_of(step.weight_dtype());
  if (!step.gathers_scaled_weights()) return Bytes(placement.size * element);
  return Bytes((placement.size - placement.scaled) * element) + placement.scaled_size;
}

}  // namespace stepcast
