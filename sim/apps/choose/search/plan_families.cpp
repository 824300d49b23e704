// Defines the values that each setting (axis) of a PlanSpace can take, and how a search moves from
// one combination of these values (a plan family) to another.
#include <algorithm>
#include <numeric>
#include <optional>

#include "sim/apps/choose/search/balanced_layout.h"
#include "sim/apps/choose/search/plan_space.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/parts.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/rules/divisors.h"
#include "sim/plan/stage_plan.h"
#include "sim/predict/stage_memory.h"

namespace stepcast {
namespace {

using AxisValues = std::vector<std::int64_t>;

/// The value of kTpOverlapAxis that leaves plan.tp_overlap unset, so that the training framework's
/// default applies.
constexpr std::int64_t kOverlapOfStack = -1;
/// The largest expert-parallel size of the initial plans from which the search starts.
constexpr std::int64_t kUsualEp = 64;
/// The tokens per rank in a microbatch of one of the initial FSDP plans from which the search
/// starts. At this size, compute hides FSDP's all-gathers.
constexpr std::int64_t kLargeMicrobatchTokens = 16384;
/// The tokens per rank in a microbatch of one of the initial MoE plans from which the search
/// starts. At about this size, an MoE layer's kernels become long enough to hide their CPU launch
/// time.
constexpr std::int64_t kMoeMicrobatchTokens = 8192;

template <typename Value>
void add_value(AxisValues& values, Value value) {
  if (std::ranges::count(values, static_cast<std::int64_t>(value)) == 0)
    values.push_back(static_cast<std::int64_t>(value));
}

/// Returns the divisors of `number` that are at most `most`. The scenario's current value `own` is
/// included even if it is larger, provided that it is a divisor.
AxisValues sizes_up_to(std::int64_t number, std::int64_t most, std::int64_t own) {
  AxisValues sizes = divisors(number);
  std::erase_if(sizes, [&](std::int64_t size) { return size > 1 && size > most && size != own; });
  constexpr std::size_t kMaxValues = 255;  // PlanFamily stores each value's index in one byte.
  sizes.resize(std::min(sizes.size(), kMaxValues));
  return sizes;
}

std::int64_t overlap_value(const Plan& plan) {
  return plan.tp_overlap ? static_cast<std::int64_t>(*plan.tp_overlap) : kOverlapOfStack;
}

/// Returns the typical sequence length in tokens. If microbatches vary in length, seq_len is only
/// the maximum, so the length distribution is used instead.
std::int64_t usual_seq_len(const Training& training) {
  if (!has_lengths(training) || !training.lengths->varies_tokens()) return training.seq_len;
  return static_cast<std::int64_t>(std::max(1.0, sequence_content(training).attended));
}

}  // namespace

PlanSpace::PlanSpace(const Scenario& scenario, const PlanPattern& pattern,
                     const OptionalSearchAxes& axes)
    : scenario_(scenario), pattern_(pattern), axes_(axes), layers_(layer_types(scenario.model)) {
  if (axes.refinements && is_layer_stack(scenario.model))
    head_in_layers_ = head_in_layers(scenario.model);
  choose_degrees();
  choose_techniques();
  choose_offload();
}

bool PlanSpace::pins(std::string_view field) const {
  return std::ranges::any_of(pattern_.fields,
                             [&](const FieldRow<Plan>* row) { return row->spec.key == field; });
}

void PlanSpace::choose_degrees() {
  const Plan &own = scenario_.plan, &pinned = pattern_.values;
  const Training& training = scenario_.training;
  const Experts& experts = scenario_.model.experts;
  const std::int64_t gpus = scenario_.num_gpus, node = scenario_.topology.node.installed_gpus();
  const auto limited = [&](std::int64_t most) {
    return axes_.every_switch ? std::max(gpus, training.global_batch_size) : most;
  };
  values_[kTpAxis] = sizes_up_to(std::gcd(gpus, scenario_.model.num_heads), limited(node), own.tp);
  values_[kCpAxis] = sizes_up_to(axes_.context_parallel ? gpus : 1,
                                 limited(usual_seq_len(training) / kLeastTokensPerCpRank), own.cp);
  values_[kEpAxis] = sizes_up_to(experts.are_used() ? std::gcd(gpus, experts.count) : 1, gpus, 1);
  values_[kMicrobatchAxis] =
      sizes_up_to(training.global_batch_size,
                  limited(kMaxTokensPerMicrobatch / usual_seq_len(training)), own.micro_batch_size);
  if (is_data_parallel_only(axes_.framework)) values_[kTpAxis] = values_[kEpAxis] = {1};
  if (pins("tp")) values_[kTpAxis] = {pinned.tp};
  if (pins("cp")) values_[kCpAxis] = {pinned.cp};
  if (pins("ep")) values_[kEpAxis] = {pinned.experts.ranks};
  if (pins("micro_batch_size")) values_[kMicrobatchAxis] = {pinned.micro_batch_size};
  // The candidate HSDP shard group sizes are in GPUs, including tensor-parallel ranks. The value -1
  // means the size that the scenario or the user's partial plan specifies.
  values_[kShardGroupAxis] = {0};
  for (std::int64_t size = node; axes_.shared_gradients && size < gpus; size *= 4) {
    values_[kShardGroupAxis].push_back(size);
    if (axes_.every_switch) break;
  }
  if (own.replicas.shard_group > 0 || pins("shard_group")) values_[kShardGroupAxis].push_back(-1);
}

/// Sets the candidate values of the axes that select a technique, such as the ZeRO stage and the
/// recomputation mode. The search tries the first value of each axis first.
void PlanSpace::choose_techniques() {
  using enum ContextExchange;
  using Dispatcher = ExpertPlan::Dispatcher;
  const Plan& own = scenario_.plan;
  for (const ContextExchange exchange : {kAllGather, kRing, kUlysses, own.cp_exchange})
    add_value(values_[kExchangeAxis], exchange);
  if (pins("cp_exchange")) add_value(values_[kExchangeAxis], pattern_.values.cp_exchange);
  values_[kEtpAxis] = {1, 0};
  if (pins("etp")) add_value(values_[kEtpAxis], pattern_.values.experts.tensor_ranks);
  values_[kShardingAxis] = axes_.shared_gradients ? AxisValues{1, 2, 3} : AxisValues{1};
  recomputes_ = {{Recompute::kNone}, {Recompute::kSelective}, {Recompute::kFull}};
  if (axes_.refinements) {
    for (const Dispatcher dispatcher :
         {Dispatcher::kAllToAll, Dispatcher::kByNode, Dispatcher::kAllGather})
      add_value(values_[kDispatcherAxis], dispatcher);
    add_value(values_[kTpOverlapAxis], kOverlapOfStack);
    add_value(values_[kTpOverlapAxis], TensorOverlap::kRing);
    // With FlashAttention, do not try selective recomputation. It frees only the attention scores,
    // which FlashAttention never stores.
    if (scenario_.traits.flash_attention) recomputes_.erase(recomputes_.begin() + 1);
    // Try several sets of modules to recompute, because frameworks restrict which modules can be
    // recomputed together with FP8 or EP overlap.
    using enum LayerModule;
    const EnumSet<LayerModule> cheap =
        with_cheap_recompute(scenario_, own).recompute_detail.modules;
    std::vector<EnumSet<LayerModule>> sets = {cheap, {kMlp}};
    if (cheap.contains(kMlaUpProjection))
      sets.insert(sets.end(), {{kMlaUpProjection}, {kMlaUpProjection, kMlp}});
    for (const EnumSet<LayerModule>& modules : sets)
      if (!modules.empty()) recomputes_.push_back({Recompute::kModules, {.modules = modules}});
    recomputes_.push_back({Recompute::kByOperator});
    recomputes_.push_back({Recompute::kEvery, {.layers = 2}});
    recomputes_.push_back({Recompute::kToFit});
  }
  add_value(values_[kDispatcherAxis], own.experts.dispatcher);
  add_value(values_[kTpOverlapAxis], overlap_value(own));
  if (pins("tp_overlap")) values_[kTpOverlapAxis] = {overlap_value(pattern_.values)};
  if (pins("dispatcher"))
    values_[kDispatcherAxis] = {static_cast<std::int64_t>(pattern_.values.experts.dispatcher)};
  const bool is_listed = std::ranges::any_of(recomputes_, [&](const RecomputeChoice& choice) {
    return choice.recompute == own.recompute && choice.detail == own.recompute_detail;
  });
  if (!is_listed && own.recompute != Recompute::kToFit)
    recomputes_.push_back({own.recompute, own.recompute_detail});
  if (pins("recompute"))
    recomputes_ = {{pattern_.values.recompute, pattern_.values.recompute_detail}};
  values_[kRecomputeAxis].resize(recomputes_.size());
  std::iota(values_[kRecomputeAxis].begin(), values_[kRecomputeAxis].end(), 0);
}

/// Sets the candidate values of the optimizer-offload and activation-offload axes. The value 1
/// enables offloading, and 0 keeps the scenario's setting.
void PlanSpace::choose_offload() {
  const ReplicaPlan& own = scenario_.plan.replicas;
  const auto values = [&](MemoryOption option, bool is_on) {
    const bool varies = axes_.varies_offload && !is_on &&
                        scenario_.software.memory_options.contains(option) &&
                        scenario_.topology.node.host_memory > Bytes(0);
    return varies ? AxisValues{0, 1} : AxisValues{0};
  };
  values_[kOffloadAxis] =
      axes_.offload ? AxisValues{1}
                    : values(MemoryOption::kOptimizerOffload, own.offload != Offload::kNone);
  // The Hugging Face Trainer can offload activations only through TRL, so the search tries this
  // only as a last resort. For the Trainer, `axes_.context_parallel` marks that last attempt, which
  // also enables context parallelism.
  const bool waits = axes_.framework == Framework::kAccelerate && !axes_.context_parallel;
  values_[kActivationOffloadAxis] =
      waits ? AxisValues{0} : values(MemoryOption::kActivationOffload, own.offload_activations);
}

PlanFamily PlanSpace::normalized(PlanFamily family) const {
  const auto value = [&](LayerAxis axis) { return values_[axis][family[axis]]; };
  if (value(kCpAxis) == 1) family[kExchangeAxis] = 0;
  if (value(kTpAxis) == 1) family[kTpOverlapAxis] = 0;
  if (value(kTpAxis) == 1 || !scenario_.model.experts.are_used()) family[kEtpAxis] = 0;
  const bool has_own_group = values_[kShardGroupAxis].back() < 0;
  if (value(kShardingAxis) == 1 && !axes_.every_switch && !has_own_group)
    family[kShardGroupAxis] = 0;
  if (value(kEpAxis) == 1) family[kDispatcherAxis] = 0;
  return family;
}

std::optional<Plan> PlanSpace::layer_plan(const PlanFamily& family) const {
  const auto value = [&](LayerAxis axis) { return values_[axis][family[axis]]; };
  Plan plan = scenario_.plan;
  plan.says_recompute = true;
  plan.stages = for_any_stages(plan.stages);
  plan.tp = value(kTpAxis);
  plan.tp_overlap.reset();
  if (plan.tp > 1 && value(kTpOverlapAxis) != kOverlapOfStack)
    plan.tp_overlap = static_cast<TensorOverlap>(value(kTpOverlapAxis));
  plan.cp = value(kCpAxis);
  plan.cp_exchange = static_cast<ContextExchange>(value(kExchangeAxis));
  if (pins("cp_heads")) plan.cp_heads = pattern_.values.cp_heads;
  for (const FieldRow<Plan>& row : plan_fields())
    if (!row.is_idle) reset_idle(row, plan);
  plan.micro_batch_size = value(kMicrobatchAxis);
  const RecomputeChoice& choice = recomputes_[family[kRecomputeAxis]];
  plan.recompute = choice.recompute;
  plan.recompute_detail = choice.detail;
  plan.zero_stage = value(kShardingAxis);
  const std::int64_t group = value(kShardGroupAxis);
  if (group >= 0) plan.replicas.shard_group = group / plan.tp;
  if (group < 0 && pins("shard_group"))
    plan.replicas.shard_group = pattern_.values.replicas.shard_group;
  // Skip an HSDP shard group of fewer than two ranks. Also skip the user's own group size (`group`
  // < 0) if the search already tries that size as one of its standard values.
  const bool repeats = group < 0 && std::ranges::count(values_[kShardGroupAxis],
                                                       plan.replicas.shard_group * plan.tp);
  if (repeats || (group > 0 && plan.replicas.shard_group < 2)) return std::nullopt;
  plan.replicas.offload_activations |= value(kActivationOffloadAxis) == 1;
  if (value(kOffloadAxis) == 1) plan.replicas.offload = least_offload(scenario_, plan);
  ExpertPlan& experts = plan.experts;
  if (!scenario_.model.experts.are_used()) {
    experts = {};
    return plan;
  }
  experts.ranks = value(kEpAxis);
  experts.tensor_ranks = plan.tp == 1 ? 0 : value(kEtpAxis);
  experts.dispatcher = experts.ranks == 1
                           ? ExpertPlan().dispatcher
                           : static_cast<ExpertPlan::Dispatcher>(value(kDispatcherAxis));
  experts.node_gpus = 0;
  experts.fp8_dispatch &= experts.dispatcher == ExpertPlan::Dispatcher::kByNode;
  experts.shared_overlap &= experts.ranks > 1 && !axes_.refinements;
  experts.overlap &= experts.ranks > 1;
  return plan;
}

bool PlanSpace::next(PlanFamily& family) const {
  do {
    std::size_t axis = kNumLayerAxes;
    while (axis > 0 && ++family[axis - 1] == values_[axis - 1].size()) family[--axis] = 0;
    if (axis == 0) return false;
  } while (normalized(family) != family);
  return true;
}

PlanFamily PlanSpace::moved(PlanFamily family, std::size_t axis, std::size_t value) const {
  family[axis] = static_cast<std::uint8_t>(value);
  return normalized(family);
}

std::vector<std::size_t> PlanSpace::values_near(std::size_t axis, std::size_t value) const {
  const AxisValues& values = values_[axis];
  std::vector<std::size_t> near;
  for (std::size_t other = 0; other < values.size(); ++other) {
    const auto [low, high] = std::minmax(value, other);
    if (low != high &&
        (axis > kMicrobatchAxis || high == low + 1 || values[high] <= 2 * values[low]))
      near.push_back(other);
  }
  return near;
}

bool PlanSpace::has_plans(const PlanFamily& family) const {
  bool found = false;
  // The second callback spares the plans after the first one the check of their rules.
  for_each_plan(
      family, [&](const Plan&) { found = true; }, [&](const Plan&) { return found; });
  return found;
}

std::size_t PlanSpace::at_most(LayerAxis axis, std::int64_t most) const {
  const auto below = std::ranges::upper_bound(values_[axis], most) - values_[axis].begin();
  return static_cast<std::size_t>(std::max<std::ptrdiff_t>(below - 1, 0));
}

PlanFamily PlanSpace::family_like(const Plan& plan) const {
  PlanFamily family{};
  const auto set = [&](LayerAxis axis, auto value) {
    const auto found = std::ranges::find(values_[axis], static_cast<std::int64_t>(value));
    if (axis <= kMicrobatchAxis)
      family[axis] = static_cast<std::uint8_t>(at_most(axis, static_cast<std::int64_t>(value)));
    else if (found != values_[axis].end())
      family[axis] = static_cast<std::uint8_t>(found - values_[axis].begin());
  };
  set(kTpAxis, plan.tp);
  set(kCpAxis, plan.cp);
  set(kEpAxis, plan.experts.ranks);
  set(kMicrobatchAxis,
      std::min(plan.micro_batch_size, scenario_.training.global_batch_size * plan.tp * plan.cp *
                                          plan.pp / scenario_.num_gpus));
  set(kExchangeAxis, plan.cp_exchange);
  set(kEtpAxis, plan.experts.tensor_ranks);
  set(kDispatcherAxis, plan.experts.dispatcher);
  set(kShardingAxis, plan.zero_stage);
  if (const std::int64_t group = plan.replicas.shard_group * plan.tp; group < scenario_.num_gpus)
    set(kShardGroupAxis, group);
  set(kTpOverlapAxis, overlap_value(plan));
  const auto recompute = std::ranges::find_if(recomputes_, [&](const RecomputeChoice& choice) {
    return (choice.recompute == Recompute::kToFit && plan.recompute == Recompute::kBlock) ||
           (choice.recompute == plan.recompute && choice.detail == plan.recompute_detail);
  });
  set(kRecomputeAxis, recompute - recomputes_.begin());
  return normalized(family);
}

std::vector<PlanFamily> PlanSpace::starting_points(bool has_every_cp) const {
  // Returns `family` if it contains a valid parallelism plan. It may contain none, because the
  // training framework may not support a default setting. In that case, looks for a valid family
  // with another context-parallel communication method, expert tensor-parallel size or
  // expert-parallel size.
  const auto runnable = [&](const PlanFamily& family) -> std::optional<PlanFamily> {
    if (has_plans(family)) return family;
    for (const LayerAxis axis : {kExchangeAxis, kEtpAxis, kEpAxis})
      for (const std::size_t value : values_near(axis, family[axis]))
        if (const PlanFamily other = moved(family, axis, value);
            other != family && has_plans(other))
          return other;
    return std::nullopt;
  };
  std::vector<PlanFamily> families;
  const auto add = [&](const PlanFamily& family) {
    if (const auto found = runnable(family)) families.push_back(*found);
  };
  const auto full = std::ranges::find(recomputes_, Recompute::kFull, &RecomputeChoice::recompute);
  const auto cheap =
      std::ranges::find(recomputes_, Recompute::kModules, &RecomputeChoice::recompute);
  const std::int64_t node = scenario_.topology.node.installed_gpus();
  // Returns a variant of `family` with full recomputation, microbatches of up to `tokens` tokens
  // per GPU, and expert parallelism within one node. This combination is a second local optimum for
  // FSDP and MoE plans, so the search also starts from it.
  const auto recomputed = [&](PlanFamily family, std::int64_t tokens) {
    const Training& training = scenario_.training;
    const std::int64_t split =
        values_[kTpAxis][family[kTpAxis]] * values_[kCpAxis][family[kCpAxis]];
    const std::int64_t sequences = std::min(training.global_batch_size * split / scenario_.num_gpus,
                                            tokens * split / usual_seq_len(training));
    family = moved(family, kMicrobatchAxis, at_most(kMicrobatchAxis, sequences));
    if (full != recomputes_.end())
      family = moved(family, kRecomputeAxis, static_cast<std::size_t>(full - recomputes_.begin()));
    return moved(family, kEpAxis, at_most(kEpAxis, node));
  };
  for (std::size_t tp = 0; tp < values_[kTpAxis].size(); ++tp)
    for (std::size_t cp = 0; cp < (has_every_cp ? values_[kCpAxis].size() : 1); ++cp) {
      PlanFamily family = moved(moved({}, kTpAxis, tp), kCpAxis, cp);
      add(moved(family, kEpAxis, at_most(kEpAxis, kUsualEp)));
      const bool varies_ep = values_[kEpAxis].size() > 1, is_unsplit = tp + cp == 0;
      // MoE models also start from DeepEP with recomputation of the modules without large GEMMs:
      // over two nodes to save memory, and within one node at a large microbatch.
      const auto add_deep_ep = [&](const PlanFamily& from) {
        if (axes_.refinements && cheap != recomputes_.end() && varies_ep && !pins("dispatcher"))
          add(moved(moved(from, kDispatcherAxis, 1), kRecomputeAxis,
                    static_cast<std::size_t>(cheap - recomputes_.begin())));
      };
      add_deep_ep(moved(family, kEpAxis, at_most(kEpAxis, 2 * node)));
      if (is_unsplit) add_deep_ep(recomputed(family, kLargeMicrobatchTokens));
      if (axes_.refinements && varies_ep) add(recomputed(family, kMoeMicrobatchTokens));
      if (!axes_.shared_gradients) continue;
      family = moved(family, kShardingAxis, values_[kShardingAxis].size() - 1);
      add(moved(family, kEpAxis, at_most(kEpAxis, kUsualEp)));
      add(recomputed(family, kLargeMicrobatchTokens));
      // GPUs with much memory can hide the all-gathers of all experts behind one large microbatch.
      if (is_unsplit && varies_ep)
        add(moved(recomputed(family, kMaxTokensPerMicrobatch), kEpAxis, 0));
    }
  return families;
}

}  // namespace stepcast
