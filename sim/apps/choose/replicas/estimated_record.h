// Estimates the record that a capture of the same script would give on another GPU, or with another
// number of shards. The estimates assume that only PyTorch reacts to the change, and not the
// script.
#pragma once

#include <cstdint>
#include <optional>

#include "sim/capture/record.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// Returns whether the record with `header` can be converted to `device`. A record from before
/// Ampere cannot be converted to a later GPU, since it does not show whether the script would use
/// TF32, bf16 or FlashAttention there. Records of CPUs cannot be converted at all.
bool can_convert_record(const RankHeader& header, const Device& device);

/// Returns a dtype of the record's GEMMs, convolutions or attention in which `device` cannot
/// compute, if there is one.
std::optional<Dtype> missing_dtype(const Record& record, const Device& device);

/// Converts `record` to `device`: selects the backend of scaled_dot_product_attention (SDPA) as
/// PyTorch would, and turns TF32 off before Ampere. A dtype or an attention kernel that `device`
/// lacks is replaced with the nearest one that it has. The function then returns false, because the
/// script may instead fail or take a much slower path on that GPU.
bool convert_record(Record& record, const Device& device);

/// Converts the record of a script with FSDP or ZeRO to a job of `ranks` ranks. Unlike
/// change_replicas(), it also allows fewer shards, and resizes the shards in memory. Returns false,
/// and leaves `record` unchanged, if the process groups do not fit that many ranks.
bool reshard_record(Record& record, std::int64_t ranks);

/// Multiplies the memory of the parameters, gradients and optimizer state by `factor`.
void scale_training_state(Record& record, double factor);

}  // namespace stepcast
