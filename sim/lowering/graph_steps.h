// Defines the ordered steps (kernels, collectives, waits, allocations) that an operator graph runs
// in each pass. These step lists are the intermediate representation between the graph, which has
// operators, and the program, which has buffers and streams.
//
// plain_steps() derives the lists from the graph, the transformations in techniques.h edit them,
// place_memory() inserts allocations and frees, and GraphWriter emits them for one layer. Identical
// layers share their lists.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/model/operators.h"
#include "sim/plan/schedules/schedules.h"

namespace stepcast {

/// Selects an operator's forward, input-gradient or weight-gradient kernels.
enum class Work : std::uint8_t { kForward, kInputGradient, kWeightGradient };

struct GraphStep {
  enum class Kind : std::uint8_t {
    kKernels,
    kCollective,
    kWait,      ///< waits for the most recent kCollective step with an equal `exchange`
    kTake,      ///< allocates `slot`
    kGiveBack,  ///< frees `slot`
  };
  Kind kind{};
  /// The operator's index in OperatorGraph::operators. The steps of one operator are consecutive.
  std::uint32_t op = 0;
  bool again = false;  ///< a forward step that is recomputed in the backward pass
  Work work{};         ///< for kKernels: which of the operator's kernels run
  /// If this step launches kernels (kKernels): the range [first, last) of its operator's kernels
  /// that it launches. An operator takes several steps if collectives run between its kernels.
  std::uint32_t first = 0, last = ~std::uint32_t{0};
  SlotExchange exchange = {};  ///< the collective to start or wait for
  Slot slot = {};              ///< the tensor or gradient to allocate or free
};

using StepList = std::vector<GraphStep>;

struct GraphSteps {
  std::array<StepList, kNumPasses> passes;  ///< each pass's steps, indexed by Pass

  /// Whether each tensor or gradient, indexed by slot_number(), outlives the pass that produces it
  /// and so needs a buffer per layer and microbatch. Filled by place_memory().
  std::vector<bool> outlives;
  /// Whether each tensor or gradient, indexed by slot_number(), is produced by a step or passed in.
  std::vector<bool> exists;

  StepList& of(Pass pass) { return passes[static_cast<std::size_t>(pass)]; }
  const StepList& of(Pass pass) const { return passes[static_cast<std::size_t>(pass)]; }
};

/// Returns a dense index for a slot (a tensor or its gradient): tensors first, then their
/// gradients.
inline std::size_t slot_number(const OperatorGraph& graph, const Slot& slot) {
  return slot.tensor + (slot.gradient ? graph.tensors.size() : 0);
}

/// Returns a graph's default execution order: all operators forward, then backward in reverse
/// order, input gradients before weight gradients. Each collective is adjacent to the kernels that
/// need it and is waited for immediately.
GraphSteps plain_steps(const OperatorGraph& graph);

/// A tensor or gradient that is an operand of an operator's kernels, and how the kernels access it.
/// touched_slots() returns each pair of slot and access only once.
struct TouchedSlot {
  Slot slot;
  Access access{};
  bool operator==(const TouchedSlot&) const = default;
};
std::vector<TouchedSlot> touched_slots(const Operator& op, Work work);
/// Returns the tensors and gradients that the kernels launched by `step` read or write.
std::vector<TouchedSlot> touched_slots(const Operator& op, const GraphStep& step);
/// Returns an operator's forward, input-gradient or weight-gradient kernels; the overload returns
/// only those that `step` launches.
const std::vector<KernelCall>& kernels_of(const Operator& op, Work work);
std::span<const KernelCall> kernels_of(const Operator& op, const GraphStep& step);
/// Returns whether the collective `exchange` runs in the backward pass.
bool is_in_backward(const SlotExchange& exchange);
/// Returns whether the operator does any work in the backward pass. An operator that only moves
/// tensors may have none.
bool has_backward_pass(const Operator& op);
/// Returns whether the collective `exchange` runs between its operator's kernels rather than before
/// or after them.
bool is_amid_kernels(const SlotExchange& exchange);

}  // namespace stepcast
