#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {
namespace {

constexpr PartKind kKinds[] = {
    {"convolutions", read_convolutions, "layers of convolutions on images, with norms and pooling"},
    {"classifier", read_classifier, "classification head with a cross-entropy loss"},
    {"regression", read_regression, "regression head with a squared-error loss"},
    {"contrastive", read_contrastive, "contrastive loss between two towers, as in CLIP"},
    {"u_net", read_u_net, "U-Net for per-pixel classification"},
    {"pyramid", read_pyramid, "feature pyramid network (FPN)"},
    {"detector", read_detector, "detection head: classes and boxes on multi-scale feature maps"},
    {"patches", read_patches, "patch embedding of an image"},
    {"embedding", read_embedding, "token embedding of text"},
    {"transformer", read_transformer, "layers of attention and MLP: encoder, decoder, or both"},
    {"lm_head", read_lm_head, "language-model head with a cross-entropy loss"},
    {"dense", read_dense, "linear layers on every token: a projector"},
    {"audio", read_audio, "tokens from an audio spectrogram"},
    {"sound_convolutions", read_audio_convolutions, "blocks of convolutions along time"},
    {"conformer", read_conformer, "a Conformer: attention and convolutions along time"},
    {"ctc_head", read_ctc_head, "per-frame classification head with a CTC loss"},
};

}  // namespace

std::span<const PartKind> part_kinds() { return kKinds; }

std::optional<Flow> read_image(Fields& fields) {
  const auto value = fields.child("image");
  if (!value) return {};
  std::vector<std::int64_t> sides;
  for (const JsonValue& side : value->elements())
    if (const auto number = side.as_integer(); number && *number >= 1 && *number <= kMaxImageSide)
      sides.push_back(*number);
  if (sides.size() == 3 && value->elements().size() == 3)
    return Flow{.features = sides[0], .height = sides[1], .width = sides[2]};
  fields.reject("image", "must be [channels, height, width], each a whole number from 1 to " +
                             std::to_string(kMaxImageSide) + ": [3, 224, 224]");
  return Flow{.features = 1};
}

Flow only_input(GraphBuilder& graph, const std::vector<Flow>& inputs,
                const std::optional<Flow>& image) {
  if (image && inputs.empty()) {
    if (!graph.notes().samples.empty())
      throw Error(ErrorKind::kInput,
                  "only one entry of model.parts may read images or audio, but an earlier entry "
                  "already reads " +
                      graph.notes().samples);
    graph.notes().samples = "images";
    return graph.notes().sample = *image;
  }
  if (image)
    throw Error(ErrorKind::kInput,
                "has both \"image\" and \"from\" as its input; remove one of them");
  if (inputs.size() != 1)
    throw Error(ErrorKind::kInput,
                inputs.empty()
                    ? "needs an input; name an earlier entry of model.parts in \"from\""
                    : "takes a single input, but " + std::to_string(inputs.size()) + " are given");
  return inputs.front();
}

}  // namespace stepcast
