// A Conformer encoder whose input is an audio spectrogram.
#include "sim/model/layers/conformer.h"

#include "sim/model/layers/audio.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {

PartBuild read_conformer(Fields& fields, Problems&) {
  constexpr IntegerRange kWidthOfConformer = {.min = 1, .max = 10'000'000};
  const std::optional<Flow> audio = read_audio_shape(fields);
  Model model;
  model.num_layers = fields.integer("num_layers", {.min = 1, .max = 100'000});
  model.hidden_size = fields.integer("hidden_size", kWidthOfConformer);
  model.num_heads = model.num_kv_heads =
      fields.integer("num_heads", {.min = 1, .max = model.hidden_size});
  model.head_dim = model.hidden_size / model.num_heads;
  model.ffn_hidden_size =
      fields.integer("ffn_hidden_size", kWidthOfConformer, 4 * model.hidden_size);
  model.activation = Activation::kSwiglu;  // Without gated_mlp, this selects plain SiLU.
  model.causal = false;
  const std::int64_t window = fields.integer("window", {.min = 1, .max = 10'001}, 31);
  const std::int64_t halvings = fields.integer("halvings", {.min = 1, .max = 5}, 2);
  if (model.hidden_size % model.num_heads != 0)
    fields.reject("num_heads",
                  "= " + std::to_string(model.num_heads) +
                      " must divide hidden_size = " + std::to_string(model.hidden_size));
  if (window % 2 == 0)
    fields.reject("window", "= " + std::to_string(window) +
                                " must be odd, so that it is centered on a frame");
  return [=](GraphBuilder& graph, const std::vector<Flow>& inputs) {
    const Flow clip = begin_with_audio(graph, inputs, audio);
    if (!clip.is_data()) throw Error(ErrorKind::kInput, "reads \"audio\"; remove \"from\"");
    share_out(graph, 1);
    graph.notes().timing_only =
        "relative-position attention and sigmoid gates are only simulated; use parts \"audio\" and "
        "\"transformer\"";
    LocalShape shape = graph.shape();
    GraphBuilder::Scope scope(graph, model, shape);
    Flow flow =
        add_fewer_frames(graph, {.features = 1, .height = clip.width, .width = clip.features},
                         model.hidden_size, halvings);
    shape.seq_len = flow.positions();
    for (std::int64_t i = 0; i < model.num_layers; ++i) {
      graph.begin_stretch("layer");
      flow.tensor = add_conformer_layer(graph, flow.tensor, window);
    }
    return std::vector{flow};
  };
}

}  // namespace stepcast
