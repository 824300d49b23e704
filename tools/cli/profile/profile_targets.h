// What `stepcast profile` can measure: a core of this machine, or a GPU.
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

  /// As the machine names it, for DeviceProfile::provenance: earlier profiles must be of the same.
  virtual std::string machine() const = 0;
  virtual const Device& device() const = 0;
  /// Why an earlier profile of that name is of another machine all the same; empty: it is not.
  virtual std::string unlike(const DeviceProfile& /*earlier*/) const { return ""; }
  /// Removes the points that unlike() objects to. Returns false if no point of `earlier` is valid.
  virtual bool drop_unlike(DeviceProfile& /*earlier*/) const { return false; }
  /// Seconds, where the user gives none.
  virtual double budget() const = 0;
  /// The profile that the timings are laid over; null if they make a profile by themselves.
  virtual const DeviceProfile* base() const { return nullptr; }
  /// Times what the target was made for.
  virtual ProfileRun run(const DeviceProfile* earlier, const TimingOptions& options) = 0;
  /// After run(): for DeviceProfile::provenance, the machine among it; and lines for the user.
  /// `earlier` is the profile whose points are kept, or null.
  virtual std::vector<std::pair<std::string, std::string>> facts(
      const DeviceProfile* earlier) const = 0;
  virtual std::vector<std::string> notes() const { return {}; }
  /// Returns how to predict with the profile in `file`, which is empty if none is written.
  virtual ProfileUse use(const std::string& /*file*/) const { return {}; }
};

/// The kernels of `scenario`, or a grid of shapes where there is none. Throws Error(kUnsupported)
/// when the scenario is not on CPU ranks.
std::unique_ptr<ProfileTarget> cpu_target(const std::optional<Scenario>& scenario,
                                          const Library& library);

struct GpuChoice {
  int number = 0;
  std::string as;      ///< a device's name or file; empty: by what the driver calls the GPU
  bool quick = false;  ///< the smaller grid, where no scenario says what is timed
  /// The file for the estimated datasheet of a GPU that is not shipped; empty: it is not saved.
  std::string estimate_file{};
};

/// Returns the target that times the kernels of `scenario`, a name or a path, on a GPU, or a grid
/// if it is empty. A scenario for another GPU is moved to this one (local_machine.h). Throws
/// Error(kUnsupported) if the GPU cannot be used.
std::unique_ptr<ProfileTarget> gpu_target(const std::string& scenario, const GpuChoice& choice,
                                          const Library& library);

struct ProfiledScenario {
  Scenario scenario;  ///< for RL, that of its update
  bool is_rl = false;
  std::vector<Kernel> further_kernels = {};  ///< those of RL's generation
};

/// Loads the scenario of --for with the overrides `changes`.
ProfiledScenario load_profiled(const std::string& scenario, const std::vector<std::string>& changes,
                               const Library& library);

/// Throws Error(kUnsupported) if the scenario's GPUs are known not to run CUDA, as AMD's are.
void require_cuda_gpus(const Scenario& scenario);

/// Why no GPU can be profiled here; empty when one can.
std::string why_no_gpu(int number);

/// The devices that are shipped.
std::vector<Device> shipped_devices(const Library& library);

}  // namespace stepcast::cli
