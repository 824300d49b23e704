#include "sim/lowering/pipeline/alike_stages.h"

#include "sim/model/parts.h"
#include "sim/plan/teacher.h"

namespace stepcast {

std::vector<std::uint32_t> shape_of_stage(const Step& step, const ModelGraphs& graphs,
                                          const std::vector<Chunk>& parts, std::uint32_t stage) {
  std::vector<std::uint32_t> shape;
  // Under DualPipe, each stage reduces gradients with its own mirror stage, so no two stages can
  // share their op sequences. Add the stage index to make every stage's key unique.
  if (step.schedule.copies > 1) shape.push_back(stage);
  const auto stages = static_cast<std::uint32_t>(step.plan.pp);
  const auto place = [&](std::uint32_t part) { return step.schedule.place(part, stages); };
  const auto count = static_cast<std::uint32_t>(parts.size());
  for (std::uint32_t part = 0; part < count; ++part) {
    const PartPlace here = place(part);
    if (here.stage != stage) continue;
    const Chunk& chunk = parts[part];
    // Equivalent stages must agree on whether each virtual stage's input and output are sent
    // between stages, and in which direction.
    const bool comes = part > 0 && place(part - 1).stage != stage;
    const bool goes = part + 1 < count && place(part + 1).stage != stage;
    const std::uint32_t input_direction = comes ? 1u + here.back : 0u;
    const std::uint32_t output_direction = goes ? 1u + place(part + 1).back : 0u;
    shape.insert(shape.end(),
                 {here.chunk, input_direction, output_direction, chunk.embedding, chunk.head,
                  chunk.copy, part == 0, static_cast<std::uint32_t>(chunk.num_layers)});
    // A distillation teacher with uniform layers has three kinds of graphs: embedding, layer and
    // head. With more kinds, its layers may differ between stages, so add the stage index to make
    // every stage's key unique.
    if (step.teacher)
      shape.insert(shape.end(), {static_cast<std::uint32_t>(chunk.num_taught),
                                 parts_of(step.teacher->model).kinds.size() > 3 ? stage : 0});
    for (std::int64_t layer = 0; layer < chunk.num_layers; ++layer)
      shape.push_back(static_cast<std::uint32_t>(graphs.layer(chunk.first_layer + layer)));
  }
  return shape;
}

}  // namespace stepcast
