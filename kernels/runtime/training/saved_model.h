// Plan-independent checkpoints: one file holds every weight tensor unsharded, as on a single rank,
// and its optimizer state. Any plan can resume from it.
//
//   layer3.attention.qkv.weight                       rows (or elements) are the model's own;
//   optimizer.moment1.layer3.attention.qkv.weight     vocabulary padding is omitted
//   sites.velocity.layer3.attention.qkv.weight        if sites synchronize periodically
//
// The metadata records the progress ("steps", "sequences", "seed") and the "model" and "optimizer".
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/live/step_hook.h"
#include "kernels/runtime/training/safetensors.h"
#include "sim/stepcast.h"

namespace stepcast {

/// The tensors of a checkpoint, in file order.
struct ModelLayout {
  struct Entry {
    std::string weight;  ///< name in WeightTensor
    std::string what;    ///< as in StateSlice; kWeightItself also covers the fp32 master copy
    StoredTensor stored;
    /// The default if the file lacks the tensor: a resumed run may newly enable periodic
    /// synchronization between sites.
    enum class Otherwise : std::uint8_t { kMissing, kWeights, kZeros } otherwise{};
  };
  std::vector<Entry> entries;
};

/// Returns the checkpoint layout. Throws Error(kUnsupported) if ranks keep additional state, since
/// resuming without it would change the results.
ModelLayout layout_of(const Scenario& scenario, const Job& job);

struct SavedProgress {
  Executor::Position position;
  std::uint64_t seed = 1;  ///< of the data
};
/// Returns the saved progress. Throws Error(kInput), listing everything that is missing, if the
/// file does not cover the layout.
SavedProgress check_saved(const Safetensors& file, const std::string& path,
                          const ModelLayout& layout, const Scenario& scenario);

/// Loads one rank's weights and optimizer state, and moves to the saved position. Every rank reads
/// its shards independently.
void load_model(const Safetensors& file, const ModelLayout& layout, const SavedProgress& progress,
                const RankAtWork& work);

/// Saves a checkpoint. All ranks call it together, and rank 0 writes. If replicas differ, as
/// between periodic exchanges, their mean is saved. On rank 0, returns the write error, or an empty
/// string on success. If the run is interrupted, the existing file is left unchanged.
std::string save_model(const std::string& path, const ModelLayout& layout, const Metadata& metadata,
                       const RankAtWork& work);

}  // namespace stepcast
