#include "sim/apps/judge/verdict/causes/next_measurement.h"

#include <algorithm>
#include <cmath>
#include <random>
#include <utility>

#include "sim/apps/judge/verdict/causes/gpu_samples.h"
#include "sim/base/numerics/portable_math.h"
#include "sim/base/output/output_path.h"
#include "sim/base/plain_text.h"
#include "sim/frameworks/accelerate_rules.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

/// Returns equally likely hypotheses that represent the posterior, by systematic sampling.
std::vector<const Hypothesis*> posterior_sample(std::span<const Hypothesis> hypotheses) {
  constexpr double kSize = 300;
  std::vector<const Hypothesis*> sample;
  double reached = 0;
  for (const Hypothesis& hypothesis : hypotheses) {
    reached += hypothesis.chance * kSize;
    while (static_cast<double>(sample.size()) + 0.5 < reached) sample.push_back(&hypothesis);
  }
  return sample;
}

struct ExpectedRanking {
  double certainty = 0;  ///< the mean chance that the true cause gets
  double success = 0;    ///< the chance that the true cause is first
};

/// Returns how good the ranking is expected to be once `measured` are known. Each
/// hypothesis of `sample` in turn is taken to be true, and gives one imagined, noisy result.
ExpectedRanking expected_ranking(const std::vector<const Symptom*>& measured,
                                 const std::vector<const Hypothesis*>& sample,
                                 const StepState& healthy) {
  // The scores are relative to a healthy job's.
  std::vector<std::vector<double>> scores;
  for (const Symptom* symptom : measured) {
    const double usual = symptom->score(symptom->expected(healthy));
    std::vector<double>& row = scores.emplace_back();
    for (const Hypothesis* one : sample)
      row.push_back(symptom->score(symptom->expected(one->state)) - usual);
  }
  std::minstd_rand generator;  // The standard fixes its sequence.
  const auto uniform = [&] { return static_cast<double>(generator()) / std::minstd_rand::modulus; };
  ExpectedRanking expected;
  for (std::size_t truth = 0; truth < sample.size(); ++truth) {
    std::vector<double> weights(sample.size(), 1);
    for (std::size_t s = 0; s < measured.size(); ++s) {
      // A logistic distribution of this scale has about the quartiles of heavy_tailed_density().
      const double noise = 0.7 * natural_log(1 / uniform() - 1), shows = measured[s]->visibility;
      const double result = (uniform() < shows ? scores[s][truth] : 0) + noise;
      const double if_hidden = (1 - shows) * heavy_tailed_density(result);
      for (std::size_t i = 0; i < sample.size(); ++i)
        weights[i] *= shows * heavy_tailed_density(result - scores[s][i]) + if_hidden;
    }
    // The hypotheses of one cause are consecutive.
    double right = 0, all = 0, of_cause = 0, of_first = 0;
    for (std::size_t i = 0; i < sample.size(); ++i) {
      all += weights[i];
      of_cause = weights[i] + (i > 0 && sample[i]->cause == sample[i - 1]->cause ? of_cause : 0);
      of_first = std::max(of_first, of_cause);
      if (sample[i]->cause == sample[truth]->cause) right = of_cause;
    }
    expected.certainty += right / all / static_cast<double>(sample.size());
    expected.success += of_first / all / static_cast<double>(sample.size());
  }
  return expected;
}

}  // namespace

std::string NextMeasurement::outcome(const StepState& faulty, const StepState& healthy,
                                     const StepState& rival, double step) const {
  const auto distance = [&](const Symptom* symptom, const StepState& other) {
    return std::abs(symptom->score(symptom->expected(faulty)) -
                    symptom->score(symptom->expected(other)));
  };
  const auto clarity = [&](const Symptom* symptom) {
    const double surprise = distance(symptom, healthy);
    return surprise < 1 ? 0 : surprise + distance(symptom, rival);
  };
  const Symptom* clearest = std::ranges::max(symptoms, {}, clarity);
  if (symptoms.size() > 1 && clarity(clearest) == 0) return "nothing unusual";
  return clearest->text(clearest->shown_in(faulty), step);
}

std::vector<NextMeasurement> possible_measurements(const MeasuredRun& run, bool is_about_memory,
                                                   const Symptom* smaller) {
  using namespace symptoms;
  const StepFacts& facts = *run.report.facts;
  const std::int64_t ranks = num_ranks(run.scenario),
                     per_node = std::min(ranks, run.scenario.topology.node.gpus);
  const bool on_gpus = !runs_on_cpus(run.scenario), spans_nodes = ranks > per_node;
  const bool is_pytorch = run.scenario.stack.kernel_library.empty();
  std::vector<NextMeasurement> all;
  const auto offer = [&](bool is_possible, NextMeasurement measurement) {
    if (is_possible) all.push_back(std::move(measurement));
  };
  offer(facts.counts_tokens() && facts.tokens > 0, {"tokens_per_step",
                                                    10,
                                                    "Count the tokens between two optimizer steps, "
                                                    "over all data-parallel ranks, without padding",
                                                    "tokens-per-step=COUNT",
                                                    {&kTokens}});
  offer(!facts.counts_tokens() && facts.samples > 0,
        {"samples_per_step",
         5,
         "Count the samples between two optimizer steps, over all data-parallel ranks",
         "samples-per-step=COUNT",
         {&kSamples}});
  if (is_about_memory) {
    const Verdict verdict = run.verdict();
    offer(on_gpus && verdict.memory_kind != MemoryKind::kAllocated,
          {"peak_tensors",
           10,
           verdict.out_of_memory ? "Read the memory \"allocated by PyTorch\" in the error message"
                                 : "Print torch.cuda.max_memory_allocated() after the third step",
           "peak-tensors=SIZE",
           {&kPeakTensors}});
    offer(on_gpus && verdict.memory_kind != MemoryKind::kStatic,
          {"resident_tensors",
           15,
           "Print torch.cuda.memory_allocated() after optimizer.step(), with shorter inputs if "
           "needed",
           "resident-tensors=SIZE",
           {&kResidentTensors}});
    return all;
  }
  const std::string samples = unused_file_name("gpus", ".csv");
  const bool on_amd = vendor_of(run.scenario.topology.device) == "amd";
  offer(
      on_gpus && !on_amd,
      {"nvidia_smi",
       spans_nodes ? 5.0 : 2.0,
       spans_nodes ? "Sample the GPUs of each node while the job trains, and concatenate the files"
                   : "Sample the GPUs while the job trains",
       samples,
       {&kClock, &kSlowestClock, &kUtilization, &kPower, &kDeviceMemory},
       std::string("timeout 60 ") + kGpuSamplesCommand + " > " + samples});
  offer(true, {"synthetic_data",
               10,
               "Time 20 steps that reuse one batch, without calling the data loader",
               "synthetic-data=TIME",
               {&kSyntheticData}});
  const std::string benchmark =
      std::string("In the job's environment, run all_reduce_perf -b 1G -e 1G of ") +
      (on_amd ? "rccl-tests on " : "nccl-tests on ");
  offer(on_gpus && spans_nodes, {"nccl_tests",
                                 15,
                                 benchmark + "all " + counted(ranks, "GPU") +
                                     " with NCCL_DEBUG=INFO, and save the output as all_reduce.log",
                                 "all_reduce.log",
                                 {&kNetworkBusbw, &kSockets}});
  offer(on_gpus && spans_nodes,
        {"nccl_network",
         10,
         "Start the job with NCCL_DEBUG=INFO, and read the name after \"Using network\"",
         "nccl-network=NAME",
         {&kSockets}});
  offer(on_gpus && per_node > 1, {"nccl_tests_in_node",
                                  10,
                                  benchmark + counted(per_node, "GPU") + " of one node",
                                  "node-busbw=RATE",
                                  {&kNodeBusbw}});
  const auto on_fewer = [&](const std::string& where, std::int64_t gpus) {
    return "Time 20 steps on one " + where + ", with the same microbatch and a global batch of " +
           with_thousands(static_cast<double>(facts.global_batch_size * gpus) /
                          static_cast<double>(ranks));
  };
  offer(smaller == &kOneNode,
        {"one_node", 15, on_fewer("node", per_node), "one-node=TIME", {&kOneNode}});
  offer(smaller == &kOneGpu, {"one_gpu",
                              15,
                              on_fewer(on_gpus ? "GPU" : "rank", 1),
                              on_gpus ? "one-gpu=TIME" : "one-rank=TIME",
                              {&kOneGpu}});
  // A large job is traced only in part, which shows neither a straggler nor pure transfer times.
  constexpr std::int64_t kMostTracedRanks = 64;
  const bool traces_all = ranks <= kMostTracedRanks;
  NextMeasurement trace{
      "trace",
      45,
      std::string("Record 3 steps with torch.profiler") +
          (ranks == 1   ? ""
           : traces_all ? " on every rank"
                        : " on one rank of each pipeline stage") +
          ": record_shapes=True, on_trace_ready=tensorboard_trace_handler(\"traces\")",
      "traces",
      {&kIdle, &kDataWait, &kCommunication, &kAttention, &kMemoryBound, &kWork, &kGemmBits}};
  if (traces_all)
    trace.symptoms.insert(trace.symptoms.end(),
                          {&kImbalance, spans_nodes ? &kNetworkBusbw : &kNodeBusbw});
  offer(is_pytorch, trace);
  return all;
}

std::optional<NextMeasurement> best_measurement(std::span<const NextMeasurement> candidates,
                                                std::span<const SymptomReading> known,
                                                std::span<const Hypothesis> hypotheses,
                                                const StepState& healthy) {
  const auto is_known = [&](const Symptom* symptom) {
    return std::ranges::count(known, symptom, &SymptomReading::symptom) > 0;
  };
  const std::vector<const Hypothesis*> sample = posterior_sample(hypotheses);
  // Pursuing a wrong cause is assumed to waste five hours.
  constexpr double kMinutesOfWrongCause = 300, kLeastGain = 0.02;
  const double now = expected_ranking({}, sample, healthy).certainty;
  std::optional<NextMeasurement> best;
  double least_minutes = 0;
  for (NextMeasurement candidate : candidates) {
    if (is_known(candidate.symptoms.front())) continue;
    std::erase_if(candidate.symptoms, is_known);
    const ExpectedRanking after = expected_ranking(candidate.symptoms, sample, healthy);
    const double minutes = candidate.minutes + (1 - after.success) * kMinutesOfWrongCause;
    if (after.certainty < now + kLeastGain || (best && minutes >= least_minutes)) continue;
    least_minutes = minutes;
    best = std::move(candidate);
  }
  return best;
}

}  // namespace stepcast
