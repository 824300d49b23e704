// Scenarios that mix all that a plan and a training may say, by chance. Features are tested one by
// one where they live; what breaks is mostly a pair that nobody thought of.
// STEPCAST_MIXES=5000 looks at more of them.
#include <gtest/gtest.h>

#include <cstdlib>
#include <map>
#include <random>

#include "sim/base/file_io.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// The members of a JSON object, with their values as text.
using Members = std::map<std::string, std::string>;

std::string object_of(const Members& members) {
  std::string text;
  for (const auto& [key, value] : members)
    text += (text.empty() ? "\"" : ", \"") + key + "\": " + value;
  return "{" + text + "}";
}

std::string in_quotes(const std::string& word) { return "\"" + word + "\""; }

/// Draws one scenario. It keeps to the rules that most draws would break, and not to the others.
class Mix {
 public:
  explicit Mix(std::uint32_t seed) : random_(seed) {
    choose_model();
    choose_grid();
    choose_replicas();
    choose_training();
    if (is_language_model_) choose_what_language_models_have();
    scenario_["stack"] = in_quotes(any({"megatron-core", "megatron-lm-2026", "nemo", "torchtitan",
                                        "deepspeed", "nanotron", "pytorch"}));
    scenario_["plan"] = object_of(plan_);
    scenario_["training"] = object_of(training_);
  }
  std::string text() const { return object_of(scenario_); }

 private:
  using Choices = std::vector<std::string>;

  bool one_in(std::uint32_t count) { return random_() % count == 0; }
  std::string any(const Choices& choices) { return choices[random_() % choices.size()]; }
  bool model_is(const Choices& names) const { return std::ranges::count(names, model_) > 0; }

  void choose_model() {
    is_language_model_ = !one_in(3);
    model_ = is_language_model_ ? any({"gpt", "llama", "experts", "experts", "latent"})
                                : any({"reader-tasks", "vit", "resnet", "resnet-tasks",
                                       "translator", "listener", "autoencoder"});
    if (is_language_model_ || model_is({"reader-tasks", "translator"})) training_["seq_len"] = "32";
    scenario_["model"] = is_language_model_ ? deepened() : in_quotes("tiny-" + model_);
  }

  /// Returns the shipped model with enough layers for every pipeline.
  std::string deepened() {
    std::string text = read_text_file(STEPCAST_SOURCE_DIR "/models/tiny-" + model_ + ".json", 4096);
    const std::string shipped = "\"num_layers\": 2";
    return text.replace(text.find(shipped), shipped.size(), "\"num_layers\": " + any({"8", "9"}));
  }

  void choose_grid() {
    plan_["micro_batch_size"] = any({"1", "2"});
    plan_["dp"] = any({"1", "2", "4"});
    if (one_in(3) && !model_is({"resnet", "resnet-tasks", "autoencoder"})) plan_["tp"] = "2";
    if (one_in(3))
      plan_["recompute"] = in_quotes(any({"selective", "full", "every 2", "first 1", "uniform 2",
                                          "by_operator", "mlp+layernorm"}));
    if (one_in(12)) plan_["offload_activations"] = "true";
    if (one_in(4)) return;
    plan_["pp"] = is_language_model_ && one_in(3) ? "4" : "2";
    const std::string schedule = any({"one_f_one_b", "one_f_one_b", "gpipe", "interleaved", "zb_h1",
                                      "zb_h2", "zb_v", "dualpipe_v", "dualpipe"});
    plan_["schedule"] = in_quotes(schedule);
    if (schedule == "interleaved" || schedule.ends_with("_v")) plan_["virtual_stages"] = "2";
    if (one_in(10)) plan_["post_validation"] = "true";
  }

  void choose_replicas() {
    if (plan_["dp"] != "1" && one_in(4)) {
      plan_["sites"] = "2";
      plan_["between_sites"] = method_of({"d_psgd", "sgp", "overlap_sgp", "gossip_grad", "diloco",
                                          "local_sgd", "post_local_sgd", "streaming_diloco"});
    }
    if (one_in(12)) {
      plan_["gradient_compression"] = method_of({"power_sgd", "sign", "top_k", "int8"});
    } else if (one_in(16)) {
      plan_["servers"] = any({R"({"count": 2})", R"({"count": 0, "on_workers": true})"});
    } else if (one_in(12)) {
      plan_["offload"] = in_quotes(any({"optimizer", "gradients", "weights"}));
      plan_["zero_stage"] = "3";
    } else if (one_in(4)) {
      plan_["zero_stage"] = any({"2", "3"});
    } else {
      plan_["zero_stage"] = any({"0", "1"});
      if (one_in(4)) plan_["overlap_grad_reduce"] = "true";
      if (plan_["zero_stage"] == "1" && one_in(4)) plan_["overlap_param_gather"] = "true";
    }
  }

  std::string method_of(const Choices& names) {
    return object_of({{"method", in_quotes(any(names))}});
  }

  void choose_training() {
    training_["precision"] = in_quotes(is_language_model_ && one_in(3) ? "fp8" : "bf16");
    if (one_in(4))
      training_["optimizer"] = in_quotes(any({"lamb", "adafactor", "muon", "adam_8bit", "sgd"}));
  }

  void choose_what_language_models_have() {
    if (plan_.contains("tp") && (model_ == "experts" || one_in(2))) {
      plan_["sequence_parallel"] = "true";
      if (one_in(2)) plan_["tp_overlap"] = in_quotes(any({"bulk", "pipelined", "ring"}));
    }
    if (one_in(3)) {
      plan_["cp"] = "2";
      plan_["cp_exchange"] = in_quotes(any({"ring", "ulysses"}));
    }
    if (model_ == "experts" && plan_["dp"] != "1" && one_in(2)) {
      plan_["ep"] = "2";
      if (one_in(3)) plan_["ep_overlap"] = "true";
      if (one_in(3)) plan_["capacity_factor"] = any({"1", "2"});
      if (one_in(3)) plan_["dispatcher"] = in_quotes(any({"by_node", "all_gather"}));
    }
    if (one_in(5))
      training_["frozen"] = any({R"({"layers": 1})", R"({"embedding": true, "layers": 1})"});
    if (one_in(8)) training_["sparsity"] = in_quotes("2:4");
    if (one_in(8)) training_["fake_quantization"] = R"({"weights": "int8"})";
    if (model_is({"gpt", "llama"}) && one_in(4))
      scenario_["teacher"] =
          any({R"({"model": "tiny-gpt"})", R"({"model": "tiny-llama", "hidden_weight": 1})",
               R"({"model": "tiny-gpt", "on": "disk", "top_k": 8})"});
  }

  std::mt19937 random_;
  std::string model_;
  bool is_language_model_ = false;
  Members scenario_ = {{"topology", in_quotes("dgx-h100")}};
  Members plan_ = {{"stage_balance", in_quotes("balanced")}};
  Members training_ = {{"global_batch_size", "64"}};
};

void expect_sound(const Report& report) {
  EXPECT_GT(report.step_time_low, Seconds(0));
  EXPECT_LE(report.step_time_low, report.step_time);
  EXPECT_LE(report.step_time, report.step_time_high);
  EXPECT_LE(report.hardware_flops_utilization, 1);
  for (const HotLink& link : report.hot_links) EXPECT_LE(link.busy, 1) << link.name;
  Seconds explained(0);
  for (const auto* shares : {&report.compute, &report.idle})
    for (const Share& share : *shares) explained += share.time;
  EXPECT_NEAR(explained / report.step_time, 1, 1e-6);
}

/// Returns the scenario where `stepcast check` finds nothing against it.
std::optional<Scenario> checked(const std::string& text) {
  try {
    Scenario scenario = parse_scenario(text, Library{STEPCAST_SOURCE_DIR});
    check(scenario, build_timed_programs(scenario));
    return scenario;
  } catch (const Error& error) {
    EXPECT_NE(error.kind(), ErrorKind::kInternal) << error.what();
    return std::nullopt;
  }
}

TEST(MixedFeatures, WhatPassesTheCheckIsPredictedAndAlikeRanksChangeNothing) {
  const char* const asked = std::getenv("STEPCAST_MIXES");
  const auto mixes = static_cast<std::uint32_t>(asked ? std::stoul(asked) : 200);
  std::uint32_t predicted = 0;
  for (std::uint32_t seed = 0; seed < mixes; ++seed) {
    const std::string text = Mix(seed).text();
    SCOPED_TRACE(text);
    try {
      const std::optional<Scenario> scenario = checked(text);
      if (!scenario) continue;
      const Report report = predict(*scenario).report;
      expect_sound(report);
      SimulateOptions every_rank;
      every_rank.folding = Folding::kOff;
      EXPECT_NEAR(predict(*scenario, every_rank).report.step_time / report.step_time, 1, 1e-6);
      ++predicted;
    } catch (const std::exception& failure) {
      ADD_FAILURE() << failure.what();
    }
  }
  EXPECT_GT(predicted, mixes / 3) << "most draws are refused, and test nothing";
}

}  // namespace
}  // namespace stepcast
