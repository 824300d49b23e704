// Decides whether a pipeline stage fits on its GPU. It starts from the peak size of the stage's
// tensors, and adds the overhead of the training software, such as the caching allocator and the
// CUDA context.
#pragma once

#include <algorithm>
#include <cmath>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/memory/memory.h"
#include "sim/program/job.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

/// Whether a rank fits in GPU memory.
/// - kTight: it uses more than the fraction kTightFrom of the capacity, or the allocator must
/// release its cache.
/// - kMayFit: it exceeds the capacity, but only by the fraction kUncertainExcess at most, or by an
/// amount that optimizations not modeled by stepcast could save (unmodelled_savings()); or it
/// exceeds a host memory that the topology only assumes.
enum class Fit : std::uint8_t { kFits, kTight, kMayFit, kDoesNotFit };
constexpr std::string_view name_of(Fit fit) {
  constexpr std::string_view kNames[] = {"fits", "tight", "may fit", "does not fit"};
  return kNames[static_cast<std::size_t>(fit)];
}

/// The host memory of a rank by cause. All sizes are 0 for a rank that offloads nothing.
struct HostParts {
  Bytes tensors;          ///< offloaded state and activations, as requested
  Bytes pinned_rounding;  ///< what rounding each pinned block up to a power of two adds
  Bytes temporaries;      ///< of the optimizer step on the CPU
  Bytes paged;            ///< optimizer state that the driver has evicted from the GPU
  Bytes process;          ///< Python, the libraries, the CUDA context and the data loader

  Bytes total() const { return tensors + pinned_rounding + temporaries + paged + process; }
};

/// Memory of the ranks that run one program (a pipeline stage).
struct StageMemory {
  std::string name;  ///< the name of the stage's program
  PeakMemory peak;
  /// The peak GPU memory of the caching allocator plus the CUDA context, corrected using the user's
  /// measured runs. Blocks cached for FSDP2's streams are included only if the GPU has space for
  /// them.
  Bytes reserved;
  Bytes reserved_low, reserved_high;  ///< the 90 % interval of `reserved`
  Bytes held;                         ///< the peak of torch.cuda.memory_reserved()
  Bytes capacity;                     ///< device memory available to a rank
  Bytes on_host;                      ///< host memory used by a rank
  Bytes host_capacity;                ///< host memory available to a rank
  /// The 90 % interval of `on_host`. It is 0 if the rank offloads nothing.
  Bytes on_host_low, on_host_high;
  HostParts host_parts;  ///< adds up to `on_host`
  /// True if the rank fits only after the allocator releases its cached blocks, which stalls the
  /// GPU.
  bool releases_cache = false;
  Fit fit = Fit::kFits;
  /// The part of `reserved` that the allocator would release before it runs out of memory.
  Bytes releasable{0};
  /// The probability that the rank needs more GPU memory than `capacity`, from the distribution
  /// that gives `reserved_low` and `reserved_high`. It is set together with those.
  double out_of_memory_chance = 0;
  /// The GPU memory of the run's evaluation (Scenario::eval_batch_size), or 0. If it is more than
  /// training needs, it is also `reserved`, whereas `peak` and `held` remain those of training.
  Bytes evaluation{0};
  Bytes step_need{0};    ///< What a training step needs after the allocator has released its cache.
  Bytes first_steps{0};  ///< `reserved` while an MoE run that pretrains has a random router, or 0
  double correction = 1;  ///< the factor from the user's measured runs; `peak` does not include it

  /// Returns the expected torch.cuda.max_memory_allocated().
  Bytes allocated() const {
    return std::max(Bytes(std::llround(static_cast<double>(peak.total.value()) * correction)),
                    peak.resident[static_cast<std::size_t>(BufferCategory::kParameters)]);
  }
  bool peaks_in_evaluation() const { return evaluation > Bytes(0) && evaluation == reserved; }
  double share() const { return reserved / capacity; }
  /// Returns the fraction of the capacity that is in use at the peak, including cached blocks. It
  /// is 1 if `releases_cache` is set, because the allocator releases its cache only when the GPU is
  /// full.
  double occupied_share() const { return releases_cache ? 1 : share(); }
  /// Returns the fraction of `reserved` that is transient: everything except the tensors that stay
  /// allocated between passes.
  double transient_share() const { return std::max(1 - peak.resident_total / reserved, 0.0); }
  bool peaks_without_activations() const {
    return peak.at_peak[static_cast<std::size_t>(BufferCategory::kActivations)] == Bytes(0);
  }
  /// A topology that does not specify its host memory sets no limit.
  bool fits_on_host() const { return on_host <= host_capacity || host_capacity == Bytes(0); }
};

/// Thresholds on reserved / capacity above which a rank counts as tight and as out of memory. They
/// are based on a published sweep of 2,752 training runs, half of which ran out of memory. Almost
/// no run below 0.85 failed, and nearly every run above 1.1 did (tools/manual/refitting.md).
inline constexpr double kTightFrom = 0.85;
inline constexpr double kDoesNotFitFrom = 1.0;
/// A rank that exceeds its capacity by at most this fraction is reported as "may fit", because the
/// excess is within the prediction's error.
inline constexpr double kUncertainExcess = 0.01;

/// Advice counts a plan as safe if its chance of running out of memory is below this.
inline constexpr double kSafeChance = 0.05;

/// Returns the chance that any of `stages` runs out of memory, on its GPU or on the host.
double memory_risk(const std::vector<StageMemory>& stages);

/// Returns descriptions of memory optimizations that the scenario's software may apply but that the
/// prediction omits. They reduce only transient memory, not resident memory. The list is usually
/// empty.
std::vector<std::string> unmodelled_savings(const Scenario& scenario);

/// Returns the memory use of each pipeline stage in `job`. If a stage exceeds the capacity, but
/// could fit with memory optimizations of the training software that stepcast does not model
/// (unmodelled_savings()), its verdict is "may fit".
std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job);
/// Like the overload above, for a caller that has already computed `regime` (StepFacts::regime),
/// the properties of the run that its prediction error depends on.
std::vector<StageMemory> assess_memory(const Scenario& scenario, const Job& job,
                                       const Regime& regime);

/// Like assess_memory(), for a caller that needs only sizes. No verdict is "may fit", which can
/// take a second lowering to find.
std::vector<StageMemory> assess_stages(const Scenario& scenario, const Job& job,
                                       const Regime& regime);

/// Estimates StageMemory::reserved, before any correction, without a program. The compute stream's
/// transient buffers peak at `moving`, and all other buffers take `fixed`.
Bytes estimate_reserved(const Scenario& scenario, const Plan& plan, std::uint32_t device,
                        Bytes fixed, Bytes moving);

/// Returns the factor by which the user's measured runs correct the memory of `plan`.
double memory_factor(const Scenario& scenario, const Plan& plan);

/// Returns `plan` with activation recomputation enabled for the Megatron-LM modules that have no
/// large GEMM: norms, the experts' activation function, latent attention's up-projections and
/// unfused attention.
Plan with_cheap_recompute(const Scenario& scenario, Plan plan);

/// Returns the context-parallel rank whose memory is analyzed, or nothing without context
/// parallelism. One rank suffices, because all need the same memory.
std::optional<std::int64_t> memory_cp_rank(const Plan& plan);

/// Builds unverified programs for assess_memory(). `plan` must pass check_plan(), and "to_fit"
/// counts as full recomputation. Throws the errors of lower().
Job lower_for_memory(const Scenario& scenario, Plan plan);

/// Returns whether every stage fits in the memory of its GPUs if the scenario uses `plan`, as
/// lower_for_memory() builds it. A nonzero `budget` further limits the memory per rank.
bool fits_in_memory(const Scenario& scenario, const Plan& plan, Bytes budget = Bytes(0));
/// Like fits_in_memory(), but returns the chance of running out, or nothing if `plan` does not fit.
std::optional<double> memory_risk(const Scenario& scenario, const Plan& plan,
                                  Bytes budget = Bytes(0));

}  // namespace stepcast
