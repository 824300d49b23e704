// The devices that `stepcast profile` can measure: a CPU core of this machine, or a GPU.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "kernels/profiler/profile_run.h"
#include "kernels/profiler/profile_text.h"
#include "sim/stepcast.h"

namespace stepcast::cli {

class ProfileTarget {
 public:
  virtual ~ProfileTarget() = default;

  /// Returns the hardware's own name, for DeviceProfile::provenance. An earlier profile can be
  /// extended only if it has the same name.
  virtual std::string machine() const = 0;
  virtual const Device& device() const = 0;
  /// Returns why `earlier` is incompatible although its machine has the same name, or "" if it is
  /// compatible.
  virtual std::string unlike(const DeviceProfile& /*earlier*/) const { return ""; }
  /// Removes the kernel timings that are incompatible with this target (see unlike()) from
  /// `earlier`. Returns false if none of its timings is valid.
  virtual bool drop_unlike(DeviceProfile& /*earlier*/) const { return false; }
  /// Returns the default time budget in seconds.
  virtual double budget() const = 0;
  /// Returns the profile to which the timings are added, or null if they form a complete profile.
  virtual const DeviceProfile* base() const { return nullptr; }
  /// Times the kernels that were selected when the target was created.
  virtual ProfileRun run(const DeviceProfile* earlier, const TimingOptions& options) = 0;
  /// After run(), facts() returns the entries of DeviceProfile::provenance, including the machine,
  /// and notes() returns lines for the user. `earlier` is the profile whose points are kept, or
  /// null.
  virtual std::vector<std::pair<std::string, std::string>> facts(
      const DeviceProfile* earlier) const = 0;
  virtual std::vector<std::string> notes() const { return {}; }
  /// Returns how to predict with the profile in `file`, which is empty if none is written.
  virtual ProfileUse use(const std::string& /*file*/) const { return {}; }
};

/// Returns the target that times the kernels of `scenario` on a CPU core, or a grid of shapes
/// without a scenario. Throws Error(kUnsupported) if the scenario's ranks are not CPUs.
std::unique_ptr<ProfileTarget> cpu_target(const std::optional<Scenario>& scenario,
                                          const Library& library);

struct GpuChoice {
  int number = 0;
  std::string as;      ///< a device's name or file; empty: found from the driver's GPU name
  bool quick = false;  ///< Without a scenario, a smaller grid of shapes is timed.
  /// The file for the estimated datasheet of a GPU that is not shipped; empty: it is not saved.
  std::string estimate_file{};
};

/// Returns the target that times the kernels of `scenario`, a name or a path, on a GPU, or a grid
/// if it is empty. A scenario for another GPU is moved to this one (local_machine.h). Throws
/// Error(kUnsupported) if the GPU cannot be used.
std::unique_ptr<ProfileTarget> gpu_target(const std::string& scenario, const GpuChoice& choice,
                                          const Library& library);

struct ProfiledScenario {
  Scenario scenario;  ///< for RL, the scenario of the policy update
  bool is_rl = false;
  std::vector<Kernel> further_kernels = {};  ///< for RL, the kernels of generation
};

/// Loads the scenario of --for with the overrides `changes`.
ProfiledScenario load_profiled(const std::string& scenario, const std::vector<std::string>& changes,
                               const Library& library);

/// Throws Error(kUnsupported) if the scenario's GPUs are known not to run CUDA, as AMD's are.
void require_cuda_gpus(const Scenario& scenario);

/// Returns why GPU `number` cannot be profiled, or "" if it can.
std::string why_no_gpu(int number);

/// Returns all devices of the library.
std::vector<Device> shipped_devices(const Library& library);

}  // namespace stepcast::cli
