// A connectionist temporal classification (CTC) head [Graves et al. 2006]. It computes class logits
// for each audio frame, and a loss over all alignments of the frames with the transcript.
#include "sim/model/layers/audio.h"
#include "sim/model/layers/layers.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {
namespace {

TensorId add_classes(GraphBuilder& graph, const Flow& flow, std::int64_t classes) {
  TensorId frames = flow.tensor;
  if (flow.form == Flow::Form::kPlanes) frames = add_frames_of_planes(graph, "frames", flow).tensor;
  return graph.linear({.name = "classes",
                       .input = frames,
                       .rows = graph.shape().batch * flow.positions(),
                       .inputs = flow.features,
                       .outputs = classes,
                       .bias = true});
}

}  // namespace

PartBuild read_ctc_head(Fields& fields, Problems&) {
  const std::int64_t classes = fields.integer("classes", {.min = 2, .max = 1'000'000'000});
  return [classes](GraphBuilder& graph, const std::vector<Flow>& inputs) -> std::vector<Flow> {
    const Flow flow = only_input(graph, inputs);
    graph.begin_stretch("head", false);
    share_out(graph, 1);
    graph.notes().timing_only = "the CTC loss has no kernel; use a part \"lm_head\"";
    const TensorId logits = add_classes(graph, flow, classes);
    const std::int64_t frames = graph.shape().batch * flow.positions();
    const TensorId paths = graph.tensor("paths", frames, Dtype::kFp32);
    const Layout all = Layout::dense(frames, classes), row = Layout::dense(frames, 1);
    const OperandRef labels{.source = OperandRef::Source::kLabels,
                            .layout = Layout::dense(1, graph.shape().batch)};
    const OperandRef loss{.source = OperandRef::Source::kLoss, .layout = Layout::dense(1, 1)};
    graph.add({.name = "loss",
               .inputs = {logits},
               .outputs = {paths},
               .saved = {logits, paths},
               .forward = {graph.streaming(KernelKind::kCtcForward, frames, classes,
                                           {value(logits, all), labels, value(paths, row), loss})},
               .backward = {graph.streaming(
                   KernelKind::kCtcBackward, frames, classes,
                   {value(logits, all), labels, value(paths, row), gradient(logits, all)})}});
    return {};
  };
}

}  // namespace stepcast
