// A block of a layer for which stepcast has no hand-written operators. It lists the block's linear
// modules and cores, and sums up everything else. The describer writes such blocks from a trace.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/base/fields/field_table.h"
#include "sim/compute/weight_shape.h"

namespace stepcast {

/// One GEMM with the linear modules that read the same input, or one hand-written core.
struct BlockStep {
  enum class Kind : std::uint8_t { kLinear, kAttention, kGatedDeltaNet, kKda, kMamba2, kMamba1 };

  Kind kind = Kind::kLinear;
  std::vector<std::string> modules = {};
  std::vector<std::int64_t> outputs = {};  ///< of each module
  std::int64_t inputs = 0;
  bool bias = false;
  SplitAxis split = SplitAxis::kWhole;
  double rows_per_token = 1;
  std::int64_t heads = 0, key_heads = 0, key_dim = 0, value_dim = 0, window = 0;
};

struct GenericBlock {
  std::string name;
  std::vector<BlockStep> steps = {};
  std::int64_t parameters = 0;  ///< outside the steps
  // The remainder of the forward pass, for each token and for each pair of a sequence's tokens.
  std::int64_t kernels = 1;
  double flops = 0, saved_bytes = 0, moved_bytes = 0;
  double pair_flops = 0, pair_saved_bytes = 0, pair_moved_bytes = 0;
  bool mixes_tokens = false, passes_tensors = false, masks_keys = false;

  /// Returns whether tensor parallelism splits one of the linear modules.
  bool has_split() const;
  /// Returns whether the remainder computes and saves attention scores, as GPT-J's does.
  bool writes_attention() const;
  /// Returns whether a scan or a convolution carries a state from token to token.
  bool carries_state() const;
};

FieldTable<BlockStep> block_step_fields();
FieldTable<GenericBlock> generic_block_fields();

/// Reads the object "blocks" of a model.
std::vector<GenericBlock> read_generic_blocks(const JsonValue& value, Problems& problems);
/// Returns `blocks` as such an object, or "" if there are none.
std::string generic_blocks_json(const std::vector<GenericBlock>& blocks);

/// Returns why `tp` tensor-parallel ranks cannot share `block`, or "".
std::string why_not_sharded(const GenericBlock& block, std::int64_t hidden_size, std::int64_t tp);

}  // namespace stepcast
