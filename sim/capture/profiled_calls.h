// Decides which of a device profile's measured operator times apply to a captured script, and how
// much they reduce the prediction's uncertainty (tools/manual/capture.md, "Timing it on one GPU").
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/capture/record.h"
#include "sim/cost/device_profile.h"
#include "sim/topology/topology.h"

namespace stepcast {

/// All calls of one operator in a record that have the same arguments.
struct DistinctCall {
  std::string name;             ///< the operator's name, such as "aten.mm"
  std::vector<Kernel> kernels;  ///< the call's work as device-independent kernels
  /// The kernels that the call launches on the captured device. Their cost models give the call's
  /// predicted time.
  std::vector<Kernel> launched = {};
  /// A lower bound on the call's time, from the device's peak FLOP/s and memory bandwidth; 0 on a
  /// CPU.
  Seconds least_time;
  std::int64_t count = 0;  ///< the number of such calls in the step, summed over the captured ranks
};

/// Returns the distinct operator calls of `record` that launch kernels, indexed by call key
/// (RankRecord::call_keys).
std::map<std::string, DistinctCall> distinct_calls(const Record& record, const Device& device);

/// A PyTorch setting, such as TF32, that changes which kernels an operator call launches.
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
  /// The profile's operator times, except those below DistinctCall::least_time.
  TimedOperators timed = {};
  std::vector<Note> warnings = {};
  /// Fractions of the record's profiled kernel time. `agreed_share` comes from timings that agree
  /// with the trace of a real step, and `contradicted_share` from timings that disagree with it.
  /// `unchecked_cpu_share` comes from CPU timings that were not compared with a real step.
  double agreed_share = 0, contradicted_share = 0, unchecked_cpu_share = 0;
  /// The time-weighted mean of |log(replay_ratio)| over the timings that disagree with the real
  /// step.
  double contradiction = 0;

  /// Returns the relative standard deviation of the predicted step time, adjusted for the measured
  /// operator times. `sigma` is its value without them, and `profiled_share` is the fraction of the
  /// step's kernel time that they cover.
  double step_sigma(double sigma, double profiled_share) const;
};

/// Returns the measured operator times of `profile` that apply to `record`, or an empty result if
/// the profile was not measured on `device`. Throws Error(kInput) if the profile and the record
/// differ in a PyTorch setting that changes the kernel of a timed call.
ProfiledCalls profiled_calls(const Record& record, const Device& device,
                             const DeviceProfile& profile);

}  // namespace stepcast
