#include "sim/apps/choose/advice/allocation_history.h"

#include <algorithm>
#include <utility>

#include "sim/apps/choose/advice/operators.h"

namespace stepcast::advice {
namespace {

class HistoryWriter {
 public:
  using enum AllocatorCall::Kind;

  HistoryWriter(RankRecord& rank, const std::vector<EarlierTensor>& earlier)
      : rank_(rank),
        log_(rank.memory),
        earlier_(earlier),
        old_allocations_(std::exchange(log_.allocations, {})),
        numbers_(old_allocations_.size(), kNone),
        is_alive_(old_allocations_.size()) {}

  void write(Bytes excess) && {
    write_setup();
    write_first_step();
    if (excess > Bytes(0)) {
      log_.calls.push_back({kAllocate, static_cast<std::uint32_t>(log_.allocations.size())});
      log_.allocations.push_back({.size = excess, .category = BufferCategory::kActivations});
    }
    log_.step_begin = log_.calls.size();
    std::erase_if(rank_.step, [&](const StepEntry& entry) { return !write_entry(entry); });
    log_.calls.push_back({kSynchronize});
    log_.step_end = log_.calls.size();
    for (StepEntry& entry : rank_.step) renumber(entry);
  }

 private:
  /// Appends an allocator call to the rewritten allocation log. Drops the call and returns false if
  /// it allocates a tensor that is already allocated, or uses or frees a tensor that is not.
  bool write_call(AllocatorCall call) {
    if (call.kind > kRecordStream) return log_.calls.push_back(call), true;
    const std::uint32_t id = call.allocation;
    if (is_alive_[id] == (call.kind == kAllocate)) return false;
    if (call.kind == kAllocate) {
      numbers_[id] = static_cast<std::uint32_t>(log_.allocations.size());
      log_.allocations.push_back(old_allocations_[id]);
    }
    is_alive_[id] = call.kind != kFree;
    log_.calls.push_back({call.kind, numbers_[id]});
    return true;
  }

  bool write_entry(const StepEntry& entry) {
    if (const auto* call = std::get_if<StreamCall>(&entry);
        call && call->kind >= StreamCall::Kind::kSyncStream &&
        call->kind != StreamCall::Kind::kSyncEvent)
      write_call({kSynchronize});
    const auto* const call = std::get_if<AllocatorCall>(&entry);
    return !call || write_call(*call);
  }

  /// Copies the allocator calls of the script's setup, which ends when the first activation is
  /// allocated.
  void write_setup() {
    const std::vector<AllocatorCall> calls = std::exchange(log_.calls, {});
    for (std::size_t i = 0; i < log_.step_begin; ++i) {
      if (calls[i].kind == kAllocate &&
          old_allocations_[calls[i].allocation].category == BufferCategory::kActivations)
        break;
      write_call(calls[i]);
    }
    free_all_but_earlier();
  }

  void write_first_step() {
    allocate_earlier(false);
    bool has_state = false;
    for (const StepEntry& entry : rank_.step) {
      const auto* const op = std::get_if<RecordedOperator>(&entry);
      if (op && op->phase == Phase::kOptimizer && !std::exchange(has_state, true))
        allocate_earlier(true);
      write_entry(entry);
    }
    write_call({kSynchronize});
    for (const auto [id, successor] : earlier_)
      if (successor != kNone && is_alive_[successor]) {
        numbers_[id] = numbers_[successor];
        is_alive_[id] = true;
        is_alive_[successor] = false;
      }
    free_all_but_earlier();
    allocate_earlier(false);
    allocate_earlier(true);
  }

  void allocate_earlier(bool is_optimizer_state) {
    for (const auto [id, successor] : earlier_)
      if (successor == kNone &&
          is_optimizer_state == (old_allocations_[id].category == BufferCategory::kOptimizerState))
        write_call({kAllocate, id});
  }

  void free_all_but_earlier() {
    std::vector<bool> stays(is_alive_.size());
    for (const EarlierTensor& tensor : earlier_) stays[tensor.id] = true;
    for (std::uint32_t id = 0; id < stays.size(); ++id)
      if (!stays[id]) write_call({kFree, id});
  }

  void renumber(StepEntry& entry) const {
    if (auto* op = std::get_if<RecordedOperator>(&entry))
      for_each_tensor(
          *op, [&](RecordedTensor& tensor) { tensor.allocation = numbers_[tensor.allocation]; });
    if (auto* transfer = std::get_if<RecordedTransfer>(&entry))
      for (std::uint32_t& id : transfer->written) id = numbers_[id];
    if (auto* call = std::get_if<AllocatorCall>(&entry); call && call->kind <= kRecordStream)
      call->allocation = numbers_[call->allocation];
  }

  RankRecord& rank_;
  AllocationLog& log_;
  const std::vector<EarlierTensor>& earlier_;
  const std::vector<Allocation> old_allocations_;
  // For each allocation ID of the original record, numbers_ holds its ID in the new history, and
  // is_alive_ holds whether it is currently allocated.
  std::vector<std::uint32_t> numbers_;
  std::vector<bool> is_alive_;
};

}  // namespace

Bytes excess_of_other_steps(const AllocationLog& log) {
  Bytes live(0), of_all(0), of_step(0);
  bool is_after_setup = false;
  for (std::size_t i = 0; i < log.calls.size(); ++i) {
    const auto [kind, id] = log.calls[i];
    if (kind == AllocatorCall::Kind::kFree) live -= log.allocations[id].size;
    if (kind == AllocatorCall::Kind::kAllocate) {
      live += log.allocations[id].size;
      is_after_setup |= log.allocations[id].category == BufferCategory::kActivations;
    }
    if (is_after_setup) of_all = std::max(of_all, live);
    if (i + 1 >= log.step_begin && i < log.step_end) of_step = std::max(of_step, live);
  }
  return std::max(of_all, of_step) - of_step;
}

RankRecord with_new_history(RankRecord rank, const std::vector<EarlierTensor>& earlier,
                            Bytes excess) {
  HistoryWriter(rank, earlier).write(excess);
  return rank;
}

}  // namespace stepcast::advice
