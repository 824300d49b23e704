#include "sim/lowering/replicas/site_share.h"

#include <utility>

#include "sim/base/error.h"

namespace stepcast {

SiteShare::SiteShare(StageWriter& writer, const Step& step, const StageBuffers& buffers,
                     std::int64_t fragment, std::int64_t fragments)
    : writer_(writer),
      step_(step),
      gathered_(writer.program().event("sites.gathered", Scope::kStep)) {
  const auto own_part = [&](View view) {
    if (step.copies() > 1) view.own_part = Channel::kData;
    return view;
  };
  const BufferId master = buffers.optimizer().master;
  std::int64_t in_master = 0, part = 0;
  for (const WeightBuffers& weights : buffers.weights()) {
    const bool is_here = !weights.stay_at_site && part++ % fragments == fragment;
    for (const WeightRun& run : weights.placement->runs) {
      if (!is_here) {
        in_master += step.updated(run.count);
        continue;
      }
      parameters_ += run.count;
      Piece piece;
      piece.first = elements_;
      piece.count = run.count / step.copies();
      elements_ += piece.count;
      View own;
      if (step.splits_parameters()) {
        own = WeightBuffers::part_in(weights.parameters, run, step.copies());
      } else {
        piece.all = WeightBuffers::run_in(weights.parameters, run);
        own = own_part(piece.all);
      }
      piece.weights = own;
      if (master != kNone) {
        const std::int64_t kept = step.updated(run.count);
        piece.rounded = own;
        piece.all_rounded = piece.all;
        piece.all = {.buffer = master, .layout = Layout::dense(1, kept, in_master)};
        piece.weights = step.shards_optimizer() ? piece.all : own_part(piece.all);
        in_master += kept;
      }
      pieces_.push_back(piece);
    }
  }
}

SiteShare SiteShare::of_gradients(StageWriter& writer, const Step& step,
                                  const StageBuffers& buffers) {
  SiteShare share(writer, step, buffers);
  share.has_gradients_ = true;
  auto piece = share.pieces_.begin();
  for (const WeightBuffers& weights : buffers.weights())
    for (const WeightRun& run : weights.placement->runs) {
      piece->weights = piece->all = WeightBuffers::run_in(weights.gradients, run);
      if (step.splits_gradients())
        piece->weights = WeightBuffers::part_in(weights.gradients, run, step.copies());
      else if (step.copies() > 1)
        piece->weights.own_part = Channel::kData;
      ++piece;
    }
  return share;
}

View SiteShare::view(BufferId buffer, const Piece& piece) const {
  if (buffer == kWeights) return piece.weights;
  return {.buffer = buffer, .layout = Layout::dense(1, piece.count, piece.first)};
}

void SiteShare::copy(BufferId from, BufferId to) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy, .dtype = Dtype::kFp32, .dims = {elements_}}};
  for (const Piece& piece : pieces_) {
    copy.operands.push_back({.view = view(from, piece), .access = Access::kRead});
    copy.operands.push_back({.view = view(to, piece), .access = Access::kWrite});
  }
  writer_.compute(std::move(copy));
}

void SiteShare::blend(double a, BufferId x, double b, BufferId y, BufferId z) {
  Compute blend{.kernel = {.kind = KernelKind::kBlend, .dtype = Dtype::kFp32, .dims = {elements_}}};
  blend.arguments.scale = a;
  blend.arguments.other_scale = b;
  for (const Piece& piece : pieces_) {
    blend.operands.push_back({.view = view(x, piece), .access = Access::kRead});
    blend.operands.push_back({.view = view(y, piece), .access = Access::kRead});
    blend.operands.push_back({.view = view(z, piece), .access = Access::kWrite});
  }
  writer_.compute(std::move(blend));
}

void SiteShare::spread() {
  if (has_gradients_) {
    if (step_.copies() > 1 && !step_.shards_optimizer())
      gather(&Piece::weights, &Piece::all, Dtype::kFp32);
    return;
  }
  const bool rounds = step_.has_master_copy();
  if (step_.copies() == 1 || step_.shards_optimizer()) {
    if (rounds) round(&Piece::weights, &Piece::rounded, elements_);
    if (step_.shards_optimizer() && !step_.splits_parameters())
      gather(rounds ? &Piece::rounded : &Piece::weights, rounds ? &Piece::all_rounded : &Piece::all,
             step_.weight_dtype());
    return;
  }
  gather(&Piece::weights, &Piece::all, Dtype::kFp32);
  if (rounds) round(&Piece::all, &Piece::all_rounded, parameters_);
}

void SiteShare::round(View Piece::*from, View Piece::*to, std::int64_t elements) {
  Compute copy{.kernel = {.kind = KernelKind::kCopy, .dtype = Dtype::kFp32, .dims = {elements}}};
  for (const Piece& piece : pieces_) {
    copy.operands.push_back({.view = piece.*from, .access = Access::kRead});
    copy.operands.push_back({.view = piece.*to, .access = Access::kWrite});
  }
  writer_.compute(std::move(copy));
}

void SiteShare::gather(View Piece::*from, View Piece::*to, Dtype dtype) {
  std::vector<CollectivePart> parts;
  for (const Piece& piece : pieces_) parts.push_back({.from = piece.*from, .to = piece.*to});
  writer_.collective({.stream = Stream::kData,
                      .channel = Channel::kData,
                      .kind = CollectiveKind::kAllGather,
                      .size = Bytes(parameters_ * size_of(dtype)),
                      .dtype = dtype,
                      .parts = std::move(parts)},
                     gathered_);
  // Blocks that follow can't wait for an event that only some steps signal.
  writer_.host_wait(Stream::kData);
  writer_.join(gathered_);
}

}  // namespace stepcast
