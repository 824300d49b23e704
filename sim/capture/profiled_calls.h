// Decides which measured operator times of a device profile apply to a record, and how far they
// narrow the prediction interval (tools/manual/capture.md, "Timing it on one GPU").
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/capture/record.h"
#include "sim/cost/device_profile.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// All calls of one operator in a record that have the same arguments.
struct DistinctCall {
  std::string name;             ///< the operator's name, such as "aten.mm"
  std::vector<Kernel> kernels;  ///< the call's work as device-independent kernels
  /// The kernels that it launches, whose cost models give its time.
  std::vector<Kernel> launched = {};
  Seconds least_time;      ///< the lower bound from the device's peak rates; 0 on a CPU
  std::int64_t count = 0;  ///< the number of calls in the predicted step of all captured ranks
};

/// Returns the calls that launch kernels, by their keys.
std::map<std::string, DistinctCall> distinct_calls(const Record& record, const Device& device);

/// A setting of PyTorch that selects other kernels for the same call.
struct KernelSetting {
  /// The setting's name in a record's header and in a device profile's provenance.
  std::string_view key;
  bool RankHeader::*is_on;
  bool (*affects)(const DistinctCall&);

  std::string value_in(const Record& record) const {
    return record.ranks.front().header.*is_on ? "on" : "off";
  }
};

const std::array<KernelSetting, 3>& kernel_settings();

/// Returns an entry of the profile's provenance, or "" if it has none.
std::string provenance_of(const DeviceProfile& profile, std::string_view key);

/// Returns whether operators that were timed in isolation (replayed) agree with a real step.
/// `ratio` is their replayed time over their time in that step.
bool replay_agrees(double ratio, const Device& device);

/// Returns a text such as "the replayed kernels take 1.31 times as long as ...".
std::string replay_ratio_text(double ratio);

struct ProfiledCalls {
  TimedOperators timed = {};  ///< the profile's operators, without impossible times
  std::vector<Note> warnings = {};
  /// Fractions of the record's measured kernel time: the one that agrees with a traced real step,
  /// the one that disagrees with it, and the one that was timed on a CPU without such a check.
  double agreed_share = 0, contradicted_share = 0, unchecked_cpu_share = 0;
  double contradiction = 0;  ///< the mean |log(replay_ratio)| within `contradicted_share`

  /// Returns the relative sigma of a step that has `sigma` without the profile, if the timed
  /// operators take `profiled_share` of its kernel time.
  double step_sigma(double sigma, double profiled_share) const;
};

/// Returns the measured operator times of `profile` that apply to `record`; none if the profile was
/// not timed on `device`. Throws Error(kInput) if it has timed a call under a PyTorch setting that
/// selects another kernel.
ProfiledCalls profiled_calls(const Record& record, const Device& device,
                             const DeviceProfile& profile);

}  // namespace stepcast
