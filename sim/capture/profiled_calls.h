// Decides which of a profile's timed operators apply to a record, and how far they narrow the
// interval (tools/manual/capture.md, "Timing it on one GPU").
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

/// The operators of a record that have the same arguments.
struct DistinctCall {
  std::string name;                   ///< such as "aten.mm"
  std::vector<Kernel> kernels;        ///< its work on any device
  std::vector<Kernel> launched = {};  ///< the kernels whose models time it
  Seconds least_time;                 ///< what the device's peak rates allow; 0 on a CPU
  std::int64_t count = 0;             ///< in the predicted step of all captured ranks
};

/// Returns the calls that launch kernels, by their keys.
std::map<std::string, DistinctCall> distinct_calls(const Record& record, const Device& device);

/// A setting of PyTorch that selects other kernels for the same call.
struct KernelSetting {
  std::string_view key;  ///< in the header of a record, and in the provenance of a profile
  bool RankHeader::*is_on;
  bool (*affects)(const DistinctCall&);

  std::string value_in(const Record& record) const {
    return record.ranks.front().header.*is_on ? "on" : "off";
  }
};

const std::array<KernelSetting, 3>& kernel_settings();

/// Returns an entry of the profile's provenance, or "" if it has none.
std::string provenance_of(const DeviceProfile& profile, std::string_view key);

/// Returns whether a replay with this TimedOperator::replay_ratio agrees with the real step.
bool replay_agrees(double ratio, const Device& device);

/// Returns a text such as "the replayed kernels take 1.31 times as long as ...".
std::string replay_ratio_text(double ratio);

struct ProfiledCalls {
  TimedOperators timed = {};  ///< the profile's operators, without impossible times
  std::vector<Note> warnings = {};
  /// The shares of the record's timed kernel time that a real step has confirmed, that one has
  /// contradicted, and that were timed on a CPU without a real step.
  double agreed_share = 0, contradicted_share = 0, unchecked_cpu_share = 0;
  double contradiction = 0;  ///< the mean |log(replay_ratio)| of the second share

  /// Returns the relative sigma of a step that has `sigma` without the profile, if the timed
  /// operators take `profiled_share` of its kernel time.
  double step_sigma(double sigma, double profiled_share) const;
};

/// Returns no operators if `profile` was not timed on `device`. Throws Error(kInput) if it has
/// timed a call of `record` under a setting that selects another kernel.
ProfiledCalls profiled_calls(const Record& record, const Device& device,
                             const DeviceProfile& profile);

}  // namespace stepcast
