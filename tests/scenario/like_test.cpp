// Models and topologies that start from another file.
#include <gtest/gtest.h>

#include <filesystem>

#include "sim/base/file_io.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/written_out.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

std::string scenario_text(const std::string& model, const std::string& topology) {
  return R"({"model": )" + model + R"(, "topology": )" + topology + R"(, "stack": "pytorch",
      "plan": {}, "training": {"global_batch_size": 1, "seq_len": 8}})";
}

TEST(Like, MergesObjectsUnlessTheirKindDiffers) {
  const Scenario scenario = parse_scenario(
      scenario_text(
          R"({"like": "llama3.1-8b", "num_layers": 2, "num_kv_heads": null})",
          R"({"like": "dgx-h100", "node": {"nics": 4}, "fabric": {"kind": "single_switch"}})"),
      kShipped);
  EXPECT_EQ(scenario.model.num_layers, 2);
  EXPECT_EQ(scenario.model.hidden_size, 4096);  // from llama3-8b, two files away
  EXPECT_EQ(scenario.model.num_kv_heads, 32);   // the default
  EXPECT_EQ(scenario.topology.node.installed_nics(), 4);
  EXPECT_EQ(scenario.topology.node.installed_gpus(), 8);
  EXPECT_EQ(scenario.topology.fabric.kind, FabricKind::kSingleSwitch);
}

TEST(Like, IsInlinedWithEveryFileOfItsChain) {
  const InlinedScenario inlined =
      write_out(scenario_text(R"("llama3.1-8b")", R"("h100-8-efa3200")"), kShipped);
  for (const char* name : {"/llama3.1-8b.json", "/llama3-8b.json", "/aws-p5.json"})
    EXPECT_TRUE(std::ranges::any_of(inlined.files, [&](const UsedFile& used) {
      return used.file.ends_with(name);
    })) << name;
  EXPECT_EQ(parse_scenario(inlined.text, Library{"/nowhere"}).model.hidden_size, 4096);
}

TEST(Like, ReportsAnErrorInTheFileThatHasItAndEndsALoop) {
  const ScratchFolder folder;
  const auto error_of = [&](const std::string& base) -> std::string {
    folder.write("base.json", base);
    try {
      load_model(folder.write("own.json", R"({"like": "./base.json", "name": "own"})"), kShipped);
    } catch (const Error& error) {
      return error.what();
    }
    return "";
  };
  EXPECT_NE(error_of("{\"like\": \"llama3-8b\",\n\"num_layers\": 0}").find("base.json:2:1"),
            std::string::npos);
  EXPECT_NE(error_of(R"({"like": "./own.json"})").find("refer to itself"), std::string::npos);
}

TEST(Like, IsOverriddenInAStackAndRefusedElsewhere) {
  const std::string text = scenario_text(R"("gpt2-small")", R"({"like": "dgx-h100"})");
  const auto changed = [&](const Changes& changes) {
    return load_changed_scenario(text, kShipped, changes);
  };
  EXPECT_EQ(changed({"stack.like=transformers-liger"}).stack.name, "transformers-liger");
  const Scenario own = changed({R"(stack={"like": "transformers", "attention": "unfused"})",
                                "stack.like=transformers-liger"});
  EXPECT_TRUE(own.software.chunked_loss);
  EXPECT_FALSE(own.traits.flash_attention);
  EXPECT_THROW(changed({"topology.like=dgx-a100"}), Error);
  EXPECT_THROW(changed({"model.like=llama3-8b"}), Error);
}

TEST(Inlining, KeepsTheNameOfAHuggingFaceConfig) {
  const ScratchFolder folder;
  const auto inlined = [&](const std::string& file, const std::string& more, const char* name) {
    const std::string config = folder.write(file, R"({"model_type": "llama", "hidden_size": 64,
        "intermediate_size": 128, "num_hidden_layers": 2, "num_attention_heads": 2,
        "vocab_size": 256)" + more + "}");
    std::string saved =
        write_out(scenario_text('"' + config + '"', R"("dgx-h100")"), kShipped).text;
    EXPECT_EQ(load_model(config, kShipped).name, name);
    EXPECT_EQ(parse_scenario(saved, kShipped, "saved.json").model.name, name);
    return saved;
  };
  // The export finds a checkpoint's folder by comparing its config.json with the inlined one.
  EXPECT_EQ(inlined("config.json", "", "llama").find("_name_or_path"), std::string::npos);
  inlined("config.json", R"(, "_name_or_path": "")", "llama");
  inlined("small.config.json", "", "small");
  inlined("small.json", R"(, "_name_or_path": "")", "small");
  inlined("small.json", R"(, "_name_or_path": "someone/Tiny")", "Tiny");
}

}  // namespace
}  // namespace stepcast
