#include "sim/apps/choose/advice/fusion.h"

#include <algorithm>
#include <cmath>
#include <map>

#include "sim/apps/choose/advice/dataflow.h"

namespace stepcast::advice {
namespace {

/// Returns for each position whether its operator is compiled. A record does not link a backward
/// operator to its forward one. It is taken to belong to the last forward operator that has used
/// one of its inputs, and without one, to the same code as the backward operator before it. Scalars
/// do not count, since the call of backward() creates the first gradient.
std::vector<bool> compiled_positions(const EditableStep& step, const IsCompiled& is_compiled) {
  std::vector<bool> compiled(step.entries().size());
  std::vector<std::int64_t> last_use(step.num_allocations(), -1);
  bool is_in_compiled_backward = false;
  for (const Position at : step.operators()) {
    const RecordedOperator& op = step.op(at);
    if (is_forward(op)) {
      compiled[at] = is_compiled(step, at);
      for_each_tensor(op, [&](const RecordedTensor& tensor) { last_use[tensor.allocation] = at; });
      is_in_compiled_backward &= op.phase == Phase::kRecompute;
    } else if (op.phase == Phase::kBackward) {
      std::int64_t forward = -1;
      for (const RecordedTensor& input : op.inputs)
        if (input.allocation != kNone && !input.shape.empty())
          forward = std::max(forward, last_use[input.allocation]);
      if (forward >= 0) is_in_compiled_backward = compiled[static_cast<std::size_t>(forward)];
      compiled[at] = is_in_compiled_backward;
    }
  }
  return compiled;
}

/// The operators that reduce over the batch. When compiled, they need a second pass over their
/// inputs and two extra kernels.
constexpr std::string_view kReducesOverBatch =
    "*_batch_norm *_norm_backward _native_batch_norm* _batch_norm* native_group_norm";

constexpr std::string_view kReducesRows =
    "sum mean var* amax max *softmax *softmax_backward_data native_layer_norm* _fused_rms_norm* "
    "linalg_vector_norm";

class Fuser {
 public:
  Fuser(EditableStep& step, const IsCompiled& is_compiled)
      : step_(step),
        flow_(step),
        group_of_(step.entries().size(), kNone),
        is_compiled_(compiled_positions(step, is_compiled)) {}

  void run() && {
    Position run_begin = 0;
    const RecordedOperator* previous = nullptr;
    for (Position at = 0; at < step_.entries().size(); ++at) {
      const StepEntry& entry = step_.entries()[at];
      if (std::holds_alternative<AllocatorCall>(entry)) continue;
      const auto* const op = std::get_if<RecordedOperator>(&entry);
      if (!op || !previous || previous->phase != op->phase) run_begin = at;
      if (op && is_compiled_[at] && is_fusable(*op)) join(at, run_begin);
      previous = op;
    }
    for (const Position at : step_.operators())
      if (is_compiled_[at]) move_into_graph(step_.change(at));
    for (const auto& [last, members] : groups_) fuse(last, members);
  }

 private:
  using Tensors = std::map<std::uint32_t, RecordedTensor>;  // keyed by allocation

  /// Makes `op` look as if it had been recorded in a compiled graph: it has no module path, and a
  /// GEMM's output is allocated by aten.empty_strided.
  void move_into_graph(RecordedOperator& op) {
    op.module = 0;
    if (step_.kind(op) == OperatorKind::kGemm)
      step_.changed_rank().memory.allocations[op.outputs[0].allocation].op =
          step_.text_of("aten.empty_strided");
  }

  /// Returns whether Inductor can fuse `op`. Gradient accumulation and DDP's copies of gradients
  /// are not fusable, because they run outside the compiled graph.
  bool is_fusable(const RecordedOperator& op) const {
    if (step_.kind(op) < OperatorKind::kEmpty) return false;
    const RecordedTensor& output = op.outputs[0];
    return !is_in_place(op) || (is_forward(op) && output.shape.empty()) ||
           (!step_.predates_step(output.allocation) &&
            !step_.holds(output, BufferCategory::kGradients));
  }

  /// Merges the operator at `at` with the fusion groups that compute its inputs. A group stays
  /// separate if an operator outside it reads one of its results before `at`.
  void join(Position at, Position run_begin) {
    constexpr std::size_t kLargestGroup = 64;  // Inductor's max_fusion_size
    std::vector<Position> members = {at};
    for (const RecordedTensor& input : step_.op(at).inputs) {
      const Position writer = flow_.writer(at, input);
      if (writer == kNone || writer < run_begin) continue;
      const auto group = groups_.find(group_of_[writer]);
      if (group == groups_.end() || members.size() + group->second.size() > kLargestGroup ||
          is_needed_before(at, group->second))
        continue;
      members.insert(members.end(), group->second.begin(), group->second.end());
      groups_.erase(group);
    }
    for (const Position member : members) group_of_[member] = at;
    groups_[at] = std::move(members);
  }

  bool is_needed_before(Position at, const std::vector<Position>& members) const {
    for (const Position member : members)
      for (const RecordedTensor& output : step_.op(member).outputs)
        for (const Position reader : flow_.readers(member, output))
          if (reader < at && group_of_[reader] != group_of_[member]) return true;
    return false;
  }

  static double bytes_in(const Tensors& tensors) {
    double bytes = 0;
    for (const auto& entry : tensors) bytes += entry.second.bytes;
    return bytes;
  }

  static std::vector<RecordedTensor> listed(const Tensors& tensors) {
    std::vector<RecordedTensor> list;
    for (const auto& entry : tensors) list.push_back(entry.second);
    return list;
  }

  void add_inputs(Position at, Tensors& inputs) const {
    const RecordedOperator& op = step_.op(at);
    for (RecordedTensor input : op.inputs) {
      const Position writer = flow_.writer(at, input);
      if (input.allocation == kNone || (writer != kNone && group_of_[writer] == group_of_[at]))
        continue;
      if (step_.is(op, "embedding index index_select gather"))
        input.bytes = std::min(input.bytes, op.outputs[0].bytes);
      if (const auto sources = recomputed_.find(input.allocation); sources != recomputed_.end())
        inputs.insert(sources->second.begin(), sources->second.end());
      else if (const auto [known, is_new] = inputs.emplace(input.allocation, input);
               !is_new && input.layout == TensorLayout::kStrided)
        known->second.bytes =
            std::min(known->second.bytes + input.bytes,
                     static_cast<double>(step_.allocation(input.allocation).size.value()));
    }
  }

  /// Adds to `outputs` the results of the operator at `at` that its fused kernel must write to
  /// memory. A forward result that only fused backward operators read is added to `saved` instead,
  /// because they could recompute it.
  void add_outputs(Position at, Tensors& outputs, Tensors& saved) const {
    const RecordedOperator& op = step_.op(at);
    for (const RecordedTensor& output : op.outputs) {
      if (output.allocation == kNone) continue;
      std::vector<Position> readers = flow_.readers(at, output);
      const bool is_result =
          (readers.empty() && at == group_of_[at]) || step_.outlives_step(output.allocation);
      std::erase_if(readers, [&](Position reader) { return group_of_[reader] == group_of_[at]; });
      if (readers.empty() && !is_result) continue;
      const bool is_saved =
          !is_result && is_forward(op) && output.is_floating &&
          std::ranges::all_of(readers, [&](Position reader) {
            return step_.op(reader).phase == Phase::kBackward && group_of_[reader] != kNone;
          });
      (is_saved ? saved : outputs).emplace(output.allocation, output);
    }
  }

  void fuse(Position last, const std::vector<Position>& members) {
    Tensors inputs, outputs, saved;
    double second_pass = 0;
    bool reduces = false;
    for (const Position at : members) {
      add_inputs(at, inputs);
      add_outputs(at, outputs, saved);
      step_.remove(at);
      reduces |= step_.is(step_.op(at), kReducesRows);
      if (step_.is(step_.op(at), kReducesOverBatch))
        for (const RecordedTensor& input : step_.op(at).inputs) second_pass += input.bytes;
    }
    // For the backward pass, AOTAutograd's partitioner saves either a kernel's inputs or its
    // intermediate results, whichever are smaller.
    if (bytes_in(inputs) <= bytes_in(saved))
      for (const auto& entry : saved) recomputed_[entry.first] = inputs;
    else
      outputs.merge(saved);
    const auto add_kernel = [&](const char* name, double bytes, const Tensors& read,
                                const Tensors& written) {
      RecordedOperator kernel =
          step_.new_operator(name, step_.op(last), listed(read), listed(written));
      kernel.arguments = {{"bytes", {std::max<std::int64_t>(std::llround(bytes), 1)}}};
      step_.insert_before(last, std::move(kernel));
    };
    if (outputs.empty()) return;
    if (second_pass > 0) {
      add_kernel("inductor.triton_red_fused", std::min(second_pass, bytes_in(inputs)), inputs,
                 outputs);
      add_kernel("inductor.triton_per_fused", 0, {}, outputs);
    }
    add_kernel(reduces ? "inductor.triton_red_fused" : "inductor.triton_poi_fused",
               bytes_in(inputs) + bytes_in(outputs), inputs, outputs);
  }

  EditableStep& step_;
  const Dataflow flow_;
  // The groups of fused operators, by the position of their last operator.
  std::map<Position, std::vector<Position>> groups_;
  std::vector<Position> group_of_;
  std::vector<bool> is_compiled_;
  std::map<std::uint32_t, Tensors>
      recomputed_;  // for each unsaved tensor, the inputs from which backward recomputes it
};

}  // namespace

void compile_operators(EditableStep& step, const IsCompiled& is_compiled) {
  Fuser(step, is_compiled).run();
}

}  // namespace stepcast::advice
