// Benchmarks complete plan searches, and the simulation of single plans of a search.
#include <benchmark/benchmark.h>

#include <vector>

#include "sim/apps/choose/search/plan_space.h"
#include "sim/apps/choose/search/plan_timer.h"
#include "sim/apps/choose/search/search.h"
#include "sim/stepcast.h"
#include "tests/bench/published_runs.h"

namespace stepcast {
namespace {

OpenScenario question(const std::string& model, const std::string& topology,
                      const std::string& stack, std::int64_t gpus, const Training& training) {
  Plan plan;
  plan.dp = gpus;
  return {.scenario = shipped_run(model, topology, stack, plan, training), .has_plan = false};
}

OpenScenario gpt_22b_on_64() {
  return question("gpt-22b", "dgx-a100-80g", "megatron-lm-2022", 64,
                  {.global_batch_size = 64, .seq_len = 2048});
}
OpenScenario gpt3_on_1024_open() {
  return question("gpt3-175b", "dgx-a100-80g", "megatron-lm-2022", 1024,
                  {.global_batch_size = 1536, .seq_len = 2048});
}
OpenScenario llama_on_16384_open() {
  return question("llama3.1-405b", "dgx-h100", "megatron-core-2024", 16384,
                  {.global_batch_size = 2048, .seq_len = 8192});
}

void search_for(benchmark::State& state, const OpenScenario& open) {
  const SearchOptions options{.techniques = OptionalSearchAxes::none()};
  for (auto _ : state) benchmark::DoNotOptimize(search({open}, options));
}
void BM_SearchGpt22bOn64(benchmark::State& state) { search_for(state, gpt_22b_on_64()); }
BENCHMARK(BM_SearchGpt22bOn64)->Unit(benchmark::kMillisecond);
void BM_SearchGpt3On1024(benchmark::State& state) { search_for(state, gpt3_on_1024_open()); }
BENCHMARK(BM_SearchGpt3On1024)->Unit(benchmark::kMillisecond);
void BM_SearchLlamaOn16384(benchmark::State& state) { search_for(state, llama_on_16384_open()); }
BENCHMARK(BM_SearchLlamaOn16384)->Unit(benchmark::kMillisecond)->Iterations(1);

/// Searches the whole space of Megatron-LM, as the command does, and counts the plans.
void BM_SearchMegatron(benchmark::State& state, const char* model, std::int64_t gpus,
                       std::int64_t batch, std::int64_t seq_len) {
  OpenScenario open = question("gpt-22b", "dgx-h100", "megatron-core", gpus,
                               {.global_batch_size = gpus, .seq_len = 2048});
  open.scenario.model = load_model(model, find_library());
  open.scenario.training.global_batch_size = batch;
  open.scenario.training.seq_len = seq_len;
  SearchCounts counts;
  for (auto _ : state)
    counts = search({open}, {.techniques = OptionalSearchAxes::of(open.scenario)}).counts;
  state.counters["plans"] = static_cast<double>(counts.plans);
  state.counters["simulated"] = static_cast<double>(counts.simulated);
}
BENCHMARK_CAPTURE(BM_SearchMegatron, llama_70b, "llama3-70b", 256, 512, 8192)
    ->Unit(benchmark::kMillisecond)
    ->Iterations(1);
BENCHMARK_CAPTURE(BM_SearchMegatron, qwen3_235b, "qwen3-235b-a22b", 256, 1024, 4096)
    ->Unit(benchmark::kMillisecond)
    ->Iterations(1);
BENCHMARK_CAPTURE(BM_SearchMegatron, deepseek_v3, "deepseek-v3", 2048, 15360, 4096)
    ->Unit(benchmark::kMillisecond)
    ->Iterations(1);
BENCHMARK_CAPTURE(BM_SearchMegatron, long_context, "llama3-70b", 1024, 64, 131072)
    ->Unit(benchmark::kMillisecond)
    ->Iterations(1);

/// Simulates every 16th plan, as a sample of the work of `--exhaustive`.
void BM_SimulatePlansOfGpt22bOn64(benchmark::State& state) {
  Scenario scenario = gpt_22b_on_64().scenario;
  std::vector<Plan> plans;
  std::size_t number = 0;
  for_each_plan(scenario, {}, OptionalSearchAxes::none(), [&](const Plan& plan) {
    if (number++ % 16 == 0) plans.push_back(plan);
  });
  std::int64_t simulated = 0;
  for (auto _ : state) {
    PlanTimer timer(scenario);
    for (const Plan& plan : plans) {
      scenario.plan = plan;
      const Job job = write_programs(scenario);
      if (predict_memory(scenario, job).fit == Fit::kDoesNotFit) continue;
      benchmark::DoNotOptimize(
          timer.report(scenario, job, predict_memory(scenario, job)).step_time);
      ++simulated;
    }
  }
  state.counters["plans"] =
      benchmark::Counter(static_cast<double>(simulated), benchmark::Counter::kIsRate);
}
BENCHMARK(BM_SimulatePlansOfGpt22bOn64)->Unit(benchmark::kMillisecond)->Iterations(1);

}  // namespace
}  // namespace stepcast
