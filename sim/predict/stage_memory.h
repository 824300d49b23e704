// Decides whether a pipeline stage fits on its GPU. The memory analysis of a program counts
// tensors; this adds the overhead of the training software.
#pragma once

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/memory/memory.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Whether a rank fits in GPU memory. kTight begins at kTightFrom of the capacity. kMayFit means
/// that the rank fits only if the software uses memory optimizations that the scenario does not
/// mention, or that it is too large by no more than kUncertainExcess.
enum class Fit : std::uint8_t { kFits, kTight, kMayFit, kDoesNotFit };
constexpr std::string_view name_of(Fit fit) {
  constexpr std::string_view kNames[] = {"fits", "tight", "may fit", "does not fit"};
  return kNames[static_cast<std::size_t>(fit)];
}

/// Memory of the ranks that run one program (a pipeline stage).
struct StageMemory {
  std::string name;  ///< the name of the stage's program
  PeakMemory peak;
  /// What the allocator and the CUDA context hold at the peak. It includes the cached blocks of
  /// FSDP2's streams only if the GPU has space for them. The user's measured runs correct it.
  Bytes reserved;
  /// The 90 % interval of `reserved`. Only the overload of assess_memory() for a job sets it.
  Bytes reserved_low, reserved_high;
  Bytes held;           ///< the peak of torch.cuda.memory_reserved()
  Bytes capacity;       ///< device memory available to a rank
  Bytes on_host;        ///< host memory used by a rank
  Bytes host_capacity;  ///< host memory available to a rank
  /// The rank fits only because the allocator releases its cached blocks, which stalls the GPU.
  bool releases_cache = false;
  Fit fit = Fit::kFits;

  double share() const { return reserved / capacity; }
  /// Returns the fraction of the capacity that is not free at the peak. Cached blocks fill a GPU
  /// before they are released.
  double occupied_share() const { return releases_cache ? 1 : share(); }
  /// Returns the share of `reserved` that is not resident between the passes.
  double transient_share() const { return std::max(1 - peak.resident_total / reserved, 0.0); }
  bool peaks_without_activations() const {
    return peak.at_peak[static_cast<std::size_t>(BufferCategory::kActivations)] == Bytes(0);
  }
  bool fits_on_host() const { return on_host <= host_capacity; }
};

/// Fractions of device memory (reserved / capacity) from which a rank counts as tight, and as out
/// of memory. From 2,752 training runs of a published sweep of which half ran out of memory: below
/// 0.85 hardly any did, above 1.1 nearly all (tools/manual/refitting.md).
inline constexpr double kTightFrom = 0.85;
inline constexpr double kDoesNotFitFrom = 1.0;
/// The prediction is not exact enough to rule out a rank that exceeds its capacity by this share.
inline constexpr double kUncertainExcess = 0.01;

/// Returns the memory use of `program`. `capacity` and `host_capacity` are the device and host
/// memory available to one rank. `plan` decides the communicators and the fragmentation by experts,
/// and `nvlink_gpus` is the size of the NVLink domain, or 0.
StageMemory assess_memory(const Program& program, const StackProfile& stack, Bytes capacity,
                          Bytes host_capacity = Bytes(0), const Plan& plan = {},
                          std::int64_t nvlink_gpus = 0);

/// Returns the unmodeled optimizations by which the scenario's software may need less memory than
/// predicted. They reduce transient memory, not resident memory. Usually empty.
std::vector<std::string> unmodelled_savings(const Scenario& scenario);

/// Returns the memory use of each pipeline stage's program in `job`. A stage that is too large gets
/// the verdict "may fit" if it would fit with the software's optimizations that
/// unmodelled_savings() lists.
std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job);
/// Like the overload above, for a caller that already has StepFacts::regime.
std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job,
                                       const Regime& regime);

/// Returns the factor by which the user's measured runs correct a lower bound on the memory of
/// `plan`, so that the result is still a lower bound. `transient_share` is the fraction of the
/// bound that is not resident.
double least_memory_correction(const Scenario& scenario, const Plan& plan, double transient_share);

/// Returns `plan` with activation recomputation enabled for the Megatron-LM modules that have no
/// large GEMM: norms, the experts' activation function, latent attention's up-projections and
/// unfused attention.
Plan with_cheap_recompute(const Scenario& scenario, Plan plan);

/// Returns the context-parallel rank whose memory is analyzed, or nothing without context
/// parallelism. One rank suffices, because all need the same memory.
std::optional<std::int64_t> memory_cp_rank(const Plan& plan);

/// Returns whether every stage fits if the scenario uses `plan`. With several device types, the
/// smallest memory counts. A nonzero `budget` sets a limit below the device memory. `plan` must
/// pass check_plan(). Throws what lower() throws.
bool fits_in_memory(const Scenario& scenario, const Plan& plan, Bytes budget = Bytes(0));

}  // namespace stepcast
