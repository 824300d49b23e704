// What a graph does in each pass, as lists of steps: between the graph, which knows operators, and
// the program, which knows buffers and streams. plain_steps() gives the lists that follow from the
// graph; techniques (techniques.h) edit them; place_memory() adds what is taken and given back; and
// GraphWriter writes them for one layer. They are the same for all layers of a kind.
#pragma once

#include <array>
#include <cstdint>
#include <span>
#include <vector>

#include "sim/lowering/pipeline/schedules.h"
#include "sim/model/operators.h"

namespace stepcast {

/// Which kernels of an operator.
enum class Work : std::uint8_t { kForward, kInputGradient, kWeightGradient };

struct GraphStep {
  enum class Kind : std::uint8_t {
    kKernels,
    kCollective,
    kWait,      ///< for the collective with the same exchange, the latest before it
    kTake,      ///< memory for `slot`
    kGiveBack,  ///< the memory of `slot`
  };
  Kind kind{};
  std::uint32_t op = 0;  ///< operator on whose behalf; its steps lie together
  bool again = false;    ///< a forward step that the backward pass runs again
  Work work{};           ///< kKernels
  /// kKernels: those with the numbers [first, last), where collectives run in between.
  std::uint32_t first = 0, last = ~std::uint32_t{0};
  SlotExchange exchange = {};  ///< kCollective, kWait
  Slot slot = {};              ///< kTake, kGiveBack
};

using StepList = std::vector<GraphStep>;

struct GraphSteps {
  std::array<StepList, kNumPasses> passes;  ///< by Pass

  /// Filled by place_memory(), by slot_number(): it outlives the pass that makes it, so every layer
  /// has its own for each microbatch.
  std::vector<bool> outlives;
  std::vector<bool> exists;  ///< by slot_number(): some step makes it, or it is handed over

  StepList& of(Pass pass) { return passes[static_cast<std::size_t>(pass)]; }
  const StepList& of(Pass pass) const { return passes[static_cast<std::size_t>(pass)]; }
};

/// Dense numbers for slots: first the tensors, then their gradients.
inline std::size_t slot_number(const OperatorGraph& graph, const Slot& slot) {
  return slot.tensor + (slot.gradient ? graph.tensors.size() : 0);
}

/// Every operator forward, then every operator backward in the opposite order: gradient of the
/// inputs, then of the weights. A collective stands next to the kernels that need it, and is waited
/// for at once.
GraphSteps plain_steps(const OperatorGraph& graph);

/// The slots that kernels of an operator touch, as their operands say.
struct TouchedSlot {
  Slot slot;
  Access access{};
};
std::vector<TouchedSlot> touched_slots(const Operator& op, Work work);
/// The same of the kernels of one step.
std::vector<TouchedSlot> touched_slots(const Operator& op, const GraphStep& step);
/// The kernels themselves.
const std::vector<KernelCall>& kernels_of(const Operator& op, Work work);
std::span<const KernelCall> kernels_of(const Operator& op, const GraphStep& step);
/// Whether the operator does anything there; some only move tensors.
bool has_backward_pass(const Operator& op);
/// Whether the exchange has its place among kernels of the operator, and not around them.
bool is_amid_kernels(const SlotExchange& exchange);

}  // namespace stepcast
