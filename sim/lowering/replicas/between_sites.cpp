#include "sim/lowering/replicas/between_sites.h"

#include <utility>

#include "sim/base/error.h"
#include "sim/lowering/replicas/server_groups.h"

namespace stepcast {

Dtype dtype_of(BetweenSites::Wire wire) {
  switch (wire) {
    case BetweenSites::Wire::kFp32:
      return Dtype::kFp32;
    case BetweenSites::Wire::kBf16:
      return Dtype::kBf16;
    case BetweenSites::Wire::kFp16:
      return Dtype::kFp16;
    case BetweenSites::Wire::kInt8:
      return Dtype::kFp8;
  }
  return Dtype::kFp32;
}

namespace {

/// Emits the weight averaging of Streaming DiLoCo, which splits the weights into fragments and
/// averages each fragment separately. If a pipeline stage has fewer weight buffers than there are
/// fragments, some of its fragments are empty and are skipped.
BlocksBetweenSites write_fragments(StageWriter& writer, const Step& step,
                                   const StageBuffers& buffers, const GroupChannels& groups) {
  const std::int64_t fragments = step.plan.between_sites.fragments;
  BlocksBetweenSites all;
  for (std::int64_t fragment = 0; fragment < fragments; ++fragment) {
    SiteShare share(writer, step, buffers, fragment, fragments);
    if (share.elements() == 0) continue;
    const BlocksBetweenSites blocks = write_site_means(writer, step, share, groups, fragment);
    all.before.insert(all.before.end(), blocks.before.begin(), blocks.before.end());
    all.after.insert(all.after.end(), blocks.after.begin(), blocks.after.end());
  }
  return all;
}

}  // namespace

SiteShare::SiteShare(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                     std::int64_t fragment, std::int64_t fragments, bool of_gradients)
    : writer_(writer),
      step_(step),
      gathered_(writer.program().event("sites.gathered", Scope::kStep)),
      has_gradients_(of_gradients) {
  const BufferId master = of_gradients ? kNone : buffers.optimizer().master;
  std::int64_t in_master = 0, part = 0;
  for (const WeightBuffers& weights : buffers.weights()) {
    const ParameterGroup& group = weights.group();
    Set& set = sets_[group.is_dense() ? 0 : 1];
    set.like = &weights;
    const bool is_here = !weights.stay_at_site && part++ % fragments == fragment;
    const BufferId held = of_gradients ? weights.gradients : weights.parameters;
    const bool is_sharded = of_gradients ? group.shards_gradients : group.shards_parameters;
    for (const WeightRun& run : weights.placement->runs) {
      const std::int64_t kept = group.updated(run.count);
      in_master += kept;
      if (!is_here) continue;
      set.parameters += run.count;
      Piece& piece = set.pieces.emplace_back();
      piece.first = elements_;
      piece.count = group.shard_of(run.count);
      elements_ += piece.count;
      piece.all = WeightBuffers::run_in(held, run);
      piece.weights = is_sharded ? WeightBuffers::part_in(held, run, group.data.size)
                                 : weights.shard_in(held, run);
      if (master == kNone) continue;
      piece.rounded = piece.weights;
      piece.all_rounded = piece.all;
      piece.all = {.buffer = master, .layout = Layout::dense(1, kept, in_master - kept)};
      piece.weights = piece.all;
      if (!group.shards_optimizer) piece.weights.own_part = piece.rounded.own_part;
    }
  }
}

View SiteShare::view(BufferId buffer, const Piece& piece) const {
  if (buffer == kWeights) return piece.weights;
  return {.buffer = buffer, .layout = Layout::dense(1, piece.count, piece.first)};
}

void SiteShare::copy(BufferId from, BufferId to) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy, .dtype = Dtype::kFp32, .dims = {elements_}}};
  for (const Set& set : sets_)
    for (const Piece& piece : set.pieces) {
      copy.operands.push_back({.view = view(from, piece), .access = Access::kRead});
      copy.operands.push_back({.view = view(to, piece), .access = Access::kWrite});
    }
  writer_.compute(std::move(copy));
}

void SiteShare::blend(double a, BufferId x, double b, BufferId y, BufferId z) {
  Compute blend{.kernel = {.kind = KernelKind::kBlend, .dtype = Dtype::kFp32, .dims = {elements_}}};
  blend.arguments.scale = a;
  blend.arguments.other_scale = b;
  for (const Set& set : sets_)
    for (const Piece& piece : set.pieces) {
      blend.operands.push_back({.view = view(x, piece), .access = Access::kRead});
      blend.operands.push_back({.view = view(y, piece), .access = Access::kRead});
      blend.operands.push_back({.view = view(z, piece), .access = Access::kWrite});
    }
  writer_.compute(std::move(blend));
}

void SiteShare::wait_for_weights() {
  for (const Set& set : sets_)
    if (set.like && set.like->group().shards_optimizer && !step_.splits_parameters())
      writer_.host_wait(set.like->data->stream);
}

void SiteShare::spread() {
  for (const Set& set : sets_)
    if (!set.pieces.empty()) spread(set);
}

void SiteShare::spread(const Set& set) {
  const ParameterGroup& group = set.like->group();
  const bool rounds = group.has_master && !has_gradients_;
  if (group.data.size > 1 && !group.shards_optimizer) {
    gather(set, &Piece::weights, &Piece::all, Dtype::kFp32);
    if (rounds) round(set, &Piece::all, &Piece::all_rounded, set.parameters);
    return;
  }
  if (rounds) round(set, &Piece::weights, &Piece::rounded, group.shard_of(set.parameters));
  if (group.shards_optimizer && !group.shards_parameters && !has_gradients_)
    gather(set, rounds ? &Piece::rounded : &Piece::weights,
           rounds ? &Piece::all_rounded : &Piece::all, group.storage);
}

void SiteShare::round(const Set& set, View Piece::*from, View Piece::*to, std::int64_t elements) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy, .dtype = Dtype::kFp32, .dims = {elements}}};
  for (const Piece& piece : set.pieces) {
    copy.operands.push_back({.view = piece.*from, .access = Access::kRead});
    copy.operands.push_back({.view = piece.*to, .access = Access::kWrite});
  }
  writer_.compute(std::move(copy));
}

void SiteShare::gather(const Set& set, View Piece::*from, View Piece::*to, Dtype dtype) {
  std::vector<CollectivePart> parts;
  for (const Piece& piece : set.pieces) parts.push_back({.from = piece.*from, .to = piece.*to});
  writer_.collective({.stream = set.like->data->stream,
                      .channel = set.like->data->channel,
                      .kind = CollectiveKind::kAllGather,
                      .size = Bytes(set.parameters * size_of(dtype)),
                      .dtype = dtype,
                      .parts = std::move(parts)},
                     gathered_);
  // Make the host wait for the all-gather. Later blocks of the program cannot simply wait for its
  // completion event, because some training steps skip the all-gather.
  writer_.host_wait(set.like->data->stream);
  writer_.join(gathered_);
}

BlocksBetweenSites write_between_sites(StageWriter& writer, const Step& step,
                                       const StageBuffers& buffers, const GroupChannels& groups,
                                       const std::vector<EventId>& summed) {
  if (step.plan.sites == 1) return {};
  if (buffers.parameters() == 0)
    throw Error(ErrorKind::kUnsupported,
                "a stage without trained weights has nothing to exchange between sites, which is "
                "not supported; give every stage a layer that is trained, or set plan.sites to 1");
  const BetweenSites& rule = step.plan.between_sites;
  if (rule.pattern == BetweenSites::Pattern::kAllReduce) {
    BlocksBetweenSites blocks = write_fragments(writer, step, buffers, groups);
    if (rule.touches_gradients()) {
      SiteShare gradients = SiteShare::of_gradients(writer, step, buffers);
      blocks.amid = {write_mean_of_gradients(writer, step, gradients, groups, summed)};
    }
    return blocks;
  }
  SiteShare share = rule.touches_gradients() ? SiteShare::of_gradients(writer, step, buffers)
                                             : SiteShare(writer, step, buffers);
  return rule.pattern == BetweenSites::Pattern::kGossip
             ? write_gossip(writer, step, share, summed)
             : write_server_exchange(writer, share, groups);
}

}  // namespace stepcast
