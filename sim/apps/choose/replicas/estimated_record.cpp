#include "sim/apps/choose/replicas/estimated_record.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/capture/other_replicas.h"
#include "sim/capture/recorded_kernels.h"
#include "sim/capture/sdpa_backend.h"
#include "sim/capture/shaped_operators.h"

namespace stepcast {
namespace {

constexpr std::int64_t kAmpereCapability = 80, kHopperCapability = 90;

/// The name of an attention operator on another GPU, and whether PyTorch itself makes that choice.
struct ConvertedAttention {
  std::string name;
  bool is_certain = true;
};

/// Returns the operator that runs the fused attention `op` on a GPU of compute capability
/// `capability`. `first` is the index of the queries among its inputs.
ConvertedAttention converted_attention(const RankRecord& rank, const RecordedOperator& op,
                                       std::size_t first, std::int64_t capability) {
  const std::string& name = rank.text(op.name);
  const bool is_backward = first > 0;
  if (attention_implementation_of(name) == "FA3" && capability != kHopperCapability)
    return {is_backward ? "flash_attn._backward" : "flash_attn._forward", false};
  if (!name.starts_with("aten._scaled_dot_product_") || op.inputs.size() < first + 3 ||
      op.inputs[first].shape.size() != 4 || op.inputs[first + 1].shape.size() != 4 ||
      op.inputs[first + 2].shape.size() != 4)
    return {name, capability >= kAmpereCapability};
  const auto sdpa = [&](const std::string& backend) {
    return "aten._scaled_dot_product_" + backend + "_attention" + (is_backward ? "_backward" : "");
  };
  const RecordedTensor &queries = op.inputs[first], &keys = op.inputs[first + 1];
  // With grouped-query attention, SDPA may have to fall back to its unfused backend.
  if (capability < kAmpereCapability) return {sdpa("efficient"), queries.shape[1] == keys.shape[1]};
  const bool is_preferred = prefers_cudnn(rank.header, capability);
  if (is_preferred == prefers_cudnn(rank.header, capability_of(rank.header))) return {name};
  const std::string chosen =
      attention_operator(rank.header, capability, queries, op.inputs[first + 2].shape[3],
                         has_attention_mask(op, first)) +
      (is_backward ? "_backward" : "");
  // The script may have selected a backend itself, so only the switch to or from cuDNN applies.
  return {(is_preferred ? chosen : name) == sdpa("cudnn") ? chosen : name};
}

/// Renames the attention operators of `rank`, and returns whether all choices are certain.
bool convert_attention(RankRecord& rank, std::int64_t capability) {
  std::vector<std::string>& texts = rank.memory.texts;
  std::map<std::uint32_t, const ShapedOperator*> shapes;
  std::map<std::string, std::uint32_t> added;
  bool is_certain = true;
  for (StepEntry& entry : rank.step) {
    auto* const op = std::get_if<RecordedOperator>(&entry);
    if (!op) continue;
    if (!shapes.contains(op->name)) shapes[op->name] = find_shaped(texts[op->name]);
    const ShapedOperator* const shaped = shapes[op->name];
    if (!shaped || shaped->form != ShapedOperator::Form::kAttention) continue;
    const ConvertedAttention converted = converted_attention(rank, *op, shaped->first, capability);
    is_certain &= converted.is_certain;
    if (converted.name == texts[op->name]) continue;
    const auto [known, is_new] =
        added.try_emplace(converted.name, static_cast<std::uint32_t>(texts.size()));
    if (is_new) texts.push_back(converted.name);
    op->name = known->second;
  }
  return is_certain;
}

/// Returns `dtype` if `device` computes in it, and otherwise the narrowest wider type in which it
/// does.
Dtype nearest_dtype(Dtype dtype, const Device& device) {
  for (const Dtype other : {dtype, Dtype::kFp8, Dtype::kBf16, Dtype::kFp16})
    if (size_of(other) >= size_of(dtype) && device.peak(other) > FlopsPerSec{}) return other;
  return Dtype::kFp32;
}

/// Replaces the dtypes that `device` lacks, and returns whether there were none.
bool convert_dtypes(RankRecord& rank, const Device& device) {
  bool is_unchanged = true;
  for (StepEntry& entry : rank.step)
    if (auto* const op = std::get_if<RecordedOperator>(&entry))
      for (auto* const tensors : {&op->inputs, &op->outputs})
        for (RecordedTensor& tensor : *tensors) {
          const Dtype nearest = nearest_dtype(tensor.dtype, device);
          is_unchanged &= std::exchange(tensor.dtype, nearest) == nearest;
        }
  return is_unchanged;
}

/// Returns the allocations of `category` that exist when the predicted step begins.
std::set<std::uint32_t> resident_allocations(const AllocationLog& log, BufferCategory category) {
  std::set<std::uint32_t> resident;
  for (const AllocatorCall& call : std::span(log.calls).first(log.step_begin)) {
    if (call.kind == AllocatorCall::Kind::kFree) resident.erase(call.allocation);
    if (call.kind == AllocatorCall::Kind::kAllocate &&
        log.allocations[call.allocation].category == category)
      resident.insert(call.allocation);
  }
  return resident;
}

/// Multiplies the memory of the optimizer state by `factor`, and with `includes_weights` also that
/// of the parameters and gradients. A full copy of the model from before it was sharded keeps its
/// size.
void scale_state(AllocationLog& log, double factor, bool includes_weights) {
  const std::set<std::uint32_t> weights = resident_allocations(log, BufferCategory::kParameters);
  for (std::uint32_t index = 0; index < log.allocations.size(); ++index) {
    Allocation& allocation = log.allocations[index];
    if (allocation.category == BufferCategory::kOptimizerState ||
        (includes_weights &&
         (allocation.category == BufferCategory::kGradients || weights.contains(index))))
      allocation.size = Bytes(static_cast<std::int64_t>(
          std::ceil(static_cast<double>(allocation.size.value()) * factor)));
  }
}

/// Returns whether each of `shards` ranks stores only its shard of the parameters, as under FSDP
/// and ZeRO-3. The shard then takes at most 4 bytes for each of its elements, plus some padding.
/// So do 16-bit weights that two ranks replicate, but ZeRO-1 and ZeRO-2 receive them in place.
bool shards_parameters(const RankRecord& rank, std::int64_t shards) {
  constexpr double kMaxBytesPerElement = 5;
  std::int64_t tp = 1;
  for (const RecordedGroup& group : rank.groups)
    if (group.role == GroupRole::kTensor) tp = std::max(tp, std::ssize(group.ranks));
  std::set<std::uint32_t> written;
  for (const StepEntry& entry : rank.step)
    if (const auto* const transfer = std::get_if<RecordedTransfer>(&entry))
      written.insert(transfer->written.begin(), transfer->written.end());
  Bytes stored(0), received(0);
  for (const std::uint32_t index : resident_allocations(rank.memory, BufferCategory::kParameters)) {
    stored += rank.memory.allocations[index].size;
    if (written.contains(index)) received += rank.memory.allocations[index].size;
  }
  if (2 * received.value() > stored.value()) return false;
  return static_cast<double>(stored.value()) * static_cast<double>(shards * tp) <=
         kMaxBytesPerElement * static_cast<double>(rank.header.parameters);
}

/// The collectives that distribute updated shards, and the process group in which they run.
struct ShardCollectives {
  std::map<std::uint32_t, CollectiveKind> kinds;  ///< indexed by RecordedTransfer::number
  std::uint32_t group = 0;
};

/// Replaces the collectives by which change_replicas() recognizes sharding with all-reduces, and
/// returns the original ones.
ShardCollectives hide_sharding(RankRecord& rank) {
  ShardCollectives hidden;
  for (StepEntry& entry : rank.step) {
    auto* const transfer = std::get_if<RecordedTransfer>(&entry);
    if (!transfer || transfer->way != ChannelKind::kGroup || transfer->size < kLeastPayload ||
        rank.groups[transfer->group].role != GroupRole::kData ||
        (transfer->kind != CollectiveKind::kAllGather &&
         transfer->kind != CollectiveKind::kBroadcast))
      continue;
    hidden.kinds[transfer->number] = std::exchange(transfer->kind, CollectiveKind::kAllReduce);
    hidden.group = transfer->group;
  }
  return hidden;
}

void restore_sharding(RankRecord& rank, const ShardCollectives& hidden) {
  for (StepEntry& entry : rank.step)
    if (auto* const transfer = std::get_if<RecordedTransfer>(&entry);
        transfer && hidden.kinds.contains(transfer->number))
      transfer->kind = hidden.kinds.at(transfer->number);
}

}  // namespace

bool can_convert_record(const RankHeader& header, const Device& device) {
  const std::int64_t from = capability_of(header);
  const std::int64_t to = device.cuda_features().compute_capability;
  return from > 0 && to > 0 && (from >= kAmpereCapability || to < kAmpereCapability);
}

std::optional<Dtype> missing_dtype(const Record& record, const Device& device) {
  for (const RankRecord& rank : record.ranks)
    for (const StepEntry& entry : rank.step)
      if (const auto* const op = std::get_if<RecordedOperator>(&entry))
        for (const RecordedTensor& input : op->inputs)
          if (nearest_dtype(input.dtype, device) != input.dtype && find_shaped(rank.text(op->name)))
            return input.dtype;
  return std::nullopt;
}

bool convert_record(Record& record, const Device& device) {
  const std::int64_t capability = device.cuda_features().compute_capability;
  bool is_certain = true;
  for (RankRecord& rank : record.ranks) {
    is_certain &= convert_dtypes(rank, device);
    is_certain &= convert_attention(rank, capability);
    RankHeader& header = rank.header;
    header.gpu = device.name;
    header.generation = device.generation;
    header.compute_capability = capability;
    if (capability < kAmpereCapability) header.tf32_matmul = header.tf32_convolution = false;
  }
  return is_certain;
}

bool reshard_record(Record& record, std::int64_t ranks) {
  Record changed = record;
  std::vector<ShardCollectives> hidden;
  hidden.reserve(changed.ranks.size());
  for (RankRecord& rank : changed.ranks) hidden.push_back(hide_sharding(rank));
  if (!change_replicas(changed, ranks).empty()) return false;
  for (std::size_t i = 0; i < hidden.size(); ++i) {
    if (hidden[i].kinds.empty()) continue;
    RankRecord& rank = changed.ranks[i];
    restore_sharding(rank, hidden[i]);
    const std::int64_t before = std::ssize(record.ranks[i].groups[hidden[i].group].ranks);
    const std::int64_t after = std::ssize(rank.groups[hidden[i].group].ranks);
    rank.update_share = static_cast<double>(before) / static_cast<double>(after);
    scale_state(rank.memory, rank.update_share, shards_parameters(record.ranks[i], before));
  }
  record = std::move(changed);
  return true;
}

void scale_training_state(Record& record, double factor) {
  for (RankRecord& rank : record.ranks) scale_state(rank.memory, factor, true);
}

}  // namespace stepcast
