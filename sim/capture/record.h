// The record of a captured training script (tools/manual/capture-format.md).
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <variant>
#include <vector>

#include "sim/base/note.h"
#include "sim/capture/source_location.h"
#include "sim/memory/caching_allocator.h"
#include "sim/program/job.h"

namespace stepcast {

inline constexpr std::size_t kMaxRecordBytes = std::size_t{512} << 20;  ///< after decompression
inline constexpr std::size_t kMaxCapturedRanks = 32;

enum class TensorLayout : std::uint8_t { kContiguous, kChannelsLast, kTransposed, kStrided };

struct RecordedTensor {
  std::uint32_t allocation = kNone;  ///< kNone if the tensor is on the host, or empty
  Dtype dtype{};                     ///< fp32 for types that stepcast has no rates for
  bool is_floating = false;
  TensorLayout layout{};
  std::vector<std::int64_t> shape;
  double bytes = 0;  ///< the size of its distinct elements; a broadcast dimension counts once

  double elements() const {
    double product = 1;
    for (const std::int64_t size : shape) product *= static_cast<double>(size);
    return product;
  }
};

struct RecordedOperator {
  std::uint32_t name = 0, module = 0;  ///< indices into the string table, for RankRecord::text()
  /// Its line in the user's code, for RankRecord::location(); 0 if unknown.
  std::uint32_t source = 0;
  std::uint32_t stream = 0;
  Phase phase{};
  int line = 0;                ///< its line number in the record file
  std::uint32_t call = kNone;  ///< an index into RankRecord::call_keys
  std::vector<RecordedTensor> inputs, outputs;
  std::vector<std::pair<std::string, std::vector<std::int64_t>>> arguments;

  /// Returns element `index` of an argument, or its last if it has fewer, or else `otherwise`.
  std::int64_t argument(std::string_view key, std::int64_t otherwise, std::size_t index = 0) const;
};

/// A collective, or a message to or from `peer`.
struct RecordedTransfer {
  std::uint32_t number = 0, group = 0, stream = 0;
  ChannelKind way{};
  CollectiveKind kind{};
  Bytes size;
  Dtype dtype{};
  std::int64_t peer = -1;
  std::vector<std::uint32_t> written;  ///< the allocations that the transfer writes
  std::uint32_t source = 0;
};

/// A call that orders streams, or makes the CPU wait.
struct StreamCall {
  enum class Kind : std::uint8_t { kRecord, kWait, kJoin, kSyncStream, kSyncEvent, kSyncDevice };
  Kind kind{};
  std::uint32_t stream = 0;
  std::uint32_t number = 0;  ///< the ID of the event, or of the transfer that the stream waits for
  std::uint32_t source = 0;  ///< as RecordedOperator::source; set only if the CPU waits
};

using StepEntry = std::variant<RecordedOperator, RecordedTransfer, StreamCall, AllocatorCall>;

enum class GroupRole : std::uint8_t { kData, kTensor, kExperts, kContext, kPipeline };
inline constexpr std::string_view kGroupRoleNames[] = {"data", "tensor", "experts", "context",
                                                       "pipeline"};

struct RecordedGroup {
  GroupRole role{};
  std::vector<Rank> ranks;
};

/// The codes of the recorder's warnings that the advice depends on.
inline constexpr const char* kCudaGraphsCode = "cuda_graphs_not_captured";
inline constexpr const char* kMemoryGrowthCode = "memory_growth";

/// Describes one captured rank. `samples`, `tokens` and `seq_len` are those of this rank in the
/// predicted step, and 0 if unknown.
struct RankHeader {
  Rank rank = 0;
  std::int64_t ranks = 0;
  std::string gpu, generation, torch, command, model, stand_ins;
  std::int64_t parameters = 0, trainable_parameters = 0;
  std::int64_t samples = 0, tokens = 0, seq_len = 0;
  bool tf32_matmul = false, tf32_convolution = false, cudnn_benchmark = false;
  std::vector<Note> warnings;
  /// Texts for the user: how the batch was counted, and why that count may be wrong.
  std::string batch_source = {}, batch_doubt = {};
  std::int64_t steps = 0;   ///< optimizer steps that the capture saw; 0 if the record does not say
  std::int64_t period = 1;  ///< the number of optimizer steps in the predicted step
  bool parameters_are_per_rank = false;
  bool has_double_backward = false;  ///< A backward pass has create_graph=True.
  /// The compute capability that the script saw, or 0 if it is the default for `generation` and
  /// `gpu`.
  std::int64_t compute_capability = 0;

  bool has_warning(std::string_view code) const;
};

struct RecordedOptimizer {
  std::string name;       ///< "torch.optim.AdamW", or the bare name of any other class
  SourceLocation source;  ///< the line that constructs it
};

/// The source lines and facts that advice needs to suggest edits. Older records lack them.
struct EditSites {
  std::vector<SourceLocation> model_calls;  ///< the largest trained model first
  std::vector<RecordedOptimizer> optimizers;
  std::string loader_without_workers;
  SourceLocation empty_cache;     ///< the last call of empty_cache() in the predicted step
  std::optional<double> padding;  ///< the share of zeros in the models' `attention_mask`
  bool lacks_sdpa = false;        ///< A model of Transformers rejects attn_implementation="sdpa".
};

struct RankRecord {
  RankHeader header;
  EditSites sites;
  std::vector<RecordedGroup> groups;
  AllocationLog memory;
  std::vector<StepEntry> step;  ///< the predicted step, in the order of issue
  /// The key of each distinct call, under which a device profile stores its time.
  std::vector<std::string> call_keys;
  /// Scales the optimizer's work if the job has another number of shards than the capture had.
  double update_share = 1;

  const std::string& text(std::uint32_t index) const { return memory.texts[index]; }
  /// Returns the location that the `source` of an operator, a wait or an allocation refers to.
  SourceLocation location(std::uint32_t source) const {
    return parse_source_location(text(source));
  }
};

struct Record {
  std::string file;
  std::vector<RankRecord> ranks;  ///< in rising order, from rank 0
};

/// Reads the text of a record. Throws Error with `file` and the line: kUnsupported for a later
/// format, and otherwise kInput.
Record parse_record(std::string_view text, const std::string& file);

}  // namespace stepcast
