#include "sim/apps/choose/advice/editable_step.h"

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/apps/choose/advice/operators.h"
#include "sim/base/plain_text.h"
#include "sim/capture/operator_traffic.h"
#include "sim/capture/record.h"

namespace stepcast::advice {
namespace {

/// An allocation that already exists at the start of the recorded step that is being predicted.
struct EarlierTensor {
  std::uint32_t id = 0;
  /// If the step frees this allocation and creates a replacement for the next step, the ID of the
  /// replacement; otherwise kNone.
  std::uint32_t successor = kNone;
};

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

/// A capture records several training steps, and one of them is used for the prediction. Returns
/// the bytes by which the peak memory of the other steps exceeds that step's peak. An evaluation or
/// a longer batch can cause such an excess.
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

/// Returns `rank` with a rebuilt sequence of allocator calls and renumbered allocations. The
/// sequence covers the script's setup, a first step that allocates the optimizer state, and the
/// recorded step that is being predicted.
///
/// `excess` is the additional peak memory of the script's other steps (excess_of_other_steps()). No
/// script edit is known to reduce it, so it is allocated before the last step of the sequence and
/// counts toward the peak.
RankRecord with_new_history(RankRecord rank, const std::vector<EarlierTensor>& earlier,
                            Bytes excess) {
  HistoryWriter(rank, earlier).write(excess);
  return rank;
}

}  // namespace

EditableStep::EditableStep(RankRecord rank)
    : rank_(std::move(rank)),
      excess_(excess_of_other_steps(rank_.memory)),
      storages_(rank_.memory.allocations.size()) {
  for (const std::string& text : rank_.memory.texts) kinds_.push_back(kind_of_operator(text));
  index_entries();
  find_lifetimes();
  find_successors();
}

void EditableStep::find_lifetimes() {
  const AllocationLog& log = rank_.memory;
  for (std::size_t i = 0; i < log.step_end; ++i) {
    const auto [kind, id] = log.calls[i];
    if (kind > AllocatorCall::Kind::kFree) continue;
    storages_[id].outlives_step = kind == AllocatorCall::Kind::kAllocate;
    if (i < log.step_begin) storages_[id].predates_step = storages_[id].outlives_step;
  }
}

void EditableStep::find_successors() {
  std::multimap<std::tuple<Bytes, std::uint32_t, std::uint32_t>, std::uint32_t> freed;
  for (std::uint32_t id = 0; id < storages_.size(); ++id) {
    if (predates_step(id) == outlives_step(id)) continue;
    const std::tuple key(allocation(id).size, allocation(id).op, allocation(id).source);
    if (predates_step(id)) {
      freed.emplace(key, id);
    } else if (const auto same = freed.lower_bound(key);
               same != freed.end() && same->first == key) {
      storages_[freed.extract(same).mapped()].successor = id;
    }
  }
}

std::string_view EditableStep::name(const RecordedOperator& op) const {
  return bare_operator_name(rank_.text(op.name));
}

bool EditableStep::is(const RecordedOperator& op, std::string_view names) const {
  return is_listed(name(op), names);
}

/// Returns the operator's kind. An operator whose first output is missing or not on the device is
/// classified as kOpaque, so for every other kind, callers can assume that outputs[0] is a device
/// tensor.
OperatorKind EditableStep::kind(const RecordedOperator& op) const {
  if (op.outputs.empty() || op.outputs[0].allocation == kNone) return OperatorKind::kOpaque;
  const OperatorKind kind = kinds_[op.name];
  if (!uses_tensor_cores(kind)) return kind;
  const bool is_whole =
      op.inputs.size() >= 2 && !op.inputs[0].shape.empty() && op.outputs[0].elements() > 0 &&
      (kind != OperatorKind::kGemm ||
       (left_of(op).shape.size() >= 2 && left_of(op).shape.size() == right_of(op).shape.size()));
  return is_whole ? kind : OperatorKind::kOpaque;
}

bool EditableStep::has(std::string_view names) const {
  std::vector<bool> is_seen(kinds_.size());
  return std::ranges::any_of(operators_, [&](Position at) {
    if (is_seen[op(at).name]) return false;
    is_seen[op(at).name] = true;
    return is(op(at), names);
  });
}

bool EditableStep::holds(const RecordedTensor& tensor, BufferCategory category) const {
  return tensor.allocation != kNone && allocation(tensor.allocation).category == category;
}

std::uint32_t EditableStep::text_of(const std::string& name) {
  const auto [known, is_new] = new_names_.try_emplace(name, kinds_.size());
  if (is_new) {
    kinds_.push_back(kind_of_operator(name));
    rank_.memory.texts.push_back(name);
  }
  return known->second;
}

RecordedOperator EditableStep::new_operator(const std::string& name, const RecordedOperator& like,
                                            std::vector<RecordedTensor> inputs,
                                            std::vector<RecordedTensor> outputs) {
  return {.name = text_of(name),
          .module = like.module,
          .source = like.source,
          .stream = like.stream,
          .phase = like.phase,
          .line = like.line,
          .inputs = std::move(inputs),
          .outputs = std::move(outputs),
          .arguments = {}};
}

RecordedTensor EditableStep::new_tensor(RecordedTensor like, const RecordedOperator& maker) {
  like.allocation = static_cast<std::uint32_t>(storages_.size());
  storages_.emplace_back();
  rank_.memory.allocations.push_back(
      {.size = Bytes(std::max<std::int64_t>(std::llround(like.bytes), 1)),
       .stream = maker.stream,
       .category = is_forward(maker) ? BufferCategory::kActivations : BufferCategory::kWorkspace,
       .op = maker.name,
       .module = maker.module,
       .source = maker.source});
  return like;
}

void EditableStep::resize(std::uint32_t id, double factor) {
  Bytes& size = rank_.memory.allocations[id].size;
  size = Bytes(std::max<std::int64_t>(std::llround(static_cast<double>(size.value()) * factor), 1));
}

std::vector<EditableStep::Uses> EditableStep::uses() const {
  std::vector<Uses> all(storages_.size());
  for (Position at = 0; at < rank_.step.size(); ++at) {
    const auto add = [&](std::uint32_t id, bool is_saved) {
      all[id] = {std::min(all[id].first, at), at, all[id].is_saved || is_saved};
    };
    if (const auto* op = std::get_if<RecordedOperator>(&rank_.step[at]))
      for_each_tensor(*op, [&](const RecordedTensor& tensor) {
        add(tensor.allocation, op->phase == Phase::kBackward);
      });
    if (const auto* transfer = std::get_if<RecordedTransfer>(&rank_.step[at]))
      for (const std::uint32_t id : transfer->written) add(id, false);
  }
  return all;
}

void EditableStep::index_entries() {
  operators_.clear();
  for (Position at = 0; at < rank_.step.size(); ++at)
    if (std::holds_alternative<RecordedOperator>(rank_.step[at])) operators_.push_back(at);
  is_removed_.assign(rank_.step.size(), false);
  for (std::size_t id = 0; const Uses& use : uses()) {
    storages_[id].was_used |= use.first != kNone;
    storages_[id++].was_saved = use.is_saved;
  }
}

void EditableStep::merge_changes() {
  std::vector<StepEntry> merged;
  merged.reserve(rank_.step.size() + inserted_.size());
  auto next = inserted_.begin();
  for (Position at = 0; at <= rank_.step.size(); ++at) {
    for (; next != inserted_.end() && next->first <= 2 * at; ++next)
      merged.push_back(std::move(next->second));
    if (at < rank_.step.size() && !is_removed_[at]) merged.push_back(std::move(rank_.step[at]));
  }
  rank_.step = std::move(merged);
  inserted_.clear();
  is_removed_.assign(rank_.step.size(), false);
}

void EditableStep::place_allocator_calls() {
  using enum AllocatorCall::Kind;
  const std::vector<Uses> all = uses();
  std::vector<bool> is_allocated(all.size()), is_freed(all.size());
  Phase phase = Phase::kForward;
  for (Position at = 0; at < rank_.step.size(); ++at) {
    if (const auto* op = std::get_if<RecordedOperator>(&rank_.step[at])) phase = op->phase;
    const auto* const call = std::get_if<AllocatorCall>(&rank_.step[at]);
    if (!call || call->kind > kRecordStream) continue;
    const std::uint32_t id = call->allocation;
    if (predates_step(id) || !storages_[id].was_used) continue;
    const Uses& use = all[id];
    const bool is_released = storages_[id].was_saved && !use.is_saved && phase == Phase::kBackward;
    // If a tensor is freed before its last use, remove that free; the loop below inserts a new one
    // after the last use. Leave the frees of weights in place: FSDP really does free a weight that
    // recomputation still refers to, and all-gathers it again into a different allocation.
    const bool is_needed = at < use.last && allocation(id).category != BufferCategory::kParameters;
    if (use.first == kNone || is_freed[id] || (call->kind == kAllocate && at > use.first) ||
        (call->kind == kFree && (is_released || is_needed)))
      remove(at);
    else if (call->kind != kRecordStream)
      (call->kind == kAllocate ? is_allocated : is_freed)[id] = true;
  }
  for (std::uint32_t id = 0; id < all.size(); ++id) {
    if (predates_step(id)) continue;
    if (all[id].first == kNone) {
      storages_[id].outlives_step &= !storages_[id].was_used;
      continue;
    }
    if (!is_allocated[id]) insert_before(all[id].first, AllocatorCall{kAllocate, id});
    if (!is_freed[id] && !outlives_step(id)) insert_after(all[id].last, AllocatorCall{kFree, id});
  }
}

void EditableStep::commit() {
  merge_changes();
  place_allocator_calls();
  merge_changes();
  index_entries();
}

RankRecord EditableStep::record_for_timing() const {
  RankRecord rank = rank_;
  std::erase_if(rank.step, [](const StepEntry& entry) {
    return std::holds_alternative<AllocatorCall>(entry);
  });
  rank.memory.calls.clear();
  rank.memory.step_begin = rank.memory.step_end = 0;
  return rank;
}

RankRecord EditableStep::record() const {
  std::vector<EarlierTensor> earlier;
  for (std::uint32_t id = 0; id < storages_.size(); ++id)
    if (predates_step(id)) earlier.push_back({id, storages_[id].successor});
  return with_new_history(rank_, earlier, excess_);
}

}  // namespace stepcast::advice
