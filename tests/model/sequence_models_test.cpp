// Tests composed text and audio models: published counts, and rejected descriptions.
#include <gtest/gtest.h>

#include <string>

#include "sim/base/error.h"
#include "sim/model/composition.h"

namespace stepcast {
namespace {

Model read(const JsonDocument& document) {
  Problems problems;
  Model model = read_model(document.root(), problems);
  problems.raise_if_any();
  return model;
}

Model shipped(const std::string& name) {
  return read(read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/" + name + ".json"));
}

/// Multiply-adds of the forward pass of one sample, in 10^9.
double gmac(const Model& model, std::int64_t seq_len = 1) {
  return forward_flops_per_sequence(model, seq_len).value() / 2e9;
}

TEST(PublishedSequenceModels, HaveTheirParameters) {
  const auto parameters = [](const char* name) { return count_parameters(shipped(name)).total; };
  EXPECT_EQ(parameters("transformer-big"), 210'874'368);
  EXPECT_EQ(parameters("whisper-large-v3"), 1'541'570'560);
  EXPECT_EQ(parameters("vit-large-16"), 304'326'632);
  // Vicuna 7B, CLIP's vision tower and the projector.
  EXPECT_EQ(parameters("llava-1.5-7b"), 6'738'415'616 + 303'507'456 + 20'979'712);
  EXPECT_EQ(parameters("conformer-ctc-large"), 121'501'313);
  EXPECT_EQ(parameters("jasper-10x5"), 332'632'349);    // 333 M in the paper
  EXPECT_EQ(parameters("quartznet-15x5"), 18'924'381);  // 18.9 M in the paper
}

// The published code adds the same two vectors to the queries of all layers, 2 x heads x 64; here
// each layer has its own.
TEST(PublishedSequenceModels, TransformerXlHasItsParametersButForVectorsOfItsLayers) {
  EXPECT_EQ(count_parameters(shipped("transformer-xl-base")).total, 191'950'298 + 15 * 2 * 512);
  EXPECT_EQ(count_parameters(shipped("transformer-xl-large")).total, 285'167'482 + 17 * 2 * 1024);
}

// All figures are in 10^9 multiply-adds. Whisper takes 1,136.9 for 30 s of audio and 587.4 for 448
// tokens. For 10 s, the Conformer takes 13.2 for subsampling, 27.2 for 250 frames in 18 layers of
// 6.045 million each, 1.15 for attention, and 3.5 for relative positions. Transformer big has the
// GEMMs of a source and a target token, and three kinds of attention over 32 tokens.
TEST(PublishedSequenceModels, MultiplyWhatTheirShapesSay) {
  EXPECT_NEAR(gmac(shipped("vit-large-16")), 61.55, 0.02);  // torchvision: 61.6
  EXPECT_NEAR(gmac(shipped("whisper-large-v3")), 1136.9 + 587.4, 0.2);
  EXPECT_NEAR(gmac(shipped("conformer-ctc-large")), 13.2 + 27.2 + 1.15 + 3.5, 0.05);
  const double scores = 3 * 6 * 2 * 32 * 1024 * 1e-9;  // per word of source and target
  EXPECT_NEAR(gmac(shipped("transformer-big"), 32) / 32, 0.0755 + 0.1351 + scores, 0.001);
}

const char* const kWords = R"("words": {"kind": "embedding", "vocab_size": 9, "hidden_size": 8})";

std::string why_not(const std::string& parts) {
  try {
    read(parse_json(R"({"name": "m", "parts": {)" + parts + "}}", "model.json"));
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(SequenceModels, SayWhatDoesNotFitTogether) {
  const std::string layers = R"("num_layers": 2, "hidden_size": 8, "num_heads": 2)";
  const std::string head = R"(, "out": {"kind": "lm_head", "from": "t"})";
  const auto with = [&](const std::string& more) {
    return why_not(std::string(kWords) + R"(, "t": {"kind": "transformer", "from": "words", )" +
                   more + "}" + head);
  };
  EXPECT_EQ(with(layers), "");
  EXPECT_NE(with(layers + R"(, "cross_attention": true)").find("from"), std::string::npos);
  EXPECT_NE(with(layers + R"(, "memory": 4)").find("relative"), std::string::npos);
  EXPECT_NE(with(R"("num_layers": 2, "hidden_size": 16, "num_heads": 2)").find("dense"),
            std::string::npos);
  EXPECT_NE(
      with(R"("num_layers": 2, "hidden_size": 8, "num_heads": 3)").find("multiple of num_heads"),
      std::string::npos);
  EXPECT_NE(
      why_not(R"("words": {"kind": "embedding", "vocab_size": 9, "hidden_size": 8, "tokens": 4},
                       "t": {"kind": "transformer", "from": "words", )" +
              layers + "}" + head)
          .find("text beside an image or audio input part"),
      std::string::npos);
}

TEST(SequenceModels, TakeAudioAndVocabSizeAsKeys) {
  EXPECT_EQ(why_not(R"("in": {"kind": "audio", "audio": [8, 16], "layers": [{"channels": 8}]},
      "t": {"kind": "transformer", "from": "in", "num_layers": 2, "hidden_size": 8, "num_heads": 2},
      "out": {"kind": "ctc_head", "from": "t", "classes": 4})"),
            "");
  EXPECT_EQ(why_not(R"("in": {"kind": "embedding", "vocab_size": 9, "hidden_size": 8,
          "clusters": [{"vocab_size": 5}, {"vocab_size": 4, "share": 0.1}]},
      "t": {"kind": "transformer", "from": "in", "num_layers": 2, "hidden_size": 8, "num_heads": 2},
      "out": {"kind": "lm_head", "from": "t"})"),
            "");
}

}  // namespace
}  // namespace stepcast
