// Predictions for samples of unequal length. STEPCAST_LENGTH_STEPS=200 simulates more steps by
// brute force, and prints the errors.
#include "sim/predict/step_mix.h"

#include <gtest/gtest.h>

#include <cstdlib>
#include <iostream>
#include <map>

#include "sim/plan/step_flops.h"
#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario lengths_scenario(const std::string& plan, const std::string& training,
                          const std::string& stack = "pytorch", const std::string& run = "{}") {
  return parse_scenario(
      R"({"model": {"name": "wide", "num_layers": 4, "hidden_size": 2048, "num_heads": 16,
                    "vocab_size": 1024, "position_embedding": "rotary", "tied_embeddings": false},
          "topology": "dgx-h100", "stack": ")" +
          stack + R"(", "plan": {)" + plan + R"(}, "training": {)" + training + R"(}, "run": )" +
          run + "}",
      Library{STEPCAST_SOURCE_DIR});
}

/// Returns the mean time of steps in which the engine runs every microbatch of every replica with
/// its own length. The listed lengths are shuffled and dealt out, one to a microbatch.
Seconds brute_force_step(const Scenario& scenario, std::size_t steps) {
  const std::vector<std::int64_t>& lengths = scenario.training.lengths->listed;
  std::map<std::int64_t, Job> jobs;
  Scenario equal = scenario;
  equal.training.lengths = nullptr;
  for (const std::int64_t length : lengths) {
    equal.training.seq_len = length;
    jobs[length] = build_timed_programs(equal);
  }
  const auto of_step = static_cast<std::size_t>(scenario.training.global_batch_size);
  const std::size_t of_replica = of_step / static_cast<std::size_t>(scenario.plan.dp);
  RandomDraws random(7);
  std::vector<std::int64_t> dealt(steps * of_step);
  for (std::size_t i = 0; i < dealt.size(); ++i) {
    dealt[i] = lengths[i % lengths.size()];
    std::swap(dealt[i], dealt[random.next() % (i + 1)]);
  }
  Seconds sum;
  for (std::size_t step = 0; step < steps; ++step) {
    Job job = jobs.begin()->second;
    std::vector<Program> programs;
    for (RankPlace& place : job.ranks) {
      Program own = job.programs[place.program];
      own.blocks.clear();
      for (Call& call : own.calls) {
        const std::int64_t length =
            dealt[step * of_step + place.dp_index * of_replica + call.microbatch];
        own.blocks.push_back(jobs[length].programs[place.program].blocks[call.block]);
        call.block = static_cast<BlockId>(own.blocks.size() - 1);
      }
      place.program = static_cast<std::uint32_t>(programs.size());
      programs.push_back(std::move(own));
    }
    job.programs = std::move(programs);
    sum += predict_step_time(equal, job);
  }
  return sum / static_cast<double>(steps);
}

TEST(StepMix, TakesAsLongAsStepsThatAreSimulatedMicrobatchByMicrobatch) {
  const char* const more = std::getenv("STEPCAST_LENGTH_STEPS");
  const std::string training = R"("global_batch_size": 16, "seq_len": 32768,
      "lengths": [300, 1500, 2500, 3300, 4500, 6100, 8500, 14000])";
  for (const auto& [plan, stack] : std::initializer_list<std::pair<const char*, const char*>>{
           {R"("dp": 4)", "pytorch"},
           {R"("dp": 4, "zero_stage": 3)", "pytorch"},
           {R"("dp": 2, "pp": 2)", "megatron-core"},
           {R"("pp": 4)", "megatron-core"},
           {R"("pp": 2, "virtual_stages": 2, "schedule": "interleaved")", "megatron-core"},
           {R"("pp": 4, "schedule": "gpipe")", "megatron-core"},
           {R"("pp": 4, "schedule": "zb_h1")", "megatron-core"},
           {R"("pp": 2, "virtual_stages": 2, "schedule": "zb_v")", "megatron-core"},
           {R"("pp": 4, "schedule": "dualpipe")", "megatron-core"}}) {
    Scenario scenario = lengths_scenario(plan, training, stack);
    speed_up_host(scenario.stack, 4);  // The waits are modeled for GPUs that the CPU keeps busy.
    const Seconds predicted = predict(scenario).report.step_time;
    const double error = predicted / brute_force_step(scenario, more ? std::stoul(more) : 12) - 1;
    EXPECT_NEAR(error, 0, 0.06) << plan;
    EXPECT_DOUBLE_EQ(predict_step_time(scenario, write_programs(scenario)) / predicted, 1);
    if (more) std::cout << plan << ": " << 100 * error << " %\n";
  }
}

TEST(StepMix, IsThatOfEqualLengthsWithoutASpread) {
  const std::string plan = R"("dp": 2, "micro_batch_size": 2)";
  const Report equal =
      predict(lengths_scenario(plan, R"("global_batch_size": 8, "seq_len": 700)")).report;
  for (const std::string batching : {"padded", "padding_free"}) {
    const Report report = predict(lengths_scenario(plan, R"("global_batch_size": 8, "seq_len": 4096,
        "lengths": {"mean": 700}, "batching": ")" + batching +
                                                             "\""))
                              .report;
    EXPECT_DOUBLE_EQ(report.step_time.value(), equal.step_time.value());
    EXPECT_DOUBLE_EQ(report.causal_mfu(), equal.causal_mfu());
    EXPECT_DOUBLE_EQ(report.hardware_flops_utilization, equal.hardware_flops_utilization);
    EXPECT_EQ(report.memory[0].peak.total, equal.memory[0].peak.total);
  }
}

TEST(StepMix, HasTheMemoryOfTheLongestSampleAndCountsRealTokens) {
  const std::string plan = R"("micro_batch_size": 2)", batch = R"("global_batch_size": 8, )";
  const Scenario scenario =
      lengths_scenario(plan, batch + R"("seq_len": 4096, "lengths": [100, 100, 100, 900])",
                       "pytorch", R"({"samples": 1001, "epochs": 3})");
  const Prediction prediction = predict(scenario);
  const Report& report = prediction.report;
  EXPECT_EQ(
      report.memory[0].peak.total,
      predict(lengths_scenario(plan, batch + R"("seq_len": 900)")).report.memory[0].peak.total);
  EXPECT_DOUBLE_EQ(report.tokens_per_s * report.step_time.value(), 8 * 300);
  EXPECT_EQ(report.run->steps, 3 * 126);  // An epoch ends with a step of one sample.
  EXPECT_EQ(report.run->tokens, 3 * 1001 * 300);
  const Figures figures = report_figures(scenario, prediction.job, prediction.simulation, report);
  // Both samples of a microbatch are short in 9 of 16 cases.
  EXPECT_NEAR(*figures.at("lengths.padded_tokens_per_step").number(),
              8 * (9 * 100 + 7 * 900) / 16.0, 40);
  EXPECT_NE(report_table(scenario, report).find("2,400 real"), std::string::npos);
}

TEST(StepMix, MasksDocumentsUnderEveryKindOfParallelism) {
  // With documents of 1,024 tokens, attention executes 1 / 32 of the FLOPs of 32,768.
  const auto attention_flops = [](const std::string& plan, const std::string& batching) {
    const Job job = predict(lengths_scenario(plan,
                                             R"("global_batch_size": 2, "seq_len": 32768,
        "lengths": {"mean": 1024}, "batching": ")" +
                                                 batching + "\"",
                                             "megatron-core"))
                        .job;
    Flops sum;
    for (const Block& block : job.programs.front().blocks)
      for (const Op& op : block.ops)
        if (const auto* compute = std::get_if<Compute>(&op.what))
          if (info(compute->kernel.kind).family == KernelFamily::kAttention)
            sum += flops_of(compute->kernel);
    return sum;
  };
  for (const char* plan :
       {R"("tp": 2, "pp": 2, "sequence_parallel": true)", R"("cp": 2)",
        R"("cp": 4, "cp_exchange": "ring")", R"("cp": 2, "cp_exchange": "ulysses")"})
    EXPECT_NEAR(attention_flops(plan, "concatenated") / attention_flops(plan, "packed"), 32, 1e-9)
        << plan;
}

}  // namespace
}  // namespace stepcast
