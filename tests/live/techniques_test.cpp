// Context parallelism, sharded weights and split backward passes train as one rank does, alone and
// combined. So do custom layers, schedules and techniques that a test defines.
#include <gtest/gtest.h>

#include <cstdlib>
#include <random>

#include "sim/model/layers/layers.h"
#include "sim/plan/listed_schedule.h"
#include "sim/plan/stage_plan.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

void with_two_kinds_of_layers(TinyTraining& tiny) {
  tiny.model.layer_runs = {{.count = 1}, {.count = 1, .num_kv_heads = 2, .ffn_hidden_size = 48}};
}

const std::vector<Case> kSequences = {
    plan("cp 2", 1, 1, 1, share_sequences),
    plan("cp 4", 1, 1, 1, [](TinyTraining& t) { t.plan.cp = 4; }),
    plan("cp 2, tp 2", 1, 2, 1, share_sequences),
    plan("cp 2, tp 2, sp", 1, 2, 1, all(share_sequences, sequence_parallel)),
    plan("cp 2, dp 2, zero 1", 2, 1, 1, all(share_sequences, zero)),
    plan("cp 2, pp 2, recompute full", 1, 1, 2, all(share_sequences, full)),
    plan("cp 2, recompute selective", 1, 1, 1, all(share_sequences, selective)),
};

/// Uses four context-parallel ranks in two levels, in which neighbors split the attention heads.
void two_levels(TinyTraining& tiny) {
  tiny.plan.cp = 4;
  tiny.plan.cp_exchange = ContextExchange::kTwoLevel;
  tiny.plan.cp_heads = 2;
}

const std::vector<Case> kExchanges = {
    plan("ring 2", 1, 1, 1, in_a_ring<2>),
    plan("ring 4", 1, 1, 1, in_a_ring<4>),
    plan("ring 4, two sequences", 1, 1, 1, all(in_a_ring<4>, pairs_of_sequences)),
    plan("ring 2, tp 2, sp, recompute full", 1, 2, 1, all(in_a_ring<2>, sequence_parallel, full)),
    plan("ring 2, pp 2, zb-h1", 1, 1, 2, all(in_a_ring<2>, zero_bubble)),
    plan("ring 2, dp 2, recompute selective", 2, 1, 1, all(in_a_ring<2>, selective)),
    plan("ulysses 2", 1, 1, 1, share_heads<2>),
    plan("ulysses 4, two sequences", 1, 1, 1, all(share_heads<4>, pairs_of_sequences)),
    plan("ulysses 2, tp 2, recompute selective", 1, 2, 1, all(share_heads<2>, selective)),
    plan("two levels", 1, 1, 1, two_levels),
    plan("two levels, two sequences, pp 2, weights", 1, 1, 2,
         all(two_levels, pairs_of_sequences, split_weights)),
};

template <Recompute recompute, std::int64_t layers = 1>
void run_again(TinyTraining& tiny) {
  tiny.plan.recompute = recompute;
  tiny.plan.recompute_detail = {
      .modules = {LayerModule::kMlp, LayerModule::kNorm, LayerModule::kCoreAttention},
      .layers = layers};
}
void norms_again(TinyTraining& tiny) {
  tiny.plan.recompute = Recompute::kModules;
  tiny.plan.recompute_detail.modules = {LayerModule::kNorm};
}

const std::vector<Case> kRecomputed = {
    plan("modules", 1, 1, 1, run_again<Recompute::kModules>),
    plan("modules, tp 2, sp", 1, 2, 1, all(run_again<Recompute::kModules>, sequence_parallel)),
    plan("modules, cp 2", 1, 1, 1, all(run_again<Recompute::kModules>, share_sequences)),
    plan("norms, pp 2, zb-h1", 1, 1, 2, all(norms_again, zero_bubble)),
    plan("first layer of two", 1, 1, 2, run_again<Recompute::kBlock>),
    plan("first 3 layers, cp 2", 1, 1, 1, all(run_again<Recompute::kBlock, 3>, share_sequences)),
    plan("every second layer", 1, 1, 1, run_again<Recompute::kEvery, 2>),
    plan("groups of 2", 1, 1, 1, run_again<Recompute::kUniform, 2>),
    plan("groups of 3, tp 2, sp", 1, 2, 1,
         all(run_again<Recompute::kUniform, 3>, sequence_parallel)),
    plan("groups of 2, pp 2, zb-h1", 1, 1, 2, all(run_again<Recompute::kUniform, 2>, zero_bubble)),
    plan("by operator", 1, 1, 1, run_again<Recompute::kByOperator>),
    plan("by operator, tp 2, sp", 1, 2, 1,
         all(run_again<Recompute::kByOperator>, sequence_parallel)),
    plan("by operator, cp 2, dp 2, weights", 2, 1, 1,
         all(run_again<Recompute::kByOperator>, share_sequences, split_weights)),
    plan("by operator, pp 2, zb-h1", 1, 1, 2, all(run_again<Recompute::kByOperator>, zero_bubble)),
};

const std::vector<Case> kSplitBackward = {
    plan("pp 2, zb-h1", 1, 1, 2, zero_bubble),
    plan("pp 4, zb-h1", 1, 1, 4, zero_bubble),
    plan("pp 2, tp 2, sp, zb-h1", 1, 2, 2, all(zero_bubble, sequence_parallel)),
    plan("pp 2, zb-h1, recompute full", 1, 1, 2, all(zero_bubble, full)),
    plan("pp 2, dp 2, zb-h1, buckets", 2, 1, 2, all(zero_bubble, buckets)),
    plan("pp 2, zb-v", 1, 1, 2, in_a_v),
    plan("pp 2, tp 2, dp 2, zb-v, zero 1", 2, 2, 2, all(in_a_v, zero)),
    plan("pp 4, zb-h2", 1, 1, 4, double_warm_up),
    plan("pp 2, dualpipe-v", 1, 1, 2, pairs_in_a_v),
    plan("pp 2, dp 2, dualpipe-v, buckets", 2, 1, 2, all(pairs_in_a_v, buckets)),
    plan("pp 2, dualpipe", 1, 1, 2, from_both_ends),
    plan("pp 4, dualpipe", 1, 1, 4, from_both_ends),
    plan("pp 2, dp 2, dualpipe, buckets", 2, 1, 2, all(from_both_ends, buckets)),
    plan("pp 2, tp 2, dp 2, dualpipe, zero 1, sp", 2, 2, 2,
         all(from_both_ends, zero, sequence_parallel)),
    plan("pp 2, dp 2, dualpipe, weights", 2, 1, 2, all(from_both_ends, split_weights)),
};

std::function<void(TinyTraining&)> with_stages(const std::function<void(StagePlan&)>& change) {
  return [change](TinyTraining& tiny) {
    StagePlan stages;
    change(stages);
    tiny.plan.stages = std::make_shared<const StagePlan>(std::move(stages));
  };
}
std::function<void(TinyTraining&)> laid_out(const std::string& layout) {
  return with_stages([layout](StagePlan& stages) { stages.parts = read_layout(layout); });
}
/// Selects a custom pipeline schedule, whose passes `rows` lists.
std::function<void(TinyTraining&)> listed(const std::string& rows) {
  return with_stages([rows](StagePlan& stages) {
    stages.schedule = std::make_shared<const ListedSchedule>(read_schedule("own.csv", rows));
  });
}
void two_sequences(TinyTraining& tiny) { tiny.plan.micro_batch_size = 4; }

const std::vector<Case> kStagePlans = {
    plan("uneven stages", 1, 1, 2, laid_out("Ettt|tL")),
    plan("an empty stage, and the loss alone", 1, 1, 4, laid_out("Et||ttt|L")),
    plan("an empty stage, dp 2, zero 1", 2, 1, 4, all(laid_out("Ett||tt|L"), zero)),
    plan("interleaved, the ends alone", 1, 1, 3,
         all(interleaved, with_stages([](StagePlan& stages) {
               stages.parts = read_layout("E|t|t|t|t|L");
               stages.microbatch_group_size = 4;
             }))),
    plan(
        "interleaved in groups of 3", 1, 1, 2,
        all(with_stages([](StagePlan& stages) { stages.microbatch_group_size = 3; }), interleaved)),
    plan("a file", 1, 1, 2, all(listed("0F0,0F1,0B0,0B1\n1F0,1F1,1B0,1B1\n"), two_sequences)),
    plan("a file with a V", 1, 1, 2,
         all(in_a_v,
             listed("0F0,0F1,3F0,3I0,3F1,3B1,3W0,0B0,0B1\n"
                    "1F0,2F0,1F1,2F1,2B0,1I0,2B1,1B1,1W0\n"),
             two_sequences)),
};

void second_copy(TinyTraining& tiny) { tiny.plan.replicas.secondary_group = 2; }

const std::vector<Case> kSplitWeights = {
    plan("dp 2, gradients", 2, 1, 1, split_gradients),
    plan("dp 2, weights", 2, 1, 1, split_weights),
    plan("dp 4, weights", 4, 1, 1, split_weights),
    plan("dp 2, tp 2, sp, weights", 2, 2, 1, all(split_weights, sequence_parallel)),
    plan("dp 2, pp 2, weights, zb-h1", 2, 1, 2, all(split_weights, zero_bubble)),
    plan("cp 2, weights", 1, 1, 1, all(split_weights, share_sequences)),
    plan("dp 2, weights, recompute full", 2, 1, 1, all(split_weights, full)),
    plan("dp 4, weights, a second copy", 4, 1, 1, all(split_weights, second_copy)),
    plan("dp 2, cp 2, pp 2, weights, a second copy", 2, 1, 2,
         all(split_weights, share_sequences, second_copy)),
};

template <Offload what>
void on_host(TinyTraining& tiny) {
  tiny.plan.replicas.offload = what;
}

const std::vector<Case> kOnHost = {
    plan("optimizer", 1, 1, 1, on_host<Offload::kOptimizer>),
    plan("optimizer, dp 2, pp 2, zero 1", 2, 1, 2, all(on_host<Offload::kOptimizer>, zero)),
    plan("optimizer, tp 2, sp", 1, 2, 1, all(on_host<Offload::kOptimizer>, sequence_parallel)),
    plan("gradients, dp 2", 2, 1, 1, all(on_host<Offload::kGradients>, split_gradients)),
    plan("weights, dp 2", 2, 1, 1, all(on_host<Offload::kWeights>, split_weights)),
    plan("weights, dp 4, one sequence", 4, 1, 1,
         all(on_host<Offload::kWeights>, split_weights, one_sequence)),
};

TEST(Techniques, RanksThatShareSequences) { expect_same_for_both(kSequences); }
TEST(Techniques, RanksThatPassKeysOrHeadsToEachOther) { expect_same_for_both(kExchanges); }
TEST(Techniques, SomeModulesOrLayersRunAgain) { expect_same_for_both(kRecomputed); }
TEST(Techniques, WeightGradientsInPassesOfTheirOwn) { expect_same_for_both(kSplitBackward); }
TEST(Techniques, StagesThatThePlanLaysOut) { expect_same_for_both(kStagePlans); }
TEST(Techniques, SharedOutWeightsAndGradients) { expect_same_for_both(kSplitWeights); }
TEST(Techniques, StateInTheMemoryOfTheHost) { expect_same_for_both(kOnHost); }

// Uses four ranks, because with two the next and the previous rank of a ring are the same.
TEST(Techniques, ProductsInPartsBesideTheirCollectives) {
  const auto keep_gathered = [](TinyTraining& t) { t.traits.gathered_inputs_kept = true; };
  const auto four_sequences = [](TinyTraining& t) { t.plan.micro_batch_size = 4; };
  const std::vector<Case> cases = {
      plan("pipelined 2", 1, 2, 1, scatter_in_parts),
      plan("pipelined 4", 1, 4, 1, all(scatter_in_parts, four_sequences)),
      plan("pipelined 2, by operator", 1, 2, 1,
           all(scatter_in_parts, run_again<Recompute::kByOperator>)),
      plan("ring 2", 1, 2, 1, gather_in_a_ring),
      plan("ring 4", 1, 4, 1, all(gather_in_a_ring, four_sequences)),
      plan("ring 4, inputs kept", 1, 4, 1, all(gather_in_a_ring, four_sequences, keep_gathered)),
      plan("ring 2, pp 2, zb-h1, full", 1, 2, 2, all(gather_in_a_ring, zero_bubble, full)),
      plan("ring 2, cp 2, weights", 1, 2, 1,
           all(gather_in_a_ring, four_sequences, share_sequences, split_weights)),
  };
  expect_same_for_both(cases);
  expect_same(gpt(), {cases[4]}, 3);
}

// No rank computes the global gradient norm in this mode, so the norm is not compared.
TEST(Techniques, AnOptimizerThatDoesNotWaitForTheNorm) {
  TinyTraining tiny = plain_llama();
  const Outcome one = train(tiny);
  const auto later = with_stages([](StagePlan& stages) { stages.post_validation = true; });
  plan("pp 4, zb-h2", 1, 1, 4, all(double_warm_up, later)).change(tiny);
  const Outcome other = train(tiny);
  EXPECT_LE(distance(one, other).loss, 2e-6);
  EXPECT_LE(distance(one, other).gradient, 1e-5);
  EXPECT_TRUE(other.peaks_equal_the_walk);
}

// Only tensors of at least 1 MiB are offloaded: here 1,024 tokens of 256 features.
TEST(Techniques, ActivationsInTheMemoryOfTheHost) {
  TinyTraining tiny = llama();
  tiny.model.num_heads = tiny.model.num_kv_heads = 4;
  tiny.model.hidden_size = 256;
  tiny.model.head_dim = 64;
  tiny.model.ffn_hidden_size = 256;
  tiny.training.seq_len = 128;
  tiny.plan.micro_batch_size = 8;
  const auto offload = [](TinyTraining& t) { t.plan.replicas.offload_activations = true; };
  const auto some = [](TinyTraining& t) {
    t.plan.replicas.offload_modules = {Submodule::kCoreAttention, Submodule::kMlpActivation};
  };
  expect_same(tiny,
              {plan("one rank", 1, 1, 1, offload), plan("full", 1, 1, 1, all(offload, full)),
               plan("two modules", 1, 1, 1, all(offload, some))},
              2);
}

// The head's weight gradient reads the last layer's output after that layer's backward pass.
TEST(Techniques, FullRecomputationWithoutAFinalNorm) {
  for (TinyTraining tiny : {plain_gpt(), plain_llama()}) {
    tiny.model.final_norm = false;
    expect_close(tiny, {plan("pp 2, zb-h1", 1, 1, 2, all(zero_bubble, full)),
                        plan("pp 2, zb-v", 1, 1, 2, all(in_a_v, full)),
                        plan("pp 2, dualpipe", 1, 1, 2, all(from_both_ends, full))});
  }
}

TEST(Techniques, LayersOfTwoKinds) {
  for (TinyTraining tiny : {plain_gpt(), plain_llama()}) {
    with_two_kinds_of_layers(tiny);
    expect_close(tiny,
                 {plan("tp 2, pp 2", 1, 2, 2), plan("dp 2, pp 2, weights", 2, 1, 2, split_weights),
                  plan("pp 4, cp 2", 1, 1, 4, share_sequences)});
  }
}

/// A plan of at most eight ranks that can run.
Case random_mix(std::uint32_t seed) {
  std::mt19937 random(seed);
  const auto pick = [&](std::initializer_list<std::int64_t> values) {
    return values.begin()[random() % values.size()];
  };
  Plan p;
  do {
    p = {.tp = pick({1, 2}), .pp = pick({1, 2, 4}), .dp = pick({1, 2, 4}), .cp = pick({1, 2})};
  } while (p.world_size() > 8);
  // Some layers have two KV heads. With tp = 2, context parallelism cannot split them further.
  if (p.cp > 1) p.cp_exchange = static_cast<ContextExchange>(pick({0, 1, p.tp == 1 ? 2 : 1}));
  p.zero_stage = pick({0, 1, 2, 3});
  p.sequence_parallel = pick({0, 1}) == 1;
  p.recompute = static_cast<Recompute>(pick({0, 1, 2, 3, 4, 6, 7, 8}));
  if (p.recompute == Recompute::kUniform && p.zero_stage == 3) p.recompute = Recompute::kEvery;
  p.recompute_detail.modules = {pick({0, 1}) == 1 ? LayerModule::kMlp : LayerModule::kNorm};
  if (differs_by_layer(p.recompute)) p.recompute_detail.layers = pick({1, 2});
  p.overlap_grad_reduce = p.zero_stage < 2 && pick({0, 1}) == 1;
  p.bucket_size = Bytes(6000);
  const std::int64_t schedule = p.pp == 1 ? 0 : pick({0, 1, 2, 3, 4, 5, 6});
  p.schedule = std::array{"one_f_one_b", "gpipe",    "zb_h1",     "zb_v",
                          "zb_h2",       "dualpipe", "dualpipe_v"}[static_cast<std::size_t>(
      schedule)];
  if (p.schedule.starts_with("dualpipe") && 8 / p.dp < 2 * p.pp) p.schedule = "zb_h2";
  if (p.schedule.ends_with("_v") && p.pp == 4) p.schedule = "zb_h1";
  if (p.schedule.ends_with("_v")) p.virtual_stages = 2;
  if (p.tp > 1 && p.sequence_parallel && p.cp == 1)
    p.tp_overlap =
        static_cast<TensorOverlap>(pick({0, 1, 2, p.recompute == Recompute::kByOperator ? 2 : 3}));
  return {"mix " + std::to_string(seed) + ": " + to_text(p),
          [p](TinyTraining& tiny) { tiny.plan = p; }};
}

/// STEPCAST_MIXES=200 tries more than the suite has time for.
std::uint32_t num_mixes() {
  const char* const text = std::getenv("STEPCAST_MIXES");
  return text ? static_cast<std::uint32_t>(std::stoul(text)) : 20;
}

TEST(Techniques, InRandomMixes) {
  std::vector<Case> mixes;
  for (std::uint32_t seed = 0; seed < num_mixes(); ++seed) mixes.push_back(random_mix(seed));
  TinyTraining tiny = plain_llama();
  with_two_kinds_of_layers(tiny);
  expect_close(tiny, mixes);
}

// ---- custom layers, schedules and techniques, which need no change to lowering ----

/// A layer that is a norm and one square matrix.
OperatorGraph square_layer(const Model& model, const LocalShape& shape) {
  GraphBuilder graph("square", model, shape);
  const TensorId input = graph.begin_with_input();
  const TensorId branch = graph.linear({.name = "square.matrix",
                                        .input = add_norm(graph, "square.norm", input),
                                        .rows = shape.local_tokens(),
                                        .inputs = model.hidden_size,
                                        .outputs = model.hidden_size,
                                        .bias = true});
  return std::move(graph).finish(add_residual(graph, "square.residual", branch, input));
}

/// Transformer layers and square ones by turns.
ModelParts own_parts(const Model& model) {
  ModelParts parts = parts_of(model);
  parts.kinds.push_back([&](const LocalShape& shape) { return square_layer(model, shape); });
  parts.runs = {{.kind = 0}, {.kind = 1}, {.kind = 3}, {.kind = 1}, {.kind = 3}, {.kind = 2}};
  return parts;
}

/// One microbatch after the other.
std::vector<Action> one_by_one(const StagePosition& at) {
  std::vector<Action> actions;
  for (std::uint32_t m = 0; m < at.microbatches; ++m)
    for (const Pass pass : {Pass::kForward, Pass::kBackward}) actions.push_back({pass, 0, m});
  return actions;
}

/// A custom technique: moves weight gradients before input gradients, and all-reduces each layer's
/// output among "twins", which are ranks with identical outputs.
void edit(const OperatorGraph& graph, GraphSteps& steps) {
  StepList& backward = steps.of(Pass::kBackward);
  for (std::size_t i = 1; i < backward.size(); ++i)
    if (backward[i].work == stepcast::Work::kWeightGradient &&
        backward[i - 1].op == backward[i].op && backward[i].kind == GraphStep::Kind::kKernels)
      std::swap(backward[i - 1], backward[i]);
  if (graph.output == kNoTensor || graph.input == kNoTensor) return;
  const SlotExchange compare{.kind = CollectiveKind::kAllReduce,
                             .from = {graph.output},
                             .to = {graph.output},
                             .reduce = ReduceOp::kMax,
                             .over = "twins"};
  StepList& forward = steps.of(Pass::kForward);
  for (const GraphStep::Kind kind : {GraphStep::Kind::kCollective, GraphStep::Kind::kWait})
    forward.push_back({.kind = kind, .op = forward.back().op, .exchange = compare});
}

TEST(Techniques, RowsOfOnesOwn) {
  TinyTraining tiny;
  const ModelParts parts = own_parts(tiny.model);
  tiny.rows.parts = &parts;
  const Schedule schedule{"one_by_one", one_by_one, "one microbatch after the other"};
  const auto own_rows = [&](TinyTraining& changed) {
    changed.rows.schedule = &schedule;
    changed.rows.groups = {{.name = "twins",
                            .differs_in = {Axis::kTensor},
                            .report_key = "twins",
                            .report_line = "comparison of twins",
                            .track = "twins"}};
    changed.rows.edits = {edit};
  };
  expect_close(tiny,
               {plan("tp 2, pp 2", 1, 2, 2, own_rows), plan("dp 2, tp 2", 2, 2, 1, own_rows)});
}

}  // namespace
}  // namespace stepcast::live_test
