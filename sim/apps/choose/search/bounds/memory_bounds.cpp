#include "sim/apps/choose/search/bounds/memory_bounds.h"

#include <algorithm>
#include <cmath>
#include <flat_set>
#include <limits>
#include <numeric>

#include "sim/model/optimizers.h"
#include "sim/model/parts.h"
#include "sim/plan/expert_grid.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/predict/stage_memory.h"

namespace stepcast {

ResidentFloor::ResidentFloor(const Scenario& scenario) : kinds_(1) {
  const Model& model = scenario.model;
  const Training& training = scenario.training;
  // Frozen, sparse or quantized weights may need fewer bytes per parameter than assumed below, so
  // leave the lower bound on memory at 0.
  if (training.smaller_weights || training.adapters) return;
  for (const LayerKind& kind : layer_kinds(model)) {
    const auto total = [&](std::int64_t layers) {
      return static_cast<double>(count_parameters(with_layers(model, kind, layers)).total);
    };
    const Model layer = as_layer(model, kind);
    const Experts& experts = layer.experts;
    const std::int64_t width = experts.row_width(layer.hidden_size);
    const std::int64_t ups = experts.ffn_hidden_size * (layer.gated_mlp ? 2 : 1);
    const std::int64_t biases = layer.linear_bias ? ups + width : 0;
    const std::int64_t per_expert = (ups + experts.ffn_hidden_size) * width + biases;
    const double routed =
        experts.are_used() && kind.mlp ? static_cast<double>(experts.count * per_expert) : 0;
    kinds_.push_back({.dense = total(2) - total(1) - routed, .experts = routed});
  }
  const Traits traits = traits_for(training, scenario.traits);
  NumberFormats formats = training.formats;
  formats.master_remainders |= implies_master_remainders(Plan(), training, traits);
  const bool is_mixed = size_of(training.precision) < 4;
  constexpr double kFp32Bytes = 4, kHalfBytes = 2, kFp4Bytes = 0.5;
  // If weights are all-gathered in low precision, assume FP4. It is the smallest such format, so
  // the result remains a lower bound.
  const double mixed_weight = formats.low_precision_gather ? kFp4Bytes : kHalfBytes;
  weight_ = is_mixed ? mixed_weight : kFp32Bytes;
  if (!traits.set_grads_to_none) gradient_ = traits.fp32_gradients ? kFp32Bytes : kHalfBytes;
  optimizer_ =
      static_cast<double>(find_optimizer(training.optimizer)
                              .state_bytes_per_parameter(is_mixed ? formats.master_bytes() : 0,
                                                         formats.has_half_moments()));
  // Weights stored in fp32 also serve as the master weights. Subtract weight_ from the optimizer
  // state to avoid counting the weights twice.
  if (is_mixed && formats.master_weights && (traits.fp32_weights || traits.fsdp2))
    optimizer_ = std::max(optimizer_ - weight_, 0.0);
  if (formats.paged_optimizer) optimizer_ = 0;
}

double ResidentFloor::bytes(const Plan& plan, std::span<const double> layers) const {
  const ExpertGrid grid(plan);
  const Offload offload = plan.replicas.offload;
  const auto per_parameter = [&](std::int64_t sharers) {
    const auto part = [&](double size, std::int64_t from_stage, Offload from_offload) {
      if (offload >= from_offload) return 0.0;
      return plan.zero_stage >= from_stage ? size / static_cast<double>(sharers) : size;
    };
    return part(optimizer_, 1, Offload::kOptimizer) + part(gradient_, 2, Offload::kGradients) +
           part(weight_, 3, Offload::kWeights);
  };
  const double dense = per_parameter(plan.sharers()) / static_cast<double>(plan.tp);
  const double experts =
      per_parameter(grid.sharers) / static_cast<double>(grid.ranks * grid.tensor_ranks);
  double sum = 0;
  for (std::size_t kind = 0; kind < std::min(kinds_.size(), layers.size()); ++kind)
    sum += layers[kind] * (kinds_[kind].dense * dense + kinds_[kind].experts * experts);
  return sum;
}

double ResidentFloor::parameters(std::span<const double> layers) const {
  double sum = 0;
  for (std::size_t kind = 0; kind < std::min(kinds_.size(), layers.size()); ++kind)
    sum += layers[kind] * (kinds_[kind].dense + kinds_[kind].experts);
  return sum;
}

MemoryBounds::MemoryBounds(const Scenario& scenario, UpdateTable& updates)
    : scenario_(scenario), updates_(updates), floor_(scenario) {}

double MemoryBounds::of_weights(const Plan& plan, const ModelCut& cut) const {
  return share_of(plan, floor_of_stage(plan, cut, static_cast<std::uint32_t>(plan.pp / 2)), 0);
}

double MemoryBounds::of_composed_model(const Plan& plan, const WholeModel& whole) const {
  const bool keeps_less = differs_by_layer(plan.recompute) || plan.replicas.offload_activations;
  const auto stages = static_cast<double>(plan.pp);
  std::int64_t optimizer = whole.optimizer / (plan.zero_stage == 1 ? plan.sharers() * plan.tp : 1);
  if (plan.replicas.offload != Offload::kNone || scenario_.training.formats.paged_optimizer)
    optimizer = 0;
  // The weight and optimizer sizes in `whole` assume a data-parallel size of whole.dp. With ZeRO-2
  // or ZeRO-3, rescale them to plan.dp. Assume perfectly even sharding, so that the result remains
  // a lower bound.
  const double shards =
      plan.zero_stage > 1 ? static_cast<double>(plan.dp) / static_cast<double>(whole.dp) : 1;
  return share_of(plan, static_cast<double>(whole.weights + optimizer) / stages / shards,
                  keeps_less ? 0 : static_cast<double>(whole.kept) / stages);
}

/// Replays the schedule of `stage` to find the peak number of microbatches in flight. A long
/// schedule is shortened, which still gives a lower bound because more microbatches never lower the
/// peak. GPipe is replayed in full, because all its microbatches are in flight at once.
const MemoryBounds::InFlight& MemoryBounds::in_flight(const Plan& plan, std::uint32_t stage,
                                                      std::int64_t count) {
  const Schedule& schedule = find_schedule(plan);
  // Replay this many microbatches times the number of pipeline stages. That covers a schedule's
  // warm-up phase, plus an arbitrary margin.
  constexpr std::int64_t kReplayedPerStage = 4;
  const std::int64_t replayed = plan.pp * kReplayedPerStage;
  if (!schedule.forward_passes_first && count > replayed) {
    const bool has_partial_round = count % plan.pp != 0 && schedule.copies <= 1;
    count = has_partial_round ? replayed + 1 : replayed;
  }
  const auto [at, is_new] =
      in_flight_.try_emplace({plan.schedule, plan.pp, plan.virtual_stages, stage, count});
  InFlight& most = at->second;
  if (!is_new) return most;
  const auto chunks = static_cast<std::uint32_t>(plan.virtual_stages) * schedule.copies;
  std::vector<double> kept(chunks);
  double all = 0, height = 0;
  most.of_chunk = kept;
  // With EP overlap, a backward pass frees memory while the paired forward pass allocates. Counting
  // both microbatches in full would exceed the peak, so replay the schedule without the overlap.
  Plan unpaired = plan;
  unpaired.experts.overlap = false;
  for (const Action& action : schedule.actions(position_of(
           unpaired, scenario_.traits, schedule, stage, static_cast<std::uint32_t>(count)))) {
    if (action.pass == Pass::kForward) {
      ++kept[action.chunk];
      ++all;
    }
    if (action.pass != Pass::kBackward) continue;
    if (all > height) {
      height = all;
      most = {.of_chunk = kept, .next = action.chunk};
    }
    --kept[action.chunk];
    --all;
  }
  return most;
}

double MemoryBounds::floor_of_stage(const Plan& plan, const ModelCut& cut,
                                    std::uint32_t stage) const {
  double bytes = 0;
  for (const ModelCut::Part& part : cut.parts)
    if (part.stage == stage) bytes += floor_.bytes(plan, part.layers);
  return bytes;
}

MemoryBound MemoryBounds::of(const Plan& plan, const ModelPasses& passes, const ModelCut& cut,
                             bool has_update) {
  const std::int64_t count = microbatches(plan, scenario_.training);
  double fullest = 0, likely = 0;
  const std::size_t head = passes.kinds.size() - 1;
  const auto final_stage = static_cast<std::uint32_t>(plan.pp - 1);
  // Besides the first and last stages, check the first with the longest virtual stage, and the
  // first with the most parameters. With uneven stages or layers, the memory peak is often there.
  const std::uint32_t longer =
      std::ranges::max_element(cut.parts, {}, [](const ModelCut::Part& part) {
        return std::accumulate(part.layers.begin(), part.layers.end(), 0.0);
      })->stage;
  std::vector<double> parameters(final_stage + 1);
  for (const ModelCut::Part& part : cut.parts)
    parameters[part.stage] += floor_.parameters(part.layers);
  const auto larger =
      static_cast<std::uint32_t>(std::ranges::max_element(parameters) - parameters.begin());
  for (const std::uint32_t stage : std::flat_set<std::uint32_t>{0, longer, larger, final_stage}) {
    // Treat the final stage as `last` only if it holds the LM head, because the memory that
    // UpdateTable lists for a last stage includes the head. A V-shaped schedule puts the head on
    // the first stage instead.
    const bool last = stage > 0 && stage == final_stage && cut.parts.back().stage == stage;
    const InFlight& most = in_flight(plan, stage, count);
    double layers = 0, moving = 0, in_layers = 0;
    for (const ModelCut::Part& part : cut.parts) {
      if (part.stage != stage) continue;
      double kept = 0;
      for (std::size_t kind = 1; kind < head; ++kind) {
        kept += part.layers[kind] * static_cast<double>(passes.kinds[kind].kept);
        layers += part.layers[kind];
      }
      in_layers += most.of_chunk[part.chunk] * kept;
      // Count the embedding's output only if this virtual stage also has the head. Otherwise the
      // sum above is already one tensor too large: it includes the last layer's output, which is
      // sent to the next stage.
      if (part.embedding && part.head) kept += static_cast<double>(passes.kinds.front().kept);
      if (part.head) kept += static_cast<double>(passes.kinds[head].kept);
      moving += most.of_chunk[part.chunk] * kept;
      if (part.chunk == most.next)
        moving += static_cast<double>(passes.kinds[part.head ? head : part.last_layer].extra);
    }
    double resident = floor_of_stage(plan, cut, stage);
    if (has_update && (stage == 0 || last))
      resident = std::max(
          resident,
          static_cast<double>(
              std::ranges::min_element(updates_.of(plan, last, static_cast<std::int64_t>(layers)),
                                       {}, &StageUpdate::resident)
                  ->resident));
    if (plan.replicas.offload_activations) moving = in_layers = 0;
    fullest = std::max(fullest, share_of(plan, resident, moving));
    if (plan.pp == 1) moving = std::max(moving, in_layers + static_cast<double>(passes.working));
    likely = std::max(likely,
                      likely_share_of(plan, resident + static_cast<double>(passes.beside), moving));
  }
  return {fullest, std::max(likely - fullest, 0.0)};
}

double MemoryBounds::likely_share_of(const Plan& plan, double fixed, double moving) const {
  double least = std::numeric_limits<double>::infinity();
  for (std::uint32_t device = 0; device <= scenario_.further_devices.size(); ++device)
    least = std::min(least, estimate_reserved(scenario_, plan, device, Bytes(std::llround(fixed)),
                                              Bytes(std::llround(moving))) /
                                memory_of_rank(scenario_, device));
  return least * memory_factor(scenario_, plan);
}

/// Returns a lower bound on the fraction of GPU memory that `resident` and transient (`moving`)
/// bytes need. It is the minimum over the scenario's GPU types. Measured runs can rescale a memory
/// prediction, so their factor is applied too.
double MemoryBounds::share_of(const Plan& plan, double resident, double moving) const {
  double least = std::numeric_limits<double>::infinity();
  for (std::uint32_t device = 0; device <= scenario_.further_devices.size(); ++device) {
    const StackProfile& stack = stack_on(scenario_, device);
    const double transient =
        moving * (scenario_.traits.expandable_segments ? 1 : stack.fragmentation);
    const double reserved =
        resident + transient + static_cast<double>(stack.context_memory.value());
    least =
        std::min(least, reserved / static_cast<double>(memory_of_rank(scenario_, device).value()));
  }
  return least * memory_factor(scenario_, plan);
}

}  // namespace stepcast
