// A run that is saved and resumed under another plan has the losses of an uninterrupted run.
#include "kernels/runtime/training/saved_model.h"

#include <gtest/gtest.h>

#include <cmath>
#include <optional>

#include "kernels/runtime/live/live_run.h"
#include "kernels/runtime/live/weights.h"
#include "kernels/runtime/training/training_config.h"
#include "sim/plan/adapters.h"
#include "sim/plan/objective.h"
#include "tests/live/reader.h"
#include "tests/support/scratch_folder.h"

namespace stepcast::live_test {
namespace {

constexpr std::int64_t kHalf = 4;

Scenario scenario_of(const TinyTraining& tiny) {
  Scenario scenario;
  scenario.file = "tiny";
  scenario.model = tiny.model;
  scenario.plan = tiny.plan;
  scenario.training = tiny.training;
  scenario.traits = tiny.traits;
  return scenario;
}

/// Trains for `steps` steps. Resumes from `from` and saves to `to`, unless these are empty.
std::vector<double> losses(const TinyTraining& tiny, std::int64_t steps, const std::string& from,
                           const std::string& to, std::optional<double> rate = {}) {
  const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
  const Scenario scenario = scenario_of(tiny);
  TrainingConfig config{.last_step = steps, .layout = layout_of(scenario, job), .save = to};
  config.rate.rate = rate.value_or(find_optimizer(tiny.training.optimizer).learning_rate);
  if (!from.empty()) {
    Safetensors file(from);
    const SavedProgress progress = check_saved(file, from, config.layout, scenario);
    config.last_step += progress.position.steps;
    config.resumed = TrainingConfig::Resumed{.file = std::move(file), .progress = progress};
  }
  config.metadata["seed"] = "7";
  const CountingTask task(tiny.model.vocab_size, 7);
  const LiveOutcome outcome =
      run_live(job, {.platform = &kPlainLoops,
                     .batches = &task,
                     .steps = steps,
                     .make_hook = training_hook(config),
                     .num_status_records = num_status_records(config, steps)});
  EXPECT_EQ(outcome.failure, "");
  for (const RankRecords& rank : outcome.ranks)
    for (const std::string& why : rank.not_written) ADD_FAILURE() << why;
  return outcome.losses(job);
}

/// Each case saves a checkpoint halfway, from which the next case resumes.
void expect_as_if_never_stopped(const TinyTraining& base, const std::vector<Case>& cases) {
  const ScratchFolder folder;
  const std::string saved = folder.path("half.safetensors");
  const std::vector<double> whole = losses(base, 2 * kHalf, "", "");
  ASSERT_EQ(whole.size(), 2u * kHalf);
  const double rounding = whole.front() * rounding_of_training(base.model, base.training);
  for (const Case& first : cases)
    for (const Case& second : cases) {
      SCOPED_TRACE(first.name + ", then " + second.name);
      TinyTraining before = base, after = base;
      first.change(before);
      second.change(after);
      losses(before, kHalf, "", saved);
      const std::vector<double> rest = losses(after, kHalf, saved, "");
      ASSERT_EQ(rest.size(), static_cast<std::size_t>(kHalf));
      for (std::size_t i = 0; i < rest.size(); ++i)
        EXPECT_NEAR(rest[i], whole[kHalf + i], rounding) << i;
    }
}

TEST(SavedModel, GoesOnUnderAnyOtherPlan) {
  expect_as_if_never_stopped(TinyTraining{}, {plan("one rank", 1, 1, 1), plan("tp 4", 1, 4, 1),
                                              plan("dp 2, zero 3", 2, 1, 1, split_weights),
                                              plan("dp 2, tp 2, pp 2, zero 1, sp", 2, 2, 2,
                                                   all(zero, sequence_parallel))});
}

TEST(SavedModel, GoesOnWithOtherModelsAndOptimizers) {
  TinyTraining llama;
  llama.become_llama();
  llama.training.optimizer = "sgd";
  expect_as_if_never_stopped(llama, {plan("pp 2, zero bubble", 1, 1, 2, zero_bubble),
                                     plan("cp 2, tp 2", 1, 2, 1, share_sequences)});
}

TinyTraining tiny_lora() {
  TinyTraining tiny;
  tiny.become_llama();
  tiny.training.global_batch_size = 2;
  tiny.training.adapters = std::make_shared<const Adapters>(Adapters{.rank = 2, .alpha = 64});
  return tiny;
}

TEST(SavedModel, KeepsAdapters) {
  expect_as_if_never_stopped(tiny_lora(),
                             {plan("dp 2, zero 3", 2, 1, 1, split_weights), plan("tp 2", 1, 2, 1)});
}

TEST(SavedModel, IsTheBaseOfNewAdapters) {
  const ScratchFolder folder;
  const std::string pretrained = folder.path("pretrained");
  TinyTraining tuned = tiny_lora();
  tuned.training.precision = Dtype::kBf16;
  TinyTraining base = tuned;
  base.training.adapters = nullptr;
  losses(base, 2, "", pretrained);
  const std::vector<double> whole = losses(tuned, 3, pretrained, "");
  EXPECT_EQ(whole.front(), losses(base, 1, pretrained, "").front());
  losses(tuned, 2, pretrained, folder.path("tuned"));
  EXPECT_EQ(losses(tuned, 1, folder.path("tuned"), "").front(), whole.back());
  EXPECT_THROW(losses(base, 1, folder.path("tuned"), ""), Error);
}

TinyTraining tiny_dpo() {
  TinyTraining tiny;
  tiny.training.global_batch_size = 2;
  tiny.training.objective =
      std::make_shared<const Objective>(Objective{.kind = ObjectiveKind::kDpo});
  return tiny;
}

/// A model that equals its reference has a loss of log 2.
TEST(SavedModel, IsTheReferenceOfDpoUnlessItHasOne) {
  const ScratchFolder folder;
  const std::string pretrained = folder.path("pretrained"), tuned = folder.path("tuned");
  losses(TinyTraining{}, 2, "", pretrained);
  const std::vector<double> whole = losses(tiny_dpo(), 3, pretrained, "");
  EXPECT_NEAR(whole.front(), std::log(2), 1e-6);
  losses(tiny_dpo(), 2, pretrained, tuned);
  EXPECT_EQ(losses(tiny_dpo(), 1, tuned, "").front(), whole.back());
  EXPECT_NE(whole.back(), whole.front());
}

/// Resuming under the same plan is bit-identical, so the checkpoint has all of the training state.
TEST(SavedModel, TheSamePlanRepeatsToTheBit) {
  const ScratchFolder folder;
  for (const auto& [precision, optimizer] :
       {std::pair{Dtype::kFp32, "adam"}, {Dtype::kBf16, "adam"}, {Dtype::kBf16, "lamb"}}) {
    TinyTraining tiny;
    tiny.training.optimizer = optimizer;
    tiny.plan.dp = 2;
    tiny.plan.zero_stage = 1;
    tiny.training.precision = precision;
    const std::vector<double> whole = losses(tiny, 2 * kHalf, "", "");
    losses(tiny, kHalf, "", folder.path("half"));
    const std::vector<double> rest = losses(tiny, kHalf, folder.path("half"), "");
    EXPECT_EQ(rest, std::vector<double>(whole.begin() + kHalf, whole.end()));
  }
}

/// Weights that no step has changed are saved with their initial values, in the unsharded layout.
TEST(SavedModel, HoldsTheWholeModelWithoutPadding) {
  const ScratchFolder folder;
  TinyTraining tiny;
  tiny.plan.tp = 4;  // 20 words are padded to 32
  tiny.training.optimizer = "sgd";
  const Job job = lower(tiny.model, tiny.plan, tiny.training, tiny.traits);
  const Scenario scenario = scenario_of(tiny);
  TrainingConfig config{
      .last_step = 1, .layout = layout_of(scenario, job), .save = folder.path("model")};
  config.rate.rate = 0;
  const CountingTask task(tiny.model.vocab_size, 7);
  run_live(job, {.platform = &kPlainLoops,
                 .batches = &task,
                 .seed = 5,
                 .steps = 1,
                 .make_hook = training_hook(config),
                 .num_status_records = 2});
  const Safetensors file(folder.path("model"));
  EXPECT_EQ(file.tensors().at("word_embedding.weight").shape, (std::vector<std::int64_t>{20, 16}));
  TinyTraining alone = tiny;
  alone.plan.tp = 1;
  const Job whole = lower(alone.model, alone.plan, alone.training, alone.traits);
  ASSERT_FALSE(whole.programs.front().weights.empty());
  for (const WeightTensor& weight : whole.programs.front().weights) {
    const StoredTensor& stored = file.tensors().at(weight.name);
    std::vector<float> values(static_cast<std::size_t>(stored.elements()));
    file.read(stored, 0, values);
    for (std::size_t e = 0; e < values.size(); ++e)
      ASSERT_EQ(values[e], initial_value(weight, static_cast<std::int64_t>(e), 5)) << weight.name;
  }
}

std::vector<float> values_of(const Safetensors& file, const std::string& name) {
  const StoredTensor& stored = file.tensors().at(name);
  std::vector<float> values(static_cast<std::size_t>(stored.elements()));
  file.read(stored, 0, values);
  return values;
}

void meet_every_two_steps(TinyTraining& tiny, std::int64_t fragments) {
  tiny.plan.dp = tiny.plan.sites = 2;
  tiny.plan.between_sites = {.period = 2, .exchange = BetweenSites::Exchange::kWeightChanges};
  tiny.plan.between_sites.fragments = fragments;
}

/// With an inner learning rate of zero, only the outer momentum moves the weights: the velocity v
/// becomes 0.9 v, and Nesterov's rule subtracts 0.7 * 0.9 times that from the weights.
TEST(SavedModel, HasWhatSitesKeepBetweenTheirExchanges) {
  const ScratchFolder folder;
  for (const std::int64_t fragments : {1, 2}) {
    TinyTraining tiny;
    meet_every_two_steps(tiny, fragments);
    losses(tiny, kHalf, "", folder.path("half"));
    losses(tiny, 2, folder.path("half"), folder.path("later"), 0);
    const Safetensors half(folder.path("half")), later(folder.path("later"));
    const std::string weight = "layer1.mlp.up.weight";
    const std::vector<float> before = values_of(half, weight), after = values_of(later, weight),
                             velocity = values_of(half, "sites.velocity." + weight);
    float fastest = 0;
    for (std::size_t i = 0; i < before.size(); ++i) {
      EXPECT_NEAR(after[i], before[i] - 0.7 * 0.9 * 0.9 * velocity[i], 1e-6);
      fastest = std::max(fastest, std::abs(velocity[i]));
    }
    EXPECT_GT(fastest, 1e-4);
  }
}

/// After a resume, the sites' first weight changes are relative to the loaded weights.
TEST(SavedModel, MayGoOnInSitesThatMeetRarely) {
  const ScratchFolder folder;
  TinyTraining together;
  together.plan.dp = 2;
  losses(together, kHalf, "", folder.path("half"));
  for (const std::int64_t fragments : {1, 2}) {
    TinyTraining apart = together;
    meet_every_two_steps(apart, fragments);
    losses(apart, 2, folder.path("half"), folder.path("later"), 0);
    const std::string weight = "layer1.mlp.up.weight";
    EXPECT_EQ(values_of(Safetensors(folder.path("half")), weight),
              values_of(Safetensors(folder.path("later")), weight));
    losses(together, 1, folder.path("later"), "");  // and back
  }
}

/// Replicas that use parameter servers have equal weights after every step.
TEST(SavedModel, GoesOnWithServersThatNobodyWaitsFor) {
  const ScratchFolder folder;
  TinyTraining tiny;
  tiny.training.optimizer = "sgd";
  tiny.plan.dp = tiny.plan.sites = 2;
  tiny.plan.servers = {.count = 2, .waits = false};
  tiny.plan.between_sites.pattern = BetweenSites::Pattern::kServers;
  const std::vector<double> whole = losses(tiny, 2 * kHalf, "", "");
  losses(tiny, kHalf, "", folder.path("half"));
  const std::vector<double> rest = losses(tiny, kHalf, folder.path("half"), "");
  EXPECT_NEAR(rest.front(), whole[kHalf], 1e-6);
}

TEST(SavedModel, SaysWhatAnotherModelOrOptimizerLacks) {
  const ScratchFolder folder;
  TinyTraining tiny;
  tiny.training.optimizer = "sgd";
  losses(tiny, 1, "", folder.path("model"));
  const auto refusal = [&](const TinyTraining& other) -> std::string {
    const Job job = lower(other.model, other.plan, other.training, other.traits);
    const Scenario scenario = scenario_of(other);
    const Safetensors file(folder.path("model"));
    try {
      check_saved(file, "model", layout_of(scenario, job), scenario);
    } catch (const Error& error) {
      EXPECT_EQ(error.kind(), ErrorKind::kInput);
      return error.what();
    }
    return "";
  };
  TinyTraining adam, wide;
  EXPECT_NE(refusal(adam).find("has no moment1"), std::string::npos) << refusal(adam);
  wide.training.optimizer = "sgd";
  wide.model.ffn_hidden_size = 64;
  EXPECT_NE(refusal(wide).find("is 32 x 16, but the model of tiny has 64 x 16"), std::string::npos)
      << refusal(wide);
}

TEST(ElementRuns, AreTheElementsOneByOne) {
  for (const SplitAxis split : {SplitAxis::kWhole, SplitAxis::kRows, SplitAxis::kColumns}) {
    WeightShape shape{.rows = 6, .columns = 6, .split = split};
    if (split != SplitAxis::kWhole) shape.sections = {1, 3, 2};
    for (std::int64_t first = 0; first < 36; first += 5) {
      std::int64_t local = first;
      for (const ElementRun& run : element_runs(shape, {.ranks = 3, .index = 1}, first, 36 - first))
        for (std::int64_t i = 0; i < run.count; ++i, ++local) {
          EXPECT_EQ(run.local + i, local);
          EXPECT_EQ(run.global + i, global_element(shape, {.ranks = 3, .index = 1}, local));
        }
      EXPECT_EQ(local, 36);
    }
  }
}

TEST(SavedModel, HasTheHeadsOfAllSubModels) {
  const ScratchFolder folder;
  const std::string saved = folder.path("merged.safetensors");
  TinyTraining tiny = reader();
  plan("two sites", 2, 1, 1, a_task_at_each_site).change(tiny);
  losses(tiny, kHalf, "", saved);
  EXPECT_EQ(losses(tiny, 1, saved, "").at(0), losses(tiny, kHalf + 1, "", "").at(kHalf));
  EXPECT_EQ(losses(reader(), 1, saved, "").size(), 1u) << "one rank goes on with both tasks";
}

}  // namespace
}  // namespace stepcast::live_test
