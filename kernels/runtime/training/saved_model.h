// One complete model in a file, whatever plan trained it: every weight tensor whole, as a rank
// alone would have it, and what the optimizer keeps beside it. Any other plan goes on from there.
//
//   layer3.attention.qkv.weight                       rows (or elements) are the model's own: what
//   optimizer.moment1.layer3.attention.qkv.weight     pads a vocabulary is left out
//   sites.velocity.layer3.attention.qkv.weight        where sites meet every so many steps
//
// The metadata say how far the training was: "steps", "sequences", "seed", and the "model" and
// "optimizer" that it had.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "kernels/runtime/live/executor.h"
#include "kernels/runtime/live/step_companion.h"
#include "kernels/runtime/training/safetensors.h"
#include "sim/stepcast.h"

namespace stepcast {

/// What the file of a model holds, in its order.
struct ModelLayout {
  struct Entry {
    std::string weight;  ///< name in WeightTensor
    std::string what;    ///< as HeldNumbers; kWeightItself also stands for its fp32 copy
    StoredTensor stored;
    /// What it is where a file lacks it: a training may begin to meet other sites rarely.
    enum class Otherwise : std::uint8_t { kMissing, kWeights, kZeros } otherwise{};
  };
  std::vector<Entry> entries;
};

/// Throws Error(kUnsupported) where ranks of the job keep more than that: a run that goes on
/// without it would be another one.
ModelLayout layout_of(const Scenario& scenario, const Job& job);

struct SavedProgress {
  Executor::Position position;
  std::uint64_t seed = 1;  ///< of the data
};
/// Throws Error(kInput) where the file has not all of the layout, with everything that is missing.
SavedProgress check_saved(const Safetensors& file, const std::string& path,
                          const ModelLayout& layout, const Scenario& scenario);

/// Fills weights and optimizer state of one rank, and goes to that position. Every rank reads what
/// it needs, by itself.
void load_model(const Safetensors& file, const ModelLayout& layout, const SavedProgress& progress,
                const RankAtWork& work);

/// Of all ranks together; rank 0 writes. Where replicas differ, as between exchanges that are rare,
/// their mean is saved. Returns why the file could not be written, on rank 0; empty: it is there. A
/// run that ends meanwhile leaves the file as it was.
std::string save_model(const std::string& path, const ModelLayout& layout, const Metadata& metadata,
                       const RankAtWork& work);

}  // namespace stepcast
