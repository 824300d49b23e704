// Overlaps tensor-parallel communication with GEMMs by splitting both into chunks, like Transformer
// Engine's userbuffers (ring_exchange and pipeline in module/base.py). Smaller GEMMs utilize a GPU
// less well, so each chunk is timed with its own shape.
#include <algorithm>
#include <utility>

#include "sim/model/layers/graph_builder.h"

namespace stepcast {
namespace {

using When = SlotExchange::When;

/// The number of chunks into which Transformer Engine splits a reduce-scattered GEMM output.
constexpr std::int64_t kReducedParts = 4;

/// Returns the index of the output among the operands of a forward or input-gradient GEMM. The
/// input is always operand 0.
std::size_t result_of(const KernelCall& product) {
  return product.kernel.kind == KernelKind::kGemmForward ? 3 : 2;
}

/// Restricts a GEMM to one tensor-parallel rank's share of the rows. That rank is `places`
/// positions after the current rank in a ring of `ranks` ranks.
KernelCall on_rows_of_rank(KernelCall product, std::int64_t places, std::int64_t ranks) {
  const std::int64_t rows = product.kernel.dims[0] /= ranks;
  for (OperandRef* ref : {&product.operands.front(), &product.operands[result_of(product)]}) {
    ref->layout = Layout::dense(rows, ref->layout.columns, places * rows * ref->layout.columns);
    ref->shifted = true;
  }
  return product;
}

/// Splits each rank's rows into kReducedParts chunks, and returns the GEMM restricted to chunk
/// number `part` of every rank. The GEMM stores these chunks contiguously, so that a single
/// reduce-scatter gives each rank its own chunk.
KernelCall on_part_of_all_ranks(KernelCall product, std::int64_t part, std::int64_t ranks) {
  const std::int64_t rows = (product.kernel.dims[0] /= kReducedParts) / ranks;
  Layout &x = product.operands.front().layout, &y = product.operands[result_of(product)].layout;
  x = Layout::dense(rows, x.columns, part * rows * x.columns);
  x.outer = {.count = ranks, .stride = kReducedParts * rows * x.columns};
  y = Layout::dense(rows, y.columns, part * ranks * rows * y.columns);
  y.outer = {.count = ranks, .stride = rows * y.columns};
  return product;
}

void leave_out(Operator& op, When when, CollectiveKind kind) {
  std::erase_if(op.exchanges, [&](const SlotExchange& exchange) {
    return exchange.when == when && exchange.kind == kind;
  });
}

/// Replaces an all-gather of `local` with a ring exchange that overlaps with the operator's GEMMs.
/// Each step transfers one shard while the GEMMs process the shard that arrived in the previous
/// step. Set `is_read_again` if the weight-gradient GEMM needs the entire gathered tensor.
void gather_in_ring(const LocalShape& shape, Operator& op, When when, const Slot& local,
                    bool is_read_again) {
  std::vector<KernelCall>& calls = when == When::kAmidForward ? op.forward : op.backward;
  const std::vector<KernelCall> products = std::exchange(calls, {});
  const Slot full{op.full, local.gradient};
  const auto ranks = static_cast<std::uint32_t>(shape.tp);
  const OperandRef own_place = on_rows_of_rank(products.front(), 0, ranks).operands.front();
  const OperandRef own{.source = own_place.source, .id = local.tensor, .layout = own_place.layout};
  // Returns the shard that this rank processes in ring step `step`. Shards arrive from the previous
  // rank, so it is the shard of the rank `step` positions earlier in the ring.
  const auto part_at = [&](std::uint32_t step) {
    return SlotExchange::Part{.index = (ranks - step) % ranks, .count = ranks, .shifted = true};
  };
  for (std::uint32_t step = 0; step < ranks; ++step) {
    const auto begin = static_cast<std::uint32_t>(calls.size());
    for (const KernelCall& product : products) {
      calls.push_back(on_rows_of_rank(product, part_at(step).index, ranks));
      calls.back().chained = step > 0;
      if (step == 0) calls.back().operands.front() = own;
    }
    if (step + 1 == ranks) break;
    op.exchanges.push_back({.when = when,
                            .kind = CollectiveKind::kSendRecv,
                            .from = step == 0 ? local : full,
                            .to = full,
                            .begin = begin,
                            .end = static_cast<std::uint32_t>(calls.size()),
                            .from_part = step == 0 ? SlotExchange::Part{} : part_at(step),
                            .to_part = part_at(step + 1),
                            .chained = step > 0});
  }
  // Copy the local shard into the gathered tensor. With FP8 or FP4 no copy is needed, because the
  // quantization kernel can write the shard there directly.
  if (is_read_again && !shape.scales_products())
    calls.push_back({.kernel = {.kind = KernelKind::kCopy,
                                .dtype = shape.storage(),
                                .dims = {own.layout.elements()}},
                     .operands = {own, own_place}});
}

}  // namespace

void overlap_products(const LocalShape& shape, bool sums_output, Operator& op) {
  const Slot input{op.inputs.front()}, output{op.outputs.front()}, full{op.full};
  if (!sums_output) {
    if (!shape.rings_inputs) return;
    leave_out(op, When::kBeforeForward, CollectiveKind::kAllGather);
    return gather_in_ring(shape, op, When::kAmidForward, input, shape.traits.gathered_inputs_kept);
  }
  leave_out(op, When::kAfterForward, CollectiveKind::kReduceScatter);
  const KernelCall whole = op.forward.front();
  op.forward.clear();
  for (std::int64_t part = 0; part < kReducedParts; ++part) {
    op.forward.push_back(on_part_of_all_ranks(whole, part, shape.tp));
    op.forward.back().chained = part > 0;
    const SlotExchange::Part share{static_cast<std::uint32_t>(part), kReducedParts};
    op.exchanges.push_back({.when = When::kAmidForward,
                            .kind = CollectiveKind::kReduceScatter,
                            .from = full,
                            .to = output,
                            .begin = static_cast<std::uint32_t>(part) + 1,
                            .end = kReducedParts,
                            .from_part = share,
                            .to_part = share,
                            .chained = part > 0});
  }
  if (!shape.rings_inputs) return;
  leave_out(op, When::kBeforeBackward, CollectiveKind::kAllGather);
  gather_in_ring(shape, op, When::kAmidBackward, {output.tensor, true}, true);
}

}  // namespace stepcast
