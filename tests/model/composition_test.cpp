// Tests composed models: published counts, their split points, and rejected descriptions.
#include "sim/model/composition.h"

#include <gtest/gtest.h>

#include <string>
#include <vector>

#include "sim/base/error.h"
#include "sim/model/cut_graph.h"
#include "sim/model/vision_tower.h"

namespace stepcast {
namespace {

Model read(const std::string& text) {
  Problems problems;
  Model model = read_model(parse_json(text, "model.json").root(), problems);
  problems.raise_if_any();
  return model;
}

Model shipped(const std::string& name) {
  Problems problems;
  Model model = read_model(
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/" + name + ".json").root(),
      problems);
  problems.raise_if_any();
  return model;
}

/// Multiply-adds of one sample in its forward pass, in 10^9.
double gmac(const Model& model) { return forward_flops_per_sequence(model, 1).value() / 2e9; }

struct Published {
  const char* model;
  std::int64_t parameters;
  double gmac;
};
void PrintTo(const Published& row, std::ostream* out) { *out << row.model; }

class PublishedCounts : public testing::TestWithParam<Published> {};

/// Parameters to the last digit; multiply-adds, which torchvision calls GFLOPS, as far as printed.
TEST_P(PublishedCounts, AreMet) {
  const Model model = shipped(GetParam().model);
  EXPECT_EQ(count_parameters(model).total, GetParam().parameters);
  EXPECT_NEAR(gmac(model), GetParam().gmac, 0.001 * GetParam().gmac);
}

// Metadata of torchvision's weights.
INSTANTIATE_TEST_SUITE_P(Torchvision, PublishedCounts,
                         testing::Values(Published{"resnet-50", 25'557'032, 4.089},
                                         Published{"vgg-16", 138'357'544, 15.47},
                                         Published{"resnext-50-32x4d", 25'028'904, 4.230},
                                         Published{"efficientnet-b0", 5'288'548, 0.386},
                                         Published{"efficientnet-b4", 19'341'616, 4.394},
                                         Published{"retinanet-resnet-50", 34'014'999, 151.54}));

/// Per image, the 53 convolutions output 11,113,984 elements, which their norms save. Activation
/// functions and pooling output another 9,809,408.
TEST(Composition, KeepsWhatNormsAndActivationsNeed) {
  std::int64_t kept = 0;
  for (const OperatorGraph& graph : pieces_of(shipped("resnet-50"), {.batch = 1, .seq_len = 1})) {
    std::vector<bool> saved(graph.tensors.size());
    for (const Operator& op : graph.operators)
      for (const TensorId tensor : op.saved)
        if (tensor != graph.input) saved[tensor] = true;  // The producer counts the input.
    for (const Operator& op : graph.operators)
      if (op.name.find("classes") == std::string::npos && op.name.find("head") == std::string::npos)
        for (const TensorId tensor : op.outputs)
          if (saved[tensor]) kept += graph.tensors[tensor].elements;
  }
  EXPECT_EQ(kept, 11'113'984 + 9'809'408);
}

TEST(Composition, IsCutBehindEveryBlock) {
  const Model model = shipped("resnet-50");
  EXPECT_EQ(model.num_layers, 16);
  const ModelParts parts = parts_of(model);
  // Each of four stages has two kinds of block, its first and the rest. The stem and head add two.
  EXPECT_EQ(parts.kinds.size(), 10u);
}

TEST(Composition, ReusedSubgraphsAreThoseOfTheModelAndShapeAskedFor) {
  const Model models[] = {shipped("resnext-50-32x4d"), shipped("resnet-50")};
  // The sizes recur at once, after a few others, and after more than are kept.
  std::vector<std::int64_t> batches = {1, 1, 2, 3, 1};
  for (std::int64_t batch = 4; batch < 24; ++batch) batches.push_back(batch);
  batches.push_back(2);
  for (const std::int64_t batch : batches)
    for (const Model& model : models) {
      const LocalShape shape{.batch = batch, .seq_len = 1};
      const std::vector<OperatorGraph> built = pieces_of(model, shape);
      const ModelParts parts = parts_of(model);
      const std::vector<std::uint32_t> order = parts.in_order();
      ASSERT_EQ(order.size(), built.size());
      for (std::size_t i = 0; i < order.size(); ++i)
        ASSERT_TRUE(are_alike(parts.kinds[order[i]](shape), built[i])) << model.name << batch;
    }
}

std::string why_not(const std::string& parts) {
  try {
    read(R"({"name": "m", "parts": )" + parts + "}");
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

TEST(Composition, SaysWhatDoesNotFit) {
  const std::string body = R"("body": {"kind": "convolutions", "image": [3, 8, 8], "layers": [)"
                           R"({"kind": "convolution", "channels": 8, "window": 3},)"
                           R"({"kind": "bottleneck", "width": 2, "channels": 8}]})";
  EXPECT_EQ(why_not("{" + body + R"(, "c": {"kind": "classifier", "from": "body", "classes": 4}})"),
            "");
  EXPECT_NE(why_not("{" + body + "}").find("body is unused: it is neither a loss nor the input"),
            std::string::npos);
  EXPECT_NE(why_not("{" + body + R"(, "c": {"kind": "classifier", "from": "boy", "classes": 4}})")
                .find("must name an earlier entry of model.parts: body"),
            std::string::npos);
  EXPECT_NE(why_not(R"({"body": {"kind": "convolutions", "layers": [)"
                    R"({"kind": "convolution", "channels": 8, "window": 3}]},)"
                    R"("c": {"kind": "classifier", "from": "body", "classes": 4}})")
                .find("needs an input"),
            std::string::npos);
}

/// What is wrong with `layers` on images of 8 x 8, with `more` fields of their part and `between`
/// before a classifier that reads `last`.
std::string why_not_layers(const std::string& layers, const std::string& more = "",
                           const std::string& between = "", const std::string& last = "i") {
  return why_not(R"({"i": {"kind": "convolutions", "image": [3, 8, 8])" + more +
                 R"(, "layers": [)" + layers + "]}" + between +
                 R"(, "c": {"kind": "classifier", "from": ")" + last + R"(", "classes": 4}})");
}

TEST(Composition, BeginsWithALayerThatReadsSamples) {
  const std::string conv = R"({"kind": "convolution", "channels": 8, "window": 3})";
  const std::string two = conv + ", " + conv;
  EXPECT_EQ(why_not_layers(two), "");
  for (const char* const first :
       {R"({"kind": "max_pooling", "window": 2}, )", R"({"kind": "basic_block", "channels": 3}, )"})
    EXPECT_NE(why_not_layers(first + two).find("begin with a convolution"), std::string::npos);
  EXPECT_NE(why_not_layers(two, R"(, "repeat": 2)").find("repeat = 2 is not allowed for an entry"),
            std::string::npos);
}

TEST(Composition, PlanesAreNoTokens) {
  const std::string conv = R"({"kind": "convolution", "channels": 8, "window": 3})";
  const std::string dense = R"(, "d": {"kind": "dense", "from": "i", "widths": [8, 8]})";
  EXPECT_NE(
      why_not_layers(conv + ", " + conv, "", dense, "d").find("feature maps of 8 x 8 positions"),
      std::string::npos);
  EXPECT_EQ(why_not_layers(conv + R"(, {"kind": "mean_pooling", "window": 8})", "", dense, "d"),
            "");
  EXPECT_NE(why_not(R"({"a": {"kind": "audio", "sound": [8, 16], "layers": [{"channels": 8}]},
      "i": {"kind": "convolutions", "from": "a", "layers": [)" +
                    conv + R"(]}, "c": {"kind": "classifier", "from": "i", "classes": 4}})")
                .find("need feature maps, but its input is tokens"),
            std::string::npos);
}

TEST(Composition, LevelsOfAPyramidHaveHalfTheSidesEach) {
  const auto with = [](const std::string& from, int stride) {
    const auto layers = [](int step) {
      return R"("layers": [{"kind": "convolution", "channels": 4, "window": 3},
          {"kind": "convolution", "channels": 4, "window": 3, "stride": )" +
             std::to_string(step) + "}]}";
    };
    return why_not(R"({"large": {"kind": "convolutions", "image": [3, 15, 15], )" + layers(1) +
                   R"(, "small": {"kind": "convolutions", "from": "large", )" + layers(stride) +
                   R"(, "p": {"kind": "pyramid", "from": )" + from +
                   R"(}, "d": {"kind": "detector", "from": "p", "classes": 5, "boxes": 3}})");
  };
  EXPECT_EQ(with(R"(["large", "small"])", 2), "");
  EXPECT_NE(with(R"(["small", "large"])", 2).find("reads feature maps of 8 x 8, then 15 x 15"),
            std::string::npos);
  EXPECT_NE(with(R"(["large", "small"])", 4).find("reads feature maps of 15 x 15, then 4 x 4"),
            std::string::npos);
}

// Pooling without padding, as in VGG, turns 15 x 15 into 7 x 7.
TEST(Composition, LevelsOfAPyramidMayRoundDown) {
  EXPECT_EQ(why_not(R"({
      "large": {"kind": "convolutions", "image": [3, 15, 15],
                "layers": [{"kind": "convolution", "channels": 4, "window": 3, "count": 2}]},
      "small": {"kind": "convolutions", "from": "large",
                "layers": [{"kind": "max_pooling", "window": 2, "padding": 0}]},
      "p": {"kind": "pyramid", "from": ["large", "small"]},
      "d": {"kind": "detector", "from": "p", "classes": 5, "boxes": 3}})"),
            "");
}

// The counts of timm's resnext101_32x4d and seresnext101_32x4d.
TEST(Composition, GroupsDivideTheWeightsOfResnext) {
  EXPECT_EQ(count_parameters(shipped("resnext-101-32x4d")).total, 44'177'704);
  EXPECT_EQ(count_parameters(shipped("se-resnext-101-32x4d")).total, 48'955'416);
}

// The encoder has 18 + 36 weights for 2 channels and 54 + 81 for 3, and each norm has two
// parameters per channel. Upsampling has 3 x 2 kernels of 2 x 2, the decoder 72 + 36 weights for 2
// + 2 input channels, and the classifier 6.
TEST(Composition, AUNetReadsEachSizeTwice) {
  const Model model = read(R"({"name": "small", "parts": {"pixels": {"kind": "u_net",
      "image": [1, 4, 4], "widths": [2, 3], "classes": 2}}})");
  EXPECT_EQ(count_parameters(model).total, (18 + 36 + 8) + (54 + 81 + 12) + 24 + (72 + 36 + 8) + 6);
  EXPECT_THROW(read(R"({"name": "odd", "parts": {"pixels": {"kind": "u_net",
      "image": [1, 5, 4], "widths": [2, 3], "classes": 2}}})"),
               Error);
}

TEST(Composition, ClipComparesThePairsOfAllReplicas) {
  const Model model = shipped("clip-vit-large-14");
  EXPECT_EQ(count_parameters(model).total, 427'616'513);
  EXPECT_NEAR(gmac(model), 81.01 + 6.65, 0.01);
  // Both embeddings of 32,768 pairs are all-gathered, each with 768 elements of 2 bytes.
  const OperatorGraph head = pieces_of(model, {.batch = 128, .seq_len = 1, .replicas = 256}).back();
  Bytes gathered(0);
  for (const Operator& op : head.operators)
    for (const SlotExchange& exchange : op.exchanges)
      if (exchange.kind == CollectiveKind::kAllGather)
        gathered += head.tensors[exchange.to.tensor].size();
  EXPECT_EQ(gathered, Bytes(100'663'296));
}

TEST(Composition, AMillionBlocksAreRejectedBeforeTheyAreBuilt) {
  try {
    read(R"({"name": "deep", "parts": {
        "stem": {"kind": "convolutions", "image": [1, 8, 8],
                 "layers": [{"kind": "convolution", "window": 1, "channels": 4}]},
        "trunk": {"kind": "convolutions", "from": "stem", "repeat": 100,
                  "layers": [{"kind": "basic_block", "count": 10000, "channels": 4}]},
        "head": {"kind": "classifier", "from": "trunk", "classes": 2}}})");
    FAIL() << "The model was read.";
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kInput);
    EXPECT_NE(
        std::string(error.what()).find("trunk: brings the model to more than 30000 operators"),
        std::string::npos)
        << error.what();
  }
}

TEST(ComposedModels, AnImageAddsTheSameWorkAtEveryLength) {
  Problems problems;
  const Model text = shipped("gemma3-4b"), both = with_images(text, {.count = 1}, problems);
  const auto added = [&](std::int64_t tokens) {
    return (forward_flops_per_sequence(both, tokens) - forward_flops_per_sequence(text, tokens))
        .value();
  };
  EXPECT_NEAR(added(32768) / added(512), 1, 1e-9);  // The window has 1,024 tokens.
}

TEST(ComposedModels, FieldsThatImagesDropAreNamed) {
  Problems problems;
  Model text = shipped("qwen3-vl-2b");
  EXPECT_TRUE(with_images(text, {.count = 1}, problems).warnings.empty());
  text.more_predictions = 1;
  EXPECT_EQ(with_images(text, {.count = 1}, problems).warnings.at(0).path, "mtp_num_layers");
}

TEST(ComposedModels, OnlyTheFirstPoolingOfALayerHasTheStride) {
  const Model model = read(R"({"name": "n", "parts": {
      "i": {"kind": "convolutions", "image": [1, 16, 16], "layers": [
        {"kind": "convolution", "channels": 1, "window": 1},
        {"kind": "max_pooling", "window": 3, "stride": 2, "count": 2},
        {"kind": "convolution", "channels": 1, "window": 1}]},
      "c": {"kind": "classifier", "from": "i", "classes": 2}}})");
  EXPECT_NEAR(gmac(model) * 1e9, 16 * 16 + 8 * 8 + 2, 1e-6);
}

Model text_trunk_with(const std::string& parts, const std::string& embedding = "") {
  return read(R"({"name": "n", "parts": {
      "e": {"kind": "embedding", "vocab_size": 20, "hidden_size": 8)" +
              embedding + R"(},
      "t": {"kind": "transformer", "from": "e", "num_layers": 1, "hidden_size": 8, "num_heads": 2},
      )" + parts +
              "}}");
}

TEST(ComposedModels, EachUntiedHeadHasAnOutputMatrix) {
  const std::string head = R"({"kind": "lm_head", "from": "t", "tied_embeddings": false)";
  const std::string one = R"("a": )" + head + "}";
  const std::string two = one + R"(, "b": )" + head + R"(, "vocab_size": 50, "final_norm": false})";
  EXPECT_EQ(
      count_parameters(text_trunk_with(two)).total - count_parameters(text_trunk_with(one)).total,
      50 * 8);
}

TEST(ComposedModels, SettingsThatCannotApplyAreRejected) {
  const std::string end = R"("c": {"kind": "classifier", "from": "p", "classes": 2})";
  const std::string valid = R"("p": {"kind": "dense", "from": "t", "widths": [8]},)" + end;
  EXPECT_NO_THROW(text_trunk_with(valid));
  EXPECT_THROW(text_trunk_with(valid, R"(, "max_positions": 9,
      "clusters": [{"words": 10}, {"words": 10, "share": 0.1}])"),
               Error);
  for (const char* const part :
       {R"("p": {"kind": "dense", "from": "t", "widths": 8},)",
        R"("p": {"kind": "dense", "from": "t", "widths": [8], "flatten": true},)",
        R"("p": {"kind": "audio", "from": "t", "layers": {"channels": 8}},)",
        R"("p": {"kind": "transformer", "from": ["t", "t"], "num_layers": 1, "hidden_size": 8,
                 "num_heads": 2},)"})
    EXPECT_THROW(text_trunk_with(part + end), Error) << part;
  EXPECT_THROW(read(R"({"name": "n", "parts": {
      "i": {"kind": "convolutions", "image": [1, 8, 8],
            "layers": [{"kind": "convolution", "channels": 1, "window": 1, "count": 3}]},
      "p": {"kind": "pyramid", "from": "i", "more_levels": 1},
      "d": {"kind": "detector", "from": "p", "classes": 2, "boxes": [2, 4], "shared": true}}})"),
               Error);
}

// The last ReLU would save its output, but a frozen backbone has no backward pass.
TEST(Composition, AFrozenBackboneMayEndInARelu) {
  const Model model = read(R"({"name": "probe", "parts": {
      "backbone": {"kind": "convolutions", "image": [3, 32, 32], "frozen": true,
                   "layers": [{"kind": "convolution", "channels": 8, "window": 3},
                              {"kind": "basic_block", "count": 2, "channels": 8}]},
      "classes": {"kind": "classifier", "from": "backbone", "classes": 10}}})");
  const std::vector<OperatorGraph> pieces = pieces_of(model, {.batch = 1, .seq_len = 1});
  EXPECT_TRUE(pieces[pieces.size() - 2].frozen);
  EXPECT_FALSE(pieces.back().frozen);
}

// Megatron replicates KV heads, so the 8 query heads limit tp. Separate Q, K and V projections are
// limited by the 2 KV heads. An MoE layer has no MLP of ffn_hidden_size.
TEST(ComposedModels, TensorParallelismMayExceedTheKvHeads) {
  const auto ranks = [](const std::string& more) {
    const Model model = read(R"({"name": "m", "parts": {
        "e": {"kind": "embedding", "vocab_size": 256, "hidden_size": 64},
        "t": {"kind": "transformer", "from": "e", "num_layers": 2, "hidden_size": 64,
              "num_heads": 8, "num_kv_heads": 2)" +
                             more + R"(}, "h": {"kind": "lm_head", "from": "t"}}})");
    return model.composition->tensor_ranks;
  };
  EXPECT_EQ(ranks(""), 8);
  EXPECT_EQ(ranks(R"(, "key_bias": false)"), 2);
  EXPECT_EQ(ranks(R"(, "ffn_hidden_size": 100)"), 4);
  EXPECT_EQ(ranks(R"(, "ffn_hidden_size": 100, "num_experts": 4, "num_experts_per_tok": 1,
                     "moe_ffn_hidden_size": 32, "linear_bias": false)"),
            8);
}

// Soft-capping has no executable kernel, so it shows in Composition::timing_only.
TEST(ComposedHead, TakesTheSoftCappingOfItsTransformer) {
  const auto caps = [](const std::string& transformer, const std::string& head) {
    const Model model =
        read(R"({"name": "m", "parts": {
        "e": {"kind": "embedding", "vocab_size": 256, "hidden_size": 64},
        "t": {"kind": "transformer", "from": "e", "num_layers": 2, "hidden_size": 64,
              "num_heads": 4)" +
             transformer + R"(}, "h": {"kind": "lm_head", "from": "t")" + head + "}}}");
    return model.composition->timing_only.starts_with("logit soft-capping");
  };
  EXPECT_FALSE(caps("", ""));
  EXPECT_TRUE(caps(R"(, "logit_softcapping": true)", ""));
  EXPECT_FALSE(caps(R"(, "logit_softcapping": true)", R"(, "logit_softcapping": false)"));
}

}  // namespace
}  // namespace stepcast
