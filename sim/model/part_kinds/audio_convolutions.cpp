// Blocks of convolutions over time on an audio spectrogram [Li et al. 2019, Jasper, figure 2;
// Kriman et al. 2019, QuartzNet, figure 1].
#include <array>

#include "sim/model/layers/audio.h"
#include "sim/model/layers/layers.h"
#include "sim/model/part_kinds/text.h"

namespace stepcast {
namespace {

constexpr IntegerRange kBlockChannels = {.min = 1, .max = 1'000'000};
constexpr IntegerRange kFrames = {.min = 1, .max = 100'000};

/// Selects the residual connections that are added to a block's output. Each connection passes
/// through a pointwise convolution and a norm.
enum class Residual : std::uint8_t {
  kNone,
  kInput,
  /// Dense residual connections: adds this block's input, and every input that the previous block
  /// added to its own output.
  kAllInputs,
};

struct AudioBlock {
  std::int64_t channels = 0, window = 1, stride = 1;
  std::int64_t repeat = 1, count = 1;
  Residual residual = Residual::kNone;
  bool separable = false;  ///< a depthwise convolution followed by a pointwise one
  bool dropout = false;
};

AudioBlock read_block(const JsonValue& value, Problems& problems) {
  constexpr std::array<std::string_view, 3> kResiduals = {"none", "input", "all_inputs"};
  Fields fields(value, problems);
  AudioBlock block{.channels = fields.integer("channels", kBlockChannels),
                   .window = fields.integer("window", kFrames),
                   .stride = fields.integer("stride", kFrames, 1),
                   .repeat = fields.integer("repeat", kFrames, 1),
                   .count = fields.integer("count", kFrames, 1),
                   .residual = static_cast<Residual>(fields.choice("residual", kResiduals, 0)),
                   .separable = fields.boolean("separable", false),
                   .dropout = fields.boolean("dropout", false)};
  if (block.window % 2 == 0)
    fields.reject("window", "= " + std::to_string(block.window) +
                                " must be odd, so that it is centered on a frame");
  if (block.residual != Residual::kNone && block.stride > 1)
    fields.reject(
        "stride",
        "= " + std::to_string(block.stride) +
            " makes the output shorter than the residual that is added to it; use 1, or residual "
            "\"none\"");
  fields.finish();
  return block;
}

class AudioBlocks {
 public:
  AudioBlocks(GraphBuilder& graph, bool masked) : graph_(graph), masked_(masked) {}

  Flow add(const AudioBlock& block, const Flow& input) {
    if (block.residual != Residual::kAllInputs) before_.clear();
    if (block.residual != Residual::kNone) before_.push_back(input);
    Flow flow = input;
    for (std::int64_t i = 0; i < block.repeat; ++i) {
      if (i > 0) flow = activated(flow, block);
      flow = convolved(flow, block);
    }
    for (const Flow& from : before_)
      flow = add_sum(graph_, "sum", flow,
                     normed(from, {.name = "shortcut", .channels = block.channels}));
    if (block.residual == Residual::kInput) before_.clear();
    graph_.begin_stretch("block");
    return activated(flow, block);
  }

 private:
  Flow convolved(const Flow& input, const AudioBlock& block) {
    const Convolution window{.name = "conv",
                             .channels = block.separable ? input.features : block.channels,
                             .width = block.window,
                             .stride = block.stride,
                             .groups = block.separable ? input.features : 1};
    if (!block.separable) return normed(input, window);
    return normed(add_convolution(graph_, masked(input), window),
                  {.name = "pointwise", .channels = block.channels});
  }
  Flow normed(const Flow& input, const Convolution& layer) {
    return add_batch_norm(graph_, layer.name + ".norm",
                          add_convolution(graph_, masked(input), layer));
  }
  Flow activated(const Flow& input, const AudioBlock& block) {
    const Flow flow = add_function(graph_, "relu", input, KernelArguments::Function::kRelu);
    return block.dropout ? add_dropout(graph_, "dropout", flow) : flow;
  }
  /// Audio clips differ in length, so they are padded. Appends a copy operator that models the cost
  /// of zeroing the padding frames.
  Flow masked(const Flow& input) {
    if (!masked_ || input.is_data()) return input;
    Flow output = input;
    output.tensor = add_copy(graph_, "masked", input.tensor,
                             Layout::dense(1, graph_.shape().batch * input.elements()));
    return output;
  }

  GraphBuilder& graph_;
  const bool masked_;
  std::vector<Flow> before_;
};

}  // namespace

std::optional<Flow> read_audio_shape(Fields& fields) {
  const char* const key = fields.value().member("audio") ? "audio" : "sound";
  const auto value = fields.child(key);
  if (!value) return {};
  constexpr std::int64_t kMost = 10'000'000;
  if (const auto sides = positive_sizes(*value, kMost); sides && sides->size() == 2)
    return Flow{.features = sides->at(0), .width = sides->at(1)};
  fields.reject(key, "must be [frequencies, frames] of a clip, each a whole number from 1 to " +
                         std::to_string(kMost) + ": [80, 3000]");
  return Flow{.features = 1};
}

Flow begin_with_audio(GraphBuilder& graph, const std::vector<Flow>& inputs,
                      const std::optional<Flow>& audio) {
  if (!audio) return only_input(graph, inputs);
  GraphNotes& notes = graph.notes();
  if (!inputs.empty())
    throw Error(ErrorKind::kInput,
                "has both \"audio\" and \"from\" as its input; remove one of them");
  if (!notes.samples.empty() || notes.has_seq_len)
    throw Error(ErrorKind::kInput,
                "only one entry of model.parts may read images or audio, and it must precede all "
                "entries that read text; move this audio entry to the front");
  notes.samples = "clips";
  notes.sample = {.features = 1, .height = audio->width, .width = audio->features};
  return *audio;
}

PartBuild read_audio_convolutions(Fields& fields, Problems& problems) {
  const std::optional<Flow> audio = read_audio_shape(fields);
  const bool masked = fields.boolean("masked", false);
  std::vector<AudioBlock> blocks;
  for (const JsonValue& block :
       read_part_list(fields, "blocks", "a list of blocks [{\"channels\", ...}]"))
    blocks.push_back(read_block(block, problems));
  return [=](GraphBuilder& graph, const std::vector<Flow>& inputs) {
    Flow flow = begin_with_audio(graph, inputs, audio);
    share_out(graph, 1);
    AudioBlocks add(graph, masked);
    for (const AudioBlock& block : blocks)
      for (std::int64_t i = 0; i < block.count; ++i) flow = add.add(block, flow);
    return std::vector{flow};
  };
}

}  // namespace stepcast
