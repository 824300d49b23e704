#include "sim/validation/tables/benchmarks.h"

#include <algorithm>

namespace stepcast {
namespace {

// DeepLearningExamples: PyTorch/*/README.md and configs.yml of each model. BERT trains on 128
// tokens, then on up to 512, of which Wikipedia's have 256 in the mean [Krell et al. 2021, table 1:
// half of it is padding]; its second phase fills sequences up to a multiple of 64, so to 288.
// MLPerf's submissions pack two of them into each sequence of 512, and run LAMB on 16-bit
// gradients, which takes Adam's time. SQuAD's scripts cut at 384.
//
// Of images, those in PyTorch come through its own loaders; TensorFlow's, MXNet's and SSD's scripts
// leave JPEG to the GPU (DALI). NovoGrad and LARS keep as much as gradient descent with momentum,
// RMSprop as Adam. What is to be quantised later is trained as it is. Sentences of WMT's English
// and German have some 30 tokens.
// clang-format off
constexpr Benchmark kBenchmarks[] = {
    {.framework = "mlperf", .published = "BERT-large", .model = "bert-large", .stack = "mlperf", .optimizer = "adam", .seq_len = 512, .predicted_tokens = 0.15, .packed = 2},
    {.published = "BERT-large", .model = "bert-large", .stack = "pytorch-ddp", .optimizer = "lamb", .seq_len = 128, .longest = 512, .mean_of_longest = 288, .predicted_tokens = 0.15},
    {.published = "BERT-large SQuAD fine-tune", .model = "bert-large", .stack = "pytorch-ddp-eager", .optimizer = "adam", .seq_len = 384, .predicted_tokens = 0},
    {.published = "BERT-base SQuAD fine-tune", .model = "bert-base", .stack = "pytorch-ddp-eager", .optimizer = "adam", .seq_len = 384, .predicted_tokens = 0},

    {.framework = "mlperf", .published = "ResNet-50 v1.5", .model = "resnet-50", .stack = "mxnet-images"},
    {.published = "ResNet-50 v1.5", .model = "resnet-50", .stack = "pytorch-images", .decoded_by_host = true},
    {.published = "ResNet-50 v1.5 (TF1+XLA)", .model = "resnet-50", .stack = "pytorch-images"},
    {.published = "ResNeXt101-32x4d", .model = "resnext-101-32x4d", .stack = "pytorch-images", .images = 128, .decoded_by_host = true},
    {.published = "SE-ResNeXt101-32x4d", .model = "se-resnext-101-32x4d", .stack = "pytorch-images", .images = 128, .decoded_by_host = true},
    {.published = "efficientnet-b0", .model = "efficientnet-b0", .stack = "pytorch-images", .images = 128, .decoded_by_host = true},
    {.published = "efficientnet-widese-b0", .model = "efficientnet-widese-b0", .stack = "pytorch-images", .images = 128, .decoded_by_host = true},
    {.published = "efficientnet-b4", .model = "efficientnet-b4", .stack = "pytorch-images", .images = 32, .decoded_by_host = true},
    {.published = "efficientnet-widese-b4", .model = "efficientnet-widese-b4", .stack = "pytorch-images", .images = 32, .decoded_by_host = true},
    {.published = "efficientnet-quant-b0", .model = "efficientnet-b0", .stack = "pytorch-images", .images = 128, .decoded_by_host = true},
    {.published = "efficientnet-quant-b4", .model = "efficientnet-b4", .stack = "pytorch-images", .images = 32, .decoded_by_host = true},
    {.published = "nnU-Net 2D", .model = "nnu-net-2d", .stack = "pytorch-images"},
    {.published = "SSD300 ResNet-50", .model = "ssd300-resnet-50", .stack = "pytorch-images"},
    {.framework = "mlperf", .published = "RetinaNet ResNeXt50", .model = "retinanet-resnext-50", .stack = "pytorch-images-captured", .optimizer = "adam"},

    {.published = "Jasper 10x5", .model = "jasper-10x5", .stack = "pytorch-images"},
    {.published = "QuartzNet 15x5", .model = "quartznet-15x5", .stack = "pytorch-images"},
    {.published = "Transformer-big", .model = "transformer-big", .stack = "pytorch-ddp", .optimizer = "adam", .seq_len = 32, .batch_in_tokens = true},
    {.published = "Transformer-XL base", .model = "transformer-xl-base", .stack = "pytorch-ddp", .optimizer = "lamb", .seq_len = 192},
    {.published = "Transformer-XL large", .model = "transformer-xl-large", .stack = "pytorch-ddp", .optimizer = "lamb", .seq_len = 384},
};

struct Missing {
  std::string_view published;  ///< how names of the model begin
  std::string_view parts;
};
constexpr Missing kMissing[] = {
    {"DLRM", "embedding tables sharded across GPUs"},
    {"NCF", "user and item embedding tables"},
    {"RGAT", "graph neural network layers"},
    {"GNMT", "recurrent layers"},
    {"TFT", "recurrent layers"},
    {"Mask R-CNN", "region-of-interest heads"},
    {"EfficientDet", "repeated feature pyramids (BiFPN)"},
    {"Stable Diffusion", "U-Nets with attention"},
    {"nnU-Net 3D", "3D convolutions"},
    {"wav2vec", "quantized audio and its contrastive loss"},
    {"FastPitch", "alignment of text and audio"},
    {"HiFi-GAN", "generators and their discriminators"},
};
// clang-format on

}  // namespace

std::span<const Benchmark> benchmarks() { return kBenchmarks; }

const Benchmark* find_benchmark(const ThroughputRow& row) {
  const auto* const found = std::ranges::find_if(kBenchmarks, [&](const Benchmark& known) {
    return known.published == row.model &&
           (known.framework.empty() || known.framework == row.framework);
  });
  return found == std::end(kBenchmarks) ? nullptr : found;
}

std::string_view missing_for(const ThroughputRow& row) {
  const auto* const found = std::ranges::find_if(
      kMissing, [&](const Missing& known) { return row.model.starts_with(known.published); });
  return found == std::end(kMissing) ? "" : found->parts;
}

}  // namespace stepcast
