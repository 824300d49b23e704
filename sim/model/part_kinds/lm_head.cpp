// The "lm_head" component: the projection to vocabulary logits, and the loss.
#include "sim/model/layers/adaptive_softmax.h"
#include "sim/model/layers/layers.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {

PartBuild read_lm_head(Fields& fields, Problems&) {
  Model model;
  model.num_labels = fields.integer("num_labels", {.min = 0, .max = 1'000'000'000}, 0);
  model.tied_embeddings = fields.boolean("tied_embeddings", true) && model.num_labels == 0;
  model.vocab_size = fields.integer("vocab_size", {.min = 0, .max = 1'000'000'000}, 0);
  model.norm = read_norm(fields);
  model.norm_bias = model.norm == Norm::kLayerNorm;
  model.final_norm = fields.boolean("final_norm", true);
  model.logit_softcapping = fields.boolean("logit_softcapping", false);
  const bool inherits_cap = !fields.has("logit_softcapping");
  return [=](GraphBuilder& graph, const std::vector<Flow>& inputs) -> std::vector<Flow> {
    const Flow flow = only_input(graph, inputs);
    const std::int64_t words = graph.notes().words;
    Model own = model;
    if (own.vocab_size == 0) own.vocab_size = words;
    if (own.vocab_size == 0 || (own.tied_embeddings && own.vocab_size != words))
      throw Error(ErrorKind::kInput,
                  "needs an earlier embedding with the same vocabulary size, but there is none; "
                  "give vocab_size, and \"tied_embeddings\": false");
    own.hidden_size = flow.features;
    if (inherits_cap && !graph.notes().layers.empty())
      own.logit_softcapping = graph.notes().layers.back().model.logit_softcapping;
    LocalShape shape = graph.shape();
    shape.seq_len = flow.positions();
    if (shape.padded_vocab == 0 || own.vocab_size != words)
      shape.padded_vocab = padded_vocabulary(own.vocab_size, 1, shape.tp);
    const GraphBuilder::Scope scope(graph, own, shape);
    // A tied embedding in the middle of the model, such as that of a decoder after an encoder, must
    // be in the same subgraph as the head. In that case, remove the subgraph boundary before the
    // head.
    if (own.tied_embeddings && graph.notes().words_inside)
      graph.notes().stretches.pop_back();
    else
      graph.begin_stretch("head", false);
    if (const auto clusters = graph.notes().clusters; clusters && own.tied_embeddings) {
      add_clustered_loss(
          graph, own.final_norm ? add_norm(graph, "head.final_norm", flow.tensor) : flow.tensor,
          *clusters);
      return {};
    }
    if (own.logit_softcapping)
      graph.notes().timing_only = "logit soft-capping has no executable kernel; remove it";
    if (own.num_labels > 0) graph.notes().timing_only = "the data has no labels for num_labels";
    add_lm_head(graph, flow.tensor);
    graph.notes().can_split_context = true;
    if (own.vocab_size == words)
      graph.notes().head = {.tokens = {.texts = shape.seq_len}, .width = own.hidden_size};
    return {};
  };
}

}  // namespace stepcast
