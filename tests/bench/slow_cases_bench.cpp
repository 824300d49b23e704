// Predictions that take extra runs, cannot fold all equivalent ranks or write every op: ECMP,
// jitter and traces.
#include <benchmark/benchmark.h>

#include "sim/apps/choose/stragglers/jitter.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/trace/chrome_trace.h"
#include "tests/bench/published_runs.h"

namespace stepcast {
namespace {

Scenario shipped_gpt3() { return load_scenario("gpt3-175b-1024xa100", find_library()); }

void predict_often(benchmark::State& state, const Scenario& scenario) {
  Simulation last;
  for (auto _ : state) last = predict(scenario).simulation;
  state.counters["flows"] = static_cast<double>(last.flows);
  state.counters["steps"] = static_cast<double>(last.events);
  state.counters["route_draws"] = last.route_draws;
}

void BM_PredictShippedGpt3(benchmark::State& state) { predict_often(state, shipped_gpt3()); }
BENCHMARK(BM_PredictShippedGpt3)->Unit(benchmark::kMillisecond);

void BM_PredictTrillion(benchmark::State& state) {
  predict_often(state, load_scenario("megatron-1008b-3072xa100", find_library()));
}
BENCHMARK(BM_PredictTrillion)->Unit(benchmark::kMillisecond);

void BM_PredictHashedRoutes(benchmark::State& state) {
  predict_often(state, parse_scenario(R"({
      "model": "llama3-70b", "stack": "megatron-core",
      "plan": {"tp": 8, "pp": 4, "dp": 32, "sequence_parallel": true, "zero_stage": 1,
               "overlap_grad_reduce": true},
      "training": {"global_batch_size": 1024, "seq_len": 8192, "precision": "bf16"},
      "topology": {"name": "ecmp", "device": "H100-SXM-80GB", "num_nodes": 128,
        "node": {"gpus": 8, "intra": "nvswitch", "intra_bandwidth": "450 GB/s", "nics": 8,
                 "nic_bandwidth": "400 Gb/s", "host_power": "3300 W"},
        "fabric": {"kind": "fat_tree", "nodes_per_leaf": 4, "oversubscription": 1,
                   "routing": "hashed", "uplinks": 32},
        "device_profile": "h100", "network_profile": "nccl-ib"}})",
                                      find_library(), "ecmp.json"));
}
BENCHMARK(BM_PredictHashedRoutes)->Unit(benchmark::kMillisecond);

void BM_JitterSampleOfGpt3(benchmark::State& state) {
  const Scenario scenario = shipped_gpt3();
  const Job job = write_programs(scenario);
  for (auto _ : state)
    benchmark::DoNotOptimize(jittered_steps(scenario, job, {.kernels = 0.01, .draws = 1}));
}
BENCHMARK(BM_JitterSampleOfGpt3)->Unit(benchmark::kMillisecond);

void BM_TraceOfGpt3(benchmark::State& state) {
  SimulateOptions options;
  options.spans = true;
  const Prediction prediction = predict(shipped_gpt3(), options);
  const Trace& trace = prediction.simulation.trace;
  std::size_t bytes = 0;
  for (auto _ : state) bytes = chrome_trace(prediction.job, trace, {}).size();
  state.counters["ops"] = static_cast<double>(trace.spans.size());
  state.counters["bytes_per_op"] =
      static_cast<double>(bytes) / static_cast<double>(trace.spans.size());
}
BENCHMARK(BM_TraceOfGpt3)->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace stepcast
