// What `stepcast profile` says of its run.
#pragma once

#include <string>
#include <vector>

#include "kernels/profiler/profile_fit.h"
#include "kernels/profiler/profile_run.h"
#include "sim/base/answer/figures.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Returns the number of measured points, including those of cuDNN.
std::size_t num_points(const DeviceProfile& profile);

/// Throws Error when the run timed nothing, with the reason: a device that stopped working
/// (kLiveRank), else all refused, stopped before the first kernel, or what disturbed every sample
/// (kUnsupported): `notes` say it of GPUs, else others have the cores of this machine.
void require_usable(const ProfileRun& run, const std::vector<Note>& notes = {});

/// For people: how each model does on shapes it has not seen, what was refused and what is unknown.
std::string profile_table(const Device& device, const ProfileRun& run, const FittedProfile& fitted);

/// How to predict with a profile.
struct ProfileUse {
  std::vector<Note> assumptions{};             ///< about the GPU and its machine
  std::vector<std::string> predict_command{};  ///< its words; empty: there is none
};

/// Returns the figures of profile_table(). Errors are fractions.
Figures profile_run_figures(const Device& device, const ProfileRun& run,
                            const FittedProfile& fitted);

}  // namespace stepcast
