#include "sim/apps/rl/rl/rl_work.h"

#include <algorithm>
#include <cmath>
#include <numeric>

#include "sim/topology/fabric.h"

namespace stepcast {
namespace {

/// Returns the time in which the NICs of a node receive the weights that its engines lack: all of
/// them in a separate pool, and otherwise those that the trainer shards over other nodes.
Seconds least_sync_time(const RlScenario& scenario, const Decoder& decoder) {
  const Node& node = scenario.trainer.topology.node;
  const Plan& plan = scenario.trainer.plan;
  const EngineSettings& engine = scenario.rl.engine;
  if (scenario.num_gpus() <= node.gpus || node.nics == 0 || engine.has_adapters) return Seconds(0);
  const std::int64_t holders =
      std::max(plan.tp * plan.pp * (plan.zero_stage == 3 ? plan.sharers() : 1),
               plan.experts.ranks * plan.pp);
  const double local =
      scenario.rl.pool_gpus > 0
          ? 0
          : std::min(static_cast<double>(node.gpus) / static_cast<double>(holders), 1.0);
  return decoder.weights() * std::min(engine.tp, node.gpus) /
         (nic_rate(node) * static_cast<double>(node.nics)) * (1 - local);
}

}  // namespace

Rollout rollout_of(const RlScenario& scenario, std::span<const std::int64_t> responses) {
  const Scenario& trainer = scenario.trainer;
  const RlSettings& rl = scenario.rl;
  return {Decoder(trainer.model, trainer.topology, trainer.device_profile, trainer.network_profile,
                  rl.engine),
          {.responses = responses,
           .prompt_tokens = std::llround(rl.prompt_mean),
           .samples = rl.samples_per_prompt,
           .engines = scenario.engine_gpus() / rl.engine.tp,
           .max_num_seqs = rl.engine.max_num_seqs}};
}

RlWork rl_work(const RlScenario& scenario) {
  require_runnable(scenario);
  const RlSettings& rl = scenario.rl;
  const std::vector<std::int64_t> responses =
      response_lengths(rl.responses, rl.prompts, rl.samples_per_prompt);
  const SequenceMoments lengths = sequence_moments(rl, responses);
  return {lengths, rollout_of(scenario, responses), trainer_memory(scenario, lengths),
          trainer_times(scenario, lengths)};
}

ByPhase<Seconds> phase_times(const RlScenario& scenario, const RlWork& work, const RlCosts& costs) {
  const RlSettings& rl = scenario.rl;
  const TrainerTimes& trainer = work.trainer;
  const auto moved = [](Bytes bytes, double bandwidth) {
    return Seconds(static_cast<double>(bytes.value()) / bandwidth);
  };
  const double host_link = scenario.trainer.topology.node.host_link.value();
  const auto over_host_link = [&](Bytes bytes, double bandwidth) {
    return moved(bytes, host_link > 0 ? std::min(bandwidth, host_link) : bandwidth);
  };
  // Offloaded state is copied twice: to the GPU before the phase, and back after it.
  const auto offloaded = [&](Bytes bytes) {
    return rl.offload ? over_host_link(bytes, costs.offload_bandwidth) * 2.0 : Seconds(0);
  };
  // The overheads scale with the padded token count, because verl's driver process sends the whole
  // batch between phases, padded to the maximum lengths.
  const auto padded = static_cast<double>(rl.sequences() * rl.longest_sequence());
  const Seconds dispatch(costs.pass + costs.pass_token * padded);
  const Seconds forward = trainer.forward * costs.forward_factor +
                          Seconds(costs.forward_microbatch * trainer.forward_microbatches) +
                          dispatch;
  const bool streams_reference = scenario.trainer.plan.zero_stage == 3 && !rl.engine.has_adapters;
  const double reference_loads = streams_reference ? trainer.forward_microbatches : 0;
  const auto tp = static_cast<double>(rl.engine.tp);

  ByPhase<Seconds> times;
  times[kWeightSync] =
      Seconds(costs.sync) +
      std::max(moved(work.rollout.decoder().weights(), costs.sync_bandwidth) * std::sqrt(tp),
               least_sync_time(scenario, work.rollout.decoder()));
  times[kGeneration] = work.rollout.times(costs).slowest_engine +
                       Seconds(costs.rollout + costs.rollout_token * padded);
  times[kReward] = rl.reward_time;
  if (rl.old_log_probs) times[kLogProbs] = forward + offloaded(work.memory.weights);
  // With LoRA, the reference is the policy without its adapters.
  const Bytes reference = rl.engine.has_adapters ? work.memory.weights : work.memory.reference;
  if (rl.reference)
    times[kReferencePass] =
        forward + offloaded(reference) +
        // The reference has 16 bits, half the size of the policy's shard.
        over_host_link(work.memory.weights / 2, costs.reference_bandwidth / 2) * reference_loads;
  times[kUpdatePass] = trainer.update * costs.update_factor +
                       Seconds(costs.update_microbatch * trainer.update_microbatches) + dispatch +
                       offloaded(work.memory.state);
  return times;
}

ByPhase<Seconds> critical_phases(const RlSettings& rl, ByPhase<Seconds> times) {
  if (rl.staleness == 0) return times;
  const Seconds training = std::accumulate(times.begin() + kReward, times.end(), Seconds(0));
  if (training > times[kGeneration])
    times[kGeneration] = Seconds(0);
  else
    std::fill(times.begin() + kReward, times.end(), Seconds(0));
  return times;
}

Seconds rl_step_time(const RlSettings& rl, const ByPhase<Seconds>& times) {
  const ByPhase<Seconds> critical = critical_phases(rl, times);
  return std::accumulate(critical.begin(), critical.end(), Seconds(0));
}

RlMemory rl_memory(const RlScenario& scenario, const Decoder& decoder,
                   const TrainerMemory& trainer) {
  // The buffer for sending weights to the inference engine (verl's
  // update_weights_bucket_megabytes).
  constexpr Bytes kSyncBucket{std::int64_t{2} << 30};
  const RlSettings& rl = scenario.rl;
  RlMemory memory{.capacity = scenario.trainer.topology.device.memory_capacity};
  const Bytes context = scenario.trainer.stack.context_memory;
  const Bytes engine(
      std::llround(rl.engine.memory_utilization * static_cast<double>(memory.capacity.value())));
  // `resting` is the trainer's memory between its phases. `loaded` is its memory while the weights
  // are on the GPU, without activations.
  const Bytes resting = rl.offload ? Bytes(0) : trainer.state + trainer.reference;
  const Bytes loaded = std::max(resting, trainer.weights) + context;
  ByPhase<Bytes>& phases = memory.phases;
  const bool is_colocated = rl.pool_gpus == 0;
  phases[kGeneration] = is_colocated ? engine + resting + context : engine;
  const Bytes while_syncing = is_colocated ? loaded + decoder.weights() : std::max(loaded, engine);
  phases[kWeightSync] = while_syncing + kSyncBucket;
  if (rl.old_log_probs) phases[kLogProbs] = loaded + trainer.forward;
  if (rl.reference) phases[kReferencePass] = loaded + trainer.forward;
  phases[kUpdatePass] = trainer.update;
  if (!rl.offload) phases[kUpdatePass] += trainer.reference;
  memory.peak_phase = static_cast<RlPhase>(std::ranges::max_element(phases) - phases.begin());
  const double longest =
      decoder.cache_use().of_sequence(static_cast<double>(rl.longest_sequence()));
  memory.cache_is_too_small = static_cast<double>(decoder.cache_tokens()) < longest;
  memory.cache_may_be_too_small = static_cast<double>(decoder.least_cache_tokens()) < longest;
  memory.on_host = trainer.on_host;
  if (rl.offload) memory.on_host += trainer.offloaded;
  // With LoRA, an inference engine that shares the trainer's GPUs keeps its weights in host memory
  // while the trainer runs.
  if (is_colocated && rl.engine.has_adapters) memory.on_host += decoder.weights();
  memory.host_capacity = trainer.host_capacity;
  const Bytes peak = phases[memory.peak_phase];
  if (peak + kRlMemoryRisk > memory.capacity || memory.cache_may_be_too_small)
    memory.fit = Fit::kTight;
  if (peak > memory.capacity || memory.cache_is_too_small || !memory.fits_on_host())
    memory.fit = Fit::kDoesNotFit;
  return memory;
}

}  // namespace stepcast
