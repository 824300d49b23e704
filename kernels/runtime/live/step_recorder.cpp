#include "kernels/runtime/live/step_recorder.h"

#include <algorithm>

#include "kernels/runtime/ranks/core_clock.h"
#include "sim/program/channels.h"
#include "sim/program/traffic.h"

namespace stepcast {
namespace {

struct NameOf {
  std::string operator()(const Compute& op) const { return std::string(info(op.kernel.kind).name); }
  std::string operator()(const Collective& op) const { return std::string(name_of(op.kind)); }
  std::string operator()(const Send&) const { return "send"; }
  std::string operator()(const Recv&) const { return "receive"; }
  std::string operator()(const HostCopy&) const { return "copy to or from the host"; }
  std::string operator()(const HostWork& op) const {
    return op.kernels.empty() ? "" : "optimizer step on the host";
  }
  std::string operator()(const auto&) const { return {}; }
};

/// Returns whether the operand is an input of indices that an earlier op of the step computed, such
/// as MoE routing slots. The recorder copies such operands, so that replaying the kernel later does
/// not read invalid indices from reused memory. Token IDs and labels are indices too, but need no
/// copy because their buffers are never freed.
bool is_index_input(const OperandSlot& slot) {
  return slot.access == Access::kRead && (slot.name == "slots" || slot.name == "indices");
}

std::vector<std::string> names_of(const Block& block) {
  std::vector<std::string> names;
  for (const Op& op : block.ops) {
    std::string name = std::visit(NameOf{}, op.what);
    if (!name.empty() && op.origin.layer >= 0)
      name += " of layer " + std::to_string(op.origin.layer);
    if (!name.empty()) name += " in " + block.name;
    names.push_back(std::move(name));
  }
  return names;
}

}  // namespace

double seconds_waiting_for_host(std::span<const IssuedOp> ops, double begin, double end) {
  double waited = 0, idle_since = begin;
  for (const IssuedOp& op : ops) {
    waited += std::max(0.0, op.issued - idle_since);
    idle_since = std::max(op.issued, op.end);
  }
  return waited + std::max(0.0, end - idle_since);
}

StepRecorder::StepRecorder(const Job& job, RankContext& context, LiveDevice& device)
    : program_(job.programs[job.ranks[static_cast<std::size_t>(context.rank())].program]),
      context_(context),
      device_(device) {
  sent_.resize(program_.channels.size());
  const RankPlace& place = job.ranks[static_cast<std::size_t>(context.rank())];
  for (const Block& block : program_.blocks) {
    names_.push_back(names_of(block));
    std::vector<double>& bytes = bytes_.emplace_back();
    for (const Op& op : block.ops)
      bytes.push_back(bytes_sent(op.what, members_of(job, place, op.what)));
  }
}

void StepRecorder::begin_step(std::int64_t step) {
  context_.begin_operation("step " + std::to_string(step));
  step_ = step;
  ops_.clear();
  std::ranges::fill(sent_, 0);
  if (record_times_) device_.begin_stamps();
  if (!record_memory_) return;
  launches_.clear();
  index_copies_.clear();
  collectives_.clear();
}

void StepRecorder::prepares(std::string_view weights) {
  context_.begin_operation("first values of " + std::string(weights));
}

void StepRecorder::begins(std::uint32_t call, std::uint32_t op) {
  const std::string& name = names_[program_.calls[call].block][op];
  if (name.empty()) return;
  context_.begin_operation(name);
  const What& what = program_.blocks[program_.calls[call].block].ops[op].what;
  if (const auto channel = channel_of(what))
    sent_[static_cast<std::size_t>(*channel)] += bytes_[program_.calls[call].block][op];
  if (record_times_)
    ops_.push_back({.call = call, .op = op, .begin = device_.stamp(stream_of(call, op))});
}

void StepRecorder::ended(std::uint32_t call, std::uint32_t op) {
  if (!record_times_ || names_[program_.calls[call].block][op].empty()) return;
  ops_.back().end = device_.stamp(stream_of(call, op));
  if (device_.asynchronous()) ops_.back().issued = wall_seconds();
}

Stream StepRecorder::stream_of(std::uint32_t call, std::uint32_t op) const {
  return program_.blocks[program_.calls[call].block].ops[op].stream;
}

std::vector<TimedOp> StepRecorder::ops() const {
  std::vector<TimedOp> ops;
  for (const Stamped& op : ops_)
    ops.push_back({.call = op.call,
                   .op = op.op,
                   .begin = device_.seconds(op.begin),
                   .end = op.end ? device_.seconds(*op.end) : 0});
  return ops;
}

std::vector<IssuedOp> StepRecorder::compute_ops() const {
  std::vector<IssuedOp> ops;
  for (const Stamped& op : ops_)
    if (op.end && stream_of(op.call, op.op) == Stream::kCompute)
      ops.push_back({.issued = op.issued, .end = device_.seconds(*op.end)});
  return ops;
}

void StepRecorder::waits() {
  if (device_.asynchronous())
    context_.begin_operation("step " + std::to_string(step_) + ", all of whose ops are issued");
}

void StepRecorder::computes(const Launch& launch) {
  if (!record_memory_) return;
  launches_.push_back({.kernel = &launch.kernel,
                       .arguments = &launch.arguments,
                       .operands = {launch.operands.begin(), launch.operands.end()},
                       .index = launch.index});
  const Signature& signature = signature_of(launch.kernel.kind);
  std::vector<LiveOperand>& operands = launches_.back().operands;
  for (std::size_t i = 0; i < operands.size(); ++i)
    if (operands[i] && is_index_input(signature.slot(i))) keep_copy(operands[i]);
}

void StepRecorder::keep_copy(LiveOperand& indices) {
  std::vector<std::byte> bytes(
      static_cast<std::size_t>(indices.layout.end() - indices.layout.offset) *
      sizeof(std::int32_t));
  device_.wait_for_all();
  device_.read(reinterpret_cast<const std::byte*>(indices.ids()), bytes);
  indices.memory = index_copies_.emplace_back(device_.allocate(Bytes(std::ssize(bytes)))).get();
  indices.layout.offset = 0;
  device_.write(bytes, indices.memory);
}

void StepRecorder::communicates(const Collective& op, std::span<const std::byte> from,
                                std::span<std::byte> to) {
  if (record_memory_) collectives_.push_back({&op, from, to});
}

}  // namespace stepcast
