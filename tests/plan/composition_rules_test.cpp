// Tests which plans are rejected for composed models.
#include "sim/plan/rules/composition_rules.h"

#include <gtest/gtest.h>

#include <memory>
#include <string>

#include "sim/model/model.h"
#include "sim/plan/expert_load.h"
#include "sim/plan/rules/feasibility.h"

namespace stepcast {
namespace {

/// Returns a model with an embedding, a two-layer transformer named "t", and the part `last`.
Model text_model(const std::string& last) {
  Problems problems;
  Model model = read_model(parse_json(R"({"name": "m", "parts": {
          "e": {"kind": "embedding", "vocab_size": 64, "hidden_size": 8},
          "t": {"kind": "transformer", "from": "e", "num_layers": 2, "hidden_size": 8,
                "num_heads": 2}, "out": )" +
                                          last + "}}",
                                      "model.json")
                               .root(),
                           problems);
  problems.raise_if_any();
  return model;
}
const char* const kHead = R"({"kind": "lm_head", "from": "t"})";

std::string reasons(const Model& model, const Plan& plan, const Training& training) {
  std::string all;
  Topology topology;
  topology.num_nodes = 1;
  topology.device.peak_bf16 = FlopsPerSec{1e14};
  for (const Problem& problem : check_plan(model, plan, training, topology, plan.world_size(), {}))
    all += problem.text();
  return all;
}

TEST(CompositionRules, AClassifierIsWholeOnEveryRankAndReadsAllTokens) {
  const Training training{.global_batch_size = 4, .seq_len = 8};
  const Model model = text_model(R"({"kind": "classifier", "from": "t", "classes": 4})");
  EXPECT_EQ(reasons(model, {.tp = 2}, training), "");
  EXPECT_NE(reasons(model, {.tp = 2, .sequence_parallel = true}, training)
                .find("needs all tokens on every rank; turn it off"),
            std::string::npos);
}

TEST(CompositionRules, SequenceParallelRanksShareTextsEvenly) {
  const Plan plan{.tp = 2, .sequence_parallel = true};
  EXPECT_EQ(reasons(text_model(kHead), plan, {.global_batch_size = 4, .seq_len = 8}), "");
  EXPECT_NE(reasons(text_model(kHead), plan, {.global_batch_size = 4, .seq_len = 7})
                .find("must divide seq_len = 7 with sequence_parallel"),
            std::string::npos);
}

TEST(CompositionRules, HaveNoExpertsToLoad) {
  Training training{.global_batch_size = 4, .seq_len = 8};
  training.expert_load = std::make_shared<const ExpertLoad>(ExpertLoad{.skew = 2});
  EXPECT_NE(reasons(text_model(kHead), {}, training).find("the model has no experts"),
            std::string::npos);
}

}  // namespace
}  // namespace stepcast
