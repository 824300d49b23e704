#include "sim/model/part_kinds/part_kinds.h"

namespace stepcast {
namespace {

constexpr PartKind kKinds[] = {
    {"convolutions", read_convolutions, "layers of convolutions on images, with norms and pooling"},
    {"classifier", read_classifier, "classes of each sample, and what they are off by"},
    {"regression", read_regression, "numbers for each sample, and their squared error"},
    {"contrastive", read_contrastive, "which samples of two towers belong together, as in CLIP"},
    {"u_net", read_u_net, "a U-Net: a class for every pixel"},
    {"pyramid", read_pyramid, "planes of several sizes, each told what smaller ones have seen"},
    {"detector", read_detector, "classes and places of boxes on planes of several sizes"},
    {"patches", read_patches, "tokens from patches of an image"},
    {"embedding", read_embedding, "words of a text as tokens"},
    {"transformer", read_transformer, "layers of attention and MLP: encoder, decoder, or both"},
    {"lm_head", read_lm_head, "words of each token, and what they are off by"},
    {"dense", read_dense, "linear layers on every token: a projector"},
    {"audio", read_audio, "tokens from the spectrum of sound"},
    {"sound_convolutions", read_sound_convolutions, "blocks of convolutions along time"},
    {"conformer", read_conformer, "a Conformer: attention and convolutions along time"},
    {"ctc_head", read_ctc_head, "classes of each frame, and the loss over all alignments"},
};

}  // namespace

std::span<const PartKind> part_kinds() { return kKinds; }

std::optional<Flow> read_image(Fields& fields) {
  const auto value = fields.child("image");
  if (!value) return {};
  constexpr std::int64_t kMost = 100'000;
  std::vector<std::int64_t> sides;
  for (const JsonValue& side : value->elements())
    if (const auto number = side.as_integer(); number && *number >= 1 && *number <= kMost)
      sides.push_back(*number);
  if (sides.size() == 3 && value->elements().size() == 3)
    return Flow{.features = sides[0], .height = sides[1], .width = sides[2]};
  fields.reject("image", "must be [channels, height, width], each a whole number from 1 to " +
                             std::to_string(kMost) + ": [3, 224, 224]");
  return Flow{.features = 1};
}

Flow only_input(GraphBuilder& graph, const std::vector<Flow>& inputs,
                const std::optional<Flow>& image) {
  if (image && inputs.empty()) {
    if (!graph.notes().samples.empty())
      throw Error(ErrorKind::kInput, "a model has one part that begins with samples, and " +
                                         graph.notes().samples + " came before");
    graph.notes().samples = "images";
    return graph.notes().sample = *image;
  }
  if (image)
    throw Error(ErrorKind::kInput,
                "has \"image\", which it would begin with, and \"from\"; leave one of them out");
  if (inputs.size() != 1)
    throw Error(ErrorKind::kInput,
                inputs.empty()
                    ? "needs something to read; name a part in \"from\""
                    : "reads a single tensor, and " + std::to_string(inputs.size()) + " come");
  return inputs.front();
}

}  // namespace stepcast
