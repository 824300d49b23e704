#include "sim/apps/choose/search/bounds/time_bounds.h"

#include <algorithm>
#include <cmath>
#include <initializer_list>
#include <limits>

#include "sim/apps/choose/search/bounds/stage_speeds.h"
#include "sim/lowering/pipeline/host_in_step.h"
#include "sim/lowering/pipeline/stage_layout.h"
#include "sim/plan/rules/schedule_rules.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/stage_plan.h"

namespace stepcast {
namespace {

/// The plan search measures its own running time in generated program ops (see work()). Replaying
/// this many pipeline passes takes as long as generating one op.
constexpr std::int64_t kPassesPerOp = 8;

/// The fractions of overlapped data-parallel and token-dispatch communication that are assumed not
/// to be hidden by compute, for the estimate TimeBound::likely_delay. These tuning constants only
/// affect the order in which plans are examined, not any bound or prediction.
constexpr double kExposedData = 0.15, kExposedDispatch = 0.5;

/// Estimates the time of resources that wait for each other, and alone would need `times`. It is
/// the longest if that dominates, and 9 % more if two are equal: their 8-norm.
double contended(std::initializer_list<double> times) {
  double sum = 0;
  for (double power : times) {
    for (int i = 0; i < 3; ++i) power *= power;
    sum += power;
  }
  return std::sqrt(std::sqrt(std::sqrt(sum)));
}

double least_per_microbatch(const std::vector<CostModel>& models) {
  double least = std::numeric_limits<double>::infinity();
  for (const CostModel& model : models) least = std::min(least, model.per_microbatch().value());
  return least;
}

/// Calls `add(kind, count)` for each kind of module in `part`. The last of the `kinds` is the head.
template <typename Add>
void for_each_module(const ModelCut::Part& part, std::size_t kinds, const Add& add) {
  if (part.embedding) add(0, 1);
  for (std::size_t kind = 1; kind + 1 < kinds; ++kind)
    if (part.layers[kind] > 0) add(kind, part.layers[kind]);
  if (part.head) add(kinds - 1, 1);
}

}  // namespace

TimeBounds::TimeBounds(const Scenario& scenario, const std::vector<CostModel>& models,
                       PassTable& passes, UpdateTable& updates)
    : scenario_(scenario),
      passes_(passes),
      updates_(updates),
      boundaries_(scenario),
      network_(scenario, models),
      per_microbatch_(least_per_microbatch(models)) {}

void TimeBounds::enter_grid(const Plan& plan) {
  if (!network_.set_grid(plan)) return;
  times_.clear();
  update_times_.clear();
}

TimeBound TimeBounds::of_composed_model(const Plan& plan, const ModelCut& cut,
                                        const WholeModel& whole) const {
  const Schedule& schedule = find_schedule(plan);
  const auto stages = static_cast<std::uint32_t>(plan.pp);
  const double count =
      static_cast<double>(microbatches(plan, scenario_.training)) / schedule.copies;
  const bool waits = schedule.copies == 1 && !(plan.stages && plan.stages->post_validation);
  // busy[s] is the kernel time of stage s, and idle[s] is its wait for the pipeline to fill and
  // drain. idle[s] is -1 until the loop reaches the stage.
  std::vector<double> busy(stages), idle(stages, -1);
  /// One microbatch's forward plus backward time through the modules visited so far. The backward
  /// time is omitted if the schedule splits backward passes.
  double way = 0;
  std::uint32_t number = 0;
  for (const Chunk& chunk : cut.chunks) {
    const std::uint32_t stage = schedule.place(number++, stages).stage;
    if (idle[stage] < 0) idle[stage] = waits ? way : 0;
    // In whole.kernels, the embedding has index 0, layer i has i + 1, and the head comes last.
    const std::int64_t begin = chunk.embedding ? 0 : chunk.first_layer + 1;
    const std::int64_t end_of_layers = chunk.first_layer + chunk.num_layers + 1;
    const std::int64_t end = chunk.head ? end_of_layers + 1 : end_of_layers;
    for (std::int64_t piece = begin; piece < end; ++piece) {
      const auto [forward, backward, weights] = whole.kernels[static_cast<std::size_t>(piece)];
      busy[stage] += count * (forward + backward + weights);
      way += forward + (schedule.splits_backward ? 0 : backward);
    }
  }
  TimeBound bound;
  for (std::uint32_t stage = 0; stage < stages; ++stage) {
    bound.step_time = std::max(bound.step_time, Seconds(idle[stage] + busy[stage]));
    bound.compute += Seconds(busy[stage] / stages);
  }
  return bound;
}

/// Times each module's passes under the current rank layout. Data-parallel collectives may overlap
/// with other modules' kernels, so they count as 0 in the pass times. They are summed in
/// Times::data instead, for inequality (3) in time_bounds.h.
const TimeBounds::OfPasses& TimeBounds::times_of(const ModelPasses& passes) {
  const auto [at, is_new] = times_.try_emplace(&passes);
  OfPasses& result = at->second;
  if (!is_new) return result;
  const std::vector<double> transfers = network_.seconds(passes.transfers);
  const int streams = scenario_.model.experts.are_used() ? kMaxStreams / 2 : 0;
  std::vector<double> awaited = transfers;
  for (std::size_t i = 0; i < awaited.size(); ++i)
    if (network_.joins_replicas(passes.transfers[i].channel)) awaited[i] = 0;
  std::vector<double> reductions = transfers;
  for (std::size_t i = 0; i < reductions.size(); ++i)
    if (passes.transfers[i].what.kind == CollectiveKind::kAllGather) reductions[i] = 0;
  for (const PartPasses& kind : passes.kinds) {
    Times& times = result.kinds.emplace_back();
    for (const ChannelTransfer& gather : kind.gathers) times.data += network_.seconds(gather);
    for (const ChannelTransfer& sum : kind.all_reduces) times.once += network_.seconds(sum);
    for (std::size_t pass = 0; pass < kNumPasses; ++pass) {
      times.followed[pass] = kind.passes[pass].followed.compute_time(awaited);
      times.last[pass] = kind.passes[pass].last.compute_time(awaited);
      // A module's kernel time depends on whether it runs last in its pass. Take the smaller of the
      // two times to keep a lower bound.
      times.busy += std::min(kind.passes[pass].followed.busy(Stream::kCompute, awaited),
                             kind.passes[pass].last.busy(Stream::kCompute, awaited));
      times.data += kind.passes[pass].followed.busy(Stream::kData, reductions);
    }
    // Find the token-dispatch time on the streams numbered after kRecvNext, which belong to expert-
    // and context-parallel groups.
    for (int stream = static_cast<int>(Stream::kRecvNext) + 1; stream < streams; ++stream) {
      double busy = 0;
      for (const PassStretches& pass : kind.passes)
        busy += std::min(pass.followed.busy(static_cast<Stream>(stream), transfers),
                         pass.last.busy(static_cast<Stream>(stream), transfers));
      times.dispatch = std::max(times.dispatch, busy);
      times.all_dispatch += busy;
    }
  }
  return result;
}

TimeBounds::UpdateTime TimeBounds::time_of_update(const Plan& plan, bool last_stage,
                                                  double layers) {
  constexpr double kNever = std::numeric_limits<double>::infinity();
  const auto [at, is_new] = update_times_.try_emplace(
      {plan.zero_stage, plan.overlap_grad_reduce, plan.replicas.overlap_param_gather, last_stage,
       microbatches(plan, scenario_.training) > 1, plan.replicas.offload, layers},
      UpdateTime{});
  if (!is_new) return at->second;
  UpdateTime least{.kernels = kNever, .issue = kNever};
  for (const StageUpdate& stage :
       updates_.of(plan, last_stage, static_cast<std::int64_t>(layers))) {
    least.kernels =
        std::min(least.kernels, stage.update.time_of_all(network_.seconds(stage.transfers)));
    least.issue = std::min(least.issue, stage.issue);
  }
  return at->second = least;
}

/// Times the buckets of the first stage, which has `layers` layers. Their bytes are those of the
/// optimizer step without overlap. A bucket holds whole layers.
TimeBounds::BucketTimes TimeBounds::times_of_buckets(const Plan& plan, const ModelCut& cut,
                                                     double layers) {
  Plan serial = plan;
  serial.overlap_grad_reduce = serial.replicas.overlap_param_gather = false;
  const std::vector<StageUpdate>& kinds =
      updates_.of(serial, false, static_cast<std::int64_t>(layers));
  BucketTimes times;
  for (std::size_t kind = 0; kind < kinds.size(); ++kind) {
    double share = 0;
    for (const ModelCut::Part& part : cut.parts)
      if (part.stage == 0) share += part.layers[kind + 1] / layers;
    for (ChannelTransfer transfer : kinds[kind].transfers) {
      if (share == 0 || !network_.joins_replicas(transfer.channel)) continue;
      const bool gathers = transfer.what.kind == CollectiveKind::kAllGather;
      // An all-gather has the buckets of the fp32 gradients, with half of their bytes.
      const double filled = std::ceil(transfer.what.size / plan.bucket_size * (gathers ? 2 : 1));
      const bool is_whole = plan.replicas.grad_buckets != GradBuckets::kEveryChunk && plan.pp > 1;
      const auto buckets = static_cast<std::int64_t>(
          std::clamp(filled, 1.0, is_whole ? static_cast<double>(plan.virtual_stages) : layers));
      transfer.what.size = transfer.what.size / buckets;
      (gathers ? times.gather : times.reduce) +=
          share * static_cast<double>(buckets) * network_.seconds(transfer);
    }
  }
  return times;
}

/// Sums the pass times of a virtual stage's modules. A module's time depends on its position in the
/// pass: Times::last applies to the module that runs last, and Times::followed to all others.
TimeBounds::PartTimes TimeBounds::times_of(const ModelCut::Part& part, const OfPasses& of) {
  const std::vector<Times>& kinds = of.kinds;
  const std::size_t head = kinds.size() - 1;
  PartTimes sum{};
  for_each_module(part, kinds.size(), [&](std::size_t kind, double layers) {
    for (std::size_t pass = 0; pass < kNumPasses; ++pass)
      sum[pass] += layers * kinds[kind].followed[pass];
  });
  // Find the modules that end the forward and the backward pass. In a virtual stage that holds only
  // the embedding or the head, first_layer and last_layer are 0, which selects the embedding.
  const Times& ends_forward = kinds[part.head ? head : part.last_layer];
  const Times& ends_backward = kinds[part.embedding ? 0 : part.first_layer];
  for (std::size_t pass = 0; pass < kNumPasses; ++pass) {
    const Times& end = pass == 0 ? ends_forward : ends_backward;
    sum[pass] += end.last[pass] - end.followed[pass];
  }
  return sum;
}

TimeBound TimeBounds::of(const Plan& plan, const ModelCut& cut, bool has_update) {
  enter_grid(plan);
  const ModelPasses& passes = passes_.of(plan);
  auto count = static_cast<double>(microbatches(plan, scenario_.training));
  const OfPasses& times = times_of(passes);
  const auto stages = static_cast<std::size_t>(plan.pp);
  // One pipeline stage's layer count, and its seconds per microbatch for the three passes,
  // data-parallel communication, token dispatch and CPU work (f, b, w, d, e and h in
  // time_bounds.h). The CPU time `issue` excludes the fixed overhead per_microbatch_.
  struct Stage {
    double forward = 0, backward = 0, weights = 0, data = 0, dispatch = 0, issue = 0, layers = 0;
  };
  double busy = 0, dispatch = 0, once = 0;
  std::vector<Stage> work(stages);
  // Prefix sums of the forward and backward times (F and B in time_bounds.h). Element n covers the
  // virtual stages from the embedding up to, but excluding, virtual stage n.
  std::vector<double> forward_before(cut.parts.size() + 1), backward_behind(cut.parts.size() + 1);
  for (std::size_t number = 0; number < cut.parts.size(); ++number) {
    const ModelCut::Part& part = cut.parts[number];
    if (part.embedding) forward_before[number] = backward_behind[number] = 0;
    Stage& stage = work[part.stage];
    for_each_module(part, times.kinds.size(), [&](std::size_t kind, double layers) {
      stage.data += layers * times.kinds[kind].data;
      stage.dispatch += layers * times.kinds[kind].dispatch;
      dispatch += layers * times.kinds[kind].all_dispatch;
      busy += layers * times.kinds[kind].busy;
      if (part.stage == 0) once += layers * times.kinds[kind].once;
      for (std::size_t pass = 0; pass < kNumPasses; ++pass)
        stage.issue +=
            layers * (passes.kinds[kind].issue[pass] + passes.kinds[kind].issue_behind[pass]);
    });
    for (const double layers : part.layers) stage.layers += layers;
    const auto [forward, backward, weights] = times_of(part, times);
    stage.forward += forward;
    stage.backward += backward;
    stage.weights += weights;
    forward_before[number + 1] = forward_before[number] + forward;
    backward_behind[number + 1] = backward_behind[number] + backward;
  }
  count /= find_schedule(plan).copies;  // DualPipe's two copies each run half of the microbatches
  const bool steps_overlap = plan.stages && plan.stages->post_validation;
  const UpdateTime update =
      has_update ? time_of_update(plan, false, work.front().layers) : UpdateTime{};
  // Evaluate the lower bounds that are numbered in time_bounds.h. `pipeline` covers the compute
  // stream, (1) and (2). `data` covers the communication streams, (3) and (4). `host` covers the
  // CPU, (5).
  double pipeline = 0, host = 0, data = count * work.front().data;
  for (std::size_t s = 0; s < stages; ++s) {
    const std::uint32_t first = cut.first_part[s];
    const double backward_until = count * (work[s].forward + work[s].backward);
    const double until_last_backward = forward_before[first] + backward_until;
    // If consecutive steps overlap, count only the stage's own passes. The pipeline fill, the drain
    // and the optimizer step may then be hidden.
    if (steps_overlap)
      pipeline = std::max(pipeline, backward_until + count * work[s].weights);
    else
      pipeline = std::max({pipeline, until_last_backward + backward_behind[first] + update.kernels,
                           until_last_backward + count * work[s].weights});
    const double fill_time = steps_overlap ? 0 : forward_before[first];
    data = std::max(data, fill_time + count * work[s].dispatch);
    // If consecutive steps overlap, use only the first stage's CPU time. The CPU of a later stage
    // may start launching before the step begins, so its time is not a lower bound.
    const double update_issue = s == 0 ? update.issue : 0;
    if (s == 0 || !steps_overlap)
      host = std::max(host, count * (work[s].issue + per_microbatch_) + update_issue);
  }
  TimeBound bound{Seconds(pipeline), BoundLine::kPipeline};
  if (data > bound.step_time.value()) bound = {Seconds(data), BoundLine::kData};
  if (host > bound.step_time.value()) bound = {Seconds(host), BoundLine::kHost};
  bound.compute = Seconds(count * busy / static_cast<double>(stages));
  // The rest of this function estimates by how much the step time will exceed the lower bound. That
  // estimate, likely_delay, is not itself a bound.
  const Stage& front = work.front();
  BucketTimes buckets{.reduce = once};
  if (has_update && plan.zero_stage < 2 && plan.overlap_grad_reduce && front.layers > 0)
    buckets = times_of_buckets(plan, cut, front.layers);
  if (!plan.replicas.overlap_param_gather) buckets.gather = 0;
  // Buckets overlap with the last backward pass and the first forward pass. With virtual stages,
  // those are spread over a round of microbatches.
  const double round = plan.virtual_stages > 1 ? static_cast<double>(plan.pp) : 1;
  const double hidden = std::min(buckets.reduce, round * (front.backward + front.weights)) +
                        std::min(buckets.gather, round * front.forward);
  const double sharded = count * front.data;
  const double dispatched =
      plan.experts.overlap ? count * dispatch / static_cast<double>(stages) : 0;
  const double on_gpu = pipeline + buckets.reduce + buckets.gather - hidden +
                        kExposedData * (hidden + sharded) + kExposedDispatch * dispatched;
  const double likely = contended({on_gpu, sharded, dispatched, host});
  bound.likely_delay = std::max(Seconds(likely) - bound.step_time, Seconds(0));
  // With mixed GPU types, the bound assumes that every stage runs on the fastest GPU. Add the
  // estimated slowdown of the slowest stage to likely_delay.
  const std::vector<double> speeds = stage_speeds(scenario_.topology, plan).likely;
  double on_fastest = 0, on_own = 0;
  for (std::size_t s = 0; s < speeds.size(); ++s) {
    const double time = work[s].forward + work[s].backward + work[s].weights;
    on_fastest = std::max(on_fastest, time);
    on_own = std::max(on_own, time / speeds[s]);
  }
  if (on_fastest > 0) bound.likely_delay += Seconds(pipeline * (on_own / on_fastest - 1));
  return bound;
}

/// Appends the CPU time of each pass of a virtual stage to `times`, in two parts: before and after
/// the pass's last kernel launch. The second part is the maximum over the stage's modules, although
/// only the last module determines it. That can only make the last launch earlier, so the step time
/// remains a lower bound.
void TimeBounds::add_issue(const ModelCut::Part& part, const ModelPasses& of,
                           PipelineTimes& times) const {
  std::array<double, kNumPasses> before{}, behind{};
  for_each_module(part, of.kinds.size(), [&](std::size_t kind, double layers) {
    for (std::size_t pass = 0; pass < kNumPasses; ++pass) {
      before[pass] += layers * (of.kinds[kind].issue[pass] + of.kinds[kind].issue_behind[pass]);
      behind[pass] = std::max(behind[pass], of.kinds[kind].issue_behind[pass]);
    }
  });
  for (std::size_t pass = 0; pass < kNumPasses; ++pass) before[pass] -= behind[pass];
  if (part.chunk == 0) before[static_cast<std::size_t>(Pass::kForward)] += per_microbatch_;
  times.issue.push_back(before);
  times.issue_behind.push_back(behind);
}

Seconds TimeBounds::traced_step(const Plan& plan, const ModelCut& cut) {
  // This bound replays the pipeline schedule, starting from an empty pipeline. Skip it if pp = 1.
  // Also skip it with post_validation, which lets consecutive steps overlap, so that a real step
  // could be shorter than the replay.
  if (plan.pp == 1 || (plan.stages && plan.stages->post_validation)) return Seconds(0);
  const Schedule& schedule = find_schedule(plan);
  // Skip a V-shaped schedule with split backward passes (zb_v). It can run faster than this replay,
  // so the replay would not be a lower bound.
  if (schedule.splits_backward && cut.parts.back().stage == 0) return Seconds(0);
  // To keep a lower bound, omit recomputation in two cases: if only some layers are recomputed, and
  // if backward passes are split, which lets recomputation run before the gradient arrives.
  Plan followed = plan;
  if (schedule.splits_backward || differs_by_layer(plan.recompute)) {
    followed.recompute = Recompute::kNone;
    followed.recompute_detail = {};
  }
  const ModelPasses& model_passes = passes_.of(followed);
  const OfPasses& kinds = times_of(model_passes);
  const BoundaryMessages& messages = boundaries_.of(plan);
  PipelineTimes times;
  const Traits& traits = scenario_.traits;
  const auto count = static_cast<std::uint32_t>(microbatches(plan, scenario_.training));
  const StagePosition position = position_of(plan, traits, schedule, 0, count);
  // Assume that pipeline messages overlap with compute whenever the interleaved schedule's
  // microbatch group size is set. The simulated program also needs virtual stages for that overlap.
  // Ignoring this condition is safe, because more overlap can only reduce the lower bound.
  const bool overlaps = forces_p2p_overlap(schedule.sends_ahead || position.group > 0,
                                           scenario_.model, plan, scenario_.training, traits);
  times.awaits_sends = messages.awaited && !overlaps;
  times.host_waits = traits.p2p_host_wait && !overlaps;
  double first_layers = 0, last_layers = 0;
  for (const ModelCut::Part& part : cut.parts) {
    times.passes.push_back(times_of(part, kinds));
    add_issue(part, model_passes, times);
    for (const double layers : part.layers) {
      if (part.stage == 0) first_layers += layers;
      if (part.stage + 1 == plan.pp) last_layers += layers;
    }
  }
  for (std::int64_t stage = 0; stage < plan.pp; ++stage) {
    times.to_next.push_back(network_.message(stage, stage + 1, messages.activation));
    times.to_previous.push_back(network_.message(stage, stage - 1, messages.gradient));
    times.to_both.push_back(network_.both_messages(stage, messages.activation, messages.gradient));
  }
  const std::vector<StageEnd> ends = ends_of_stages(schedule, position, times);
  double step = 0;
  for (const StageEnd& end : ends) step = std::max({step, end.passes, end.cpu});
  const auto add_update = [&](const StageEnd& end, const UpdateTime& update) {
    step = std::max({step, end.passes + update.kernels, end.cpu + update.issue});
  };
  add_update(ends.front(), time_of_update(plan, false, first_layers));
  // Add the last stage's optimizer step only if that stage holds the LM head, because the time that
  // time_of_update() returns for it includes the head. A V-shaped schedule puts the head on the
  // first stage instead.
  if (cut.parts.back().stage + 1 == plan.pp)
    add_update(ends.back(), time_of_update(plan, true, last_layers));
  walked_ += count * std::ssize(cut.parts) / kPassesPerOp;
  return Seconds(step);
}

}  // namespace stepcast
