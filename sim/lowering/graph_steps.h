// The steps of a graph in each pass: the representation between the graph (operators) and the
// program (buffers and streams). plain_steps() derives the lists from the graph, techniques
// (techniques.h) edit them, place_memory() inserts allocations and frees, and GraphWriter emits
// them for one layer. All layers of a kind share the same lists.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/lowering/pipeline/schedules.h"
#include "sim/model/operators.h"

namespace stepcast {

/// Selects a subset of an operator's kernels.
enum class Work : std::uint8_t { kForward, kInputGradient, kWeightGradient };

struct GraphStep {
  enum class Kind : std::uint8_t {
    kKernels,
    kCollective,
    kWait,      ///< waits for the latest earlier collective with the same exchange
    kTake,      ///< allocates `slot`
    kGiveBack,  ///< frees `slot`
  };
  Kind kind{};
  std::uint32_t op = 0;  ///< the operator; its steps are contiguous
  bool again = false;    ///< a forward step that is recomputed in the backward pass
  Work work{};           ///< kKernels
  /// kKernels: the range [first, last) of kernels, if collectives run between them.
  std::uint32_t first = 0, last = ~std::uint32_t{0};
  SlotExchange exchange = {};  ///< kCollective, kWait
  Slot slot = {};              ///< kTake, kGiveBack
};

using StepList = std::vector<GraphStep>;

struct GraphSteps {
  std::array<StepList, kNumPasses> passes;  ///< by Pass

  /// Whether each slot, by slot_number(), outlives the pass that produces it and so needs a buffer
  /// per layer and microbatch. Filled by place_memory().
  std::vector<bool> outlives;
  std::vector<bool> exists;  ///< by slot_number(): a step produces the slot, or it is passed in

  StepList& of(Pass pass) { return passes[static_cast<std::size_t>(pass)]; }
  const StepList& of(Pass pass) const { return passes[static_cast<std::size_t>(pass)]; }
};

/// Returns a dense index for a slot: tensors first, then their gradients.
inline std::size_t slot_number(const OperatorGraph& graph, const Slot& slot) {
  return slot.tensor + (slot.gradient ? graph.tensors.size() : 0);
}

/// Returns the default steps: all operators forward, then backward in reverse order, input
/// gradients before weight gradients. Each collective is adjacent to the kernels that need it and
/// is waited for immediately.
GraphSteps plain_steps(const OperatorGraph& graph);

/// A slot that an operator's kernels access, according to their operands.
struct TouchedSlot {
  Slot slot;
  Access access{};
};
std::vector<TouchedSlot> touched_slots(const Operator& op, Work work);
/// Returns the slots that the kernels of one step access.
std::vector<TouchedSlot> touched_slots(const Operator& op, const GraphStep& step);
/// Returns the kernels of an operator, or of one of its steps.
const std::vector<KernelCall>& kernels_of(const Operator& op, Work work);
std::span<const KernelCall> kernels_of(const Operator& op, const GraphStep& step);
/// Returns whether the operator does any work in the backward pass; some only move tensors.
bool has_backward_pass(const Operator& op);
/// Returns whether the exchange runs between the operator's kernels rather than before or after
/// them.
bool is_amid_kernels(const SlotExchange& exchange);

}  // namespace stepcast
