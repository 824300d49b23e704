// Emits the ops of an operator graph for one instance of it, such as one layer: maps tensors and
// weights to buffer views, and assigns channels and streams to collectives.
#pragma once

#include <functional>
#include <span>

#include "sim/lowering/groups.h"
#include "sim/lowering/stage_buffers.h"
#include "sim/lowering/stage_writer.h"
#include "sim/lowering/step.h"
#include "sim/lowering/written_regions.h"

namespace stepcast {

class GraphWriter {
 public:
  /// Creates a writer that emits the kernels and collectives of `instance` (a layer, the embedding
  /// or the head). `role` describes the microbatch, such as whether it is the first of the step.
  /// The reference arguments must outlive the writer.
  GraphWriter(StageWriter& writer, const Step& step, const GroupChannels& groups,
              const GraphInstance& instance, MicrobatchRole role = {});

  /// Called after the kernels that compute an operator's weight gradients, and again, with
  /// `has_ended`, when the operator has freed its tensors.
  using GradientHook = std::function<void(const Operator&, bool has_ended)>;

  /// write() emits the ops of the graph's forward, backward or weight-gradient pass. If several
  /// layers are recomputed as a group, write() omits this layer's recomputation, and write_again()
  /// emits it separately.
  void write(Pass pass, GradientHook hook = {});
  void write_again();

 private:
  const OperatorGraph& graph() const { return instance_.graph(); }
  BufferId buffer(const Slot& slot) const {
    if (again_ && slot == Slot{graph().output, false} && instance_.output_again != kNone)
      return instance_.output_again;
    return (slot.gradient ? instance_.gradients : instance_.tensors)[slot.tensor];
  }
  bool has_temporary(std::uint32_t index) const {
    return !overwrites_ && instance_.shared->weight_gradients[index] != kNone;
  }
  bool adds_gradients() const { return !overwrites_ && step_.adds_gradients(); }

  void write(const GraphStep& step);
  void end_hooked_operator();
  void set_phase(const GraphStep& step);
  std::size_t first_captured_step() const;
  /// Allocates the weight-gradient buffers, if this backward pass needs new ones and has not
  /// allocated them yet. As in PyTorch's autograd, this happens as late as possible.
  void allocate_once();
  void exchange(const SlotExchange& exchange);
  /// Returns the source and destination views of a collective. If it writes a gradient, records
  /// that region in `gradients_written_`.
  std::vector<CollectivePart> parts_of(const SlotExchange& exchange, Channel channel);
  void launch(const Operator& op, std::uint32_t index, std::span<const KernelCall> calls);
  /// Emits a kernel that adds the operator's weight gradients from their temporary buffer to the
  /// gradient accumulator, if the backward kernels do not accumulate in place.
  void add_weight_gradients(const Operator& op, std::uint32_t index);

  // These three functions (operands.cpp) resolve a kernel's operands to this layer's buffers.
  Operand operand(const Operator& op, std::uint32_t index, const OperandRef& ref,
                  const OperandSlot& slot);
  Operand gradient_operand(const OperandRef& ref, Access access);
  Operand weight_gradient_operand(const Operator& op, std::uint32_t index, const OperandRef& ref);
  /// Returns the view to which kernels write the gradient of weight `id`. It is either the gradient
  /// accumulator, or a temporary buffer that is added to the accumulator afterward.
  View weight_gradient(const Operator& op, std::uint32_t index, WeightId id) const;
  View weight_sum(WeightId id) const;
  const WeightBuffers& home_of(WeightId id) const;
  View at_home(WeightId id, BufferId WeightBuffers::*buffer) const;

  StageWriter& writer_;
  const Step& step_;
  const GroupChannels& groups_;
  const GraphInstance& instance_;
  bool overwrites_;  ///< Weight gradients are overwritten, not accumulated.
  bool allocated_ = false;
  Pass pass_{};
  GradientHook hook_;
  const Operator* hooked_ = nullptr;  ///< the operator whose end `hook_` awaits
  bool again_ = false;
  /// The regions of activation gradients written so far; later writes to them accumulate.
  WrittenRegions gradients_written_;
  /// The regions of weight gradients written so far; later writes to them accumulate.
  WrittenRegions weights_written_;
};

}  // namespace stepcast
