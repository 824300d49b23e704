#include "kernels/profiler/profile_text.h"

#include <algorithm>

#include "sim/base/error.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

std::string model_line(const ModelError& error) {
  return printed("%-28s %6zu %9zu  %6.1f %%  %6.1f %%  %6.1f %%\n", error.name.c_str(),
                 error.fitted, error.held_out, 100 * error.median_abs, 100 * error.p90_abs,
                 100 * error.bias);
}

/// Returns a line for each reason why kernels were not timed, in the order of first appearance.
std::string refusal_lines(const ProfileRun& run) {
  std::vector<std::string> reasons;
  for (const auto& [kernel, why] : run.refused)
    if (std::ranges::count(reasons, why) == 0) reasons.push_back(why);
  std::string text;
  for (const std::string& reason : reasons) {
    std::vector<Kernel> kernels;
    std::string kinds;
    for (const auto& [kernel, why] : run.refused) {
      if (why != reason) continue;
      if (std::ranges::count(kernels, kernel.kind, &Kernel::kind) == 0)
        kinds += (kinds.empty() ? "" : ", ") + std::string(info(kernel.kind).name);
      kernels.push_back(kernel);
    }
    text += "not timed: ";
    text += kernels.size() == 1 ? to_text(kernels.front())
                                : std::to_string(kernels.size()) + " shapes of " + kinds;
    text += ": " + reason + "\n";
  }
  return text;
}

/// Counts a GEMM once, although a GPU also times it in a burst.
std::int64_t num_timed(const ProfileRun& run) {
  return std::ranges::count(run.timed, Condition::kTraining, &TimedKernel::condition) +
         std::ssize(run.cudnn);
}

}  // namespace

std::size_t num_points(const DeviceProfile& profile) {
  return profile.points.all().size() + profile.cudnn_points.all().size();
}

void require_usable(const ProfileRun& run, const std::vector<Note>& notes) {
  if (!run.timed.empty()) return;
  if (!run.broken.empty()) throw Error(ErrorKind::kLiveRank, run.broken);
  std::string why = "no kernel was timed";
  if (run.unknown > 0 && !notes.empty())
    why += ": " + notes.back().text;
  else if (run.unknown > 0)
    why += ": other processes are using the CPU cores of this machine (" +
           std::to_string(run.dropped) +
           " samples were preempted); run it when the machine is idle";
  else if (!run.refused.empty())
    why += ": " + to_text(run.refused.front().first) + ": " + run.refused.front().second +
           (run.refused.size() > 1
                ? ", and " + std::to_string(run.refused.size() - 1) + " more kernels likewise"
                : "");
  else
    why += ": it was stopped before the first one";
  throw Error(ErrorKind::kUnsupported, why);
}

std::string profile_table(const Device& device, const ProfileRun& run,
                          const FittedProfile& fitted) {
  std::string text =
      "device " + device.name + ": " + std::to_string(num_timed(run)) + " kernels timed";
  if (run.kept > 0) text += " (" + std::to_string(run.kept) + " of them before)";
  text += ", " + std::to_string(num_points(fitted.profile)) + " kept as points\n";
  if (!run.complete) text += "incomplete: rerun with the same output to resume\n";
  if (run.dropped > 0)
    text += std::to_string(run.dropped) +
            " samples were disturbed by other work and do not count, " +
            std::to_string(run.samples) + " do\n";
  if (run.unknown > 0)
    text += std::to_string(run.unknown) + " kernels never had an undisturbed sample\n";
  text += refusal_lines(run);
  if (fitted.errors.empty())
    return text + "too few shapes to fit a model: only the measured points are used\n";
  std::string lines;
  for (const ModelError& error : fitted.errors)
    if (error.held_out > 0) lines += model_line(error);
  if (lines.empty()) return text;
  return text + "\nerrors on held-out shapes    fitted  held out    median       p90      bias\n" +
         lines;
}

Figures profile_run_figures(const Device& device, const ProfileRun& run,
                            const FittedProfile& fitted) {
  const auto of_refused = [](const auto& refused) {
    return Figures{{"kernel", to_text(refused.first)}, {"reason", refused.second}};
  };
  const auto of_model = [](const ModelError& error) {
    return Figures{{"name", error.name},
                   {"fitted_shapes", error.fitted},
                   {"held_out_shapes", error.held_out},
                   {"median_abs", error.median_abs},
                   {"p90_abs", error.p90_abs},
                   {"bias", error.bias}};
  };
  return {{"device", device.name},
          {"kernels", num_timed(run)},
          {"kept", run.kept},
          {"points", num_points(fitted.profile)},
          {"refused", list_of(run.refused, of_refused)},
          {"unknown", run.unknown},
          {"samples", run.samples},
          {"dropped_samples", run.dropped},
          {"complete", run.complete},
          {"models", list_of(fitted.errors, of_model)}};
}

}  // namespace stepcast
