// The causes of a slow step. Each function finds one in a traced run, and prices it by simulating
// the run again without it (what_if.h). A cause that is absent has no cost.
#pragma once

#include <string>
#include <vector>

#include "sim/diagnosis/hardware.h"
#include "sim/diagnosis/what_if.h"

namespace stepcast {

struct Cause {
  std::string key;    ///< a machine-readable name, such as "slow_rank"
  std::string title;  ///< the display name, such as "slow rank"
  std::string advice;
  Seconds cost = {};  ///< what a step gains if only this cause is removed
  /// The cost is an upper bound, because what would be normal is unknown.
  bool is_upper_bound = false;
  std::vector<std::int64_t> ranks = {};    ///< the ranks on which the cause occurs
  std::vector<std::string> evidence = {};  ///< one sentence each
};

/// A collective or GEMM is slow if it takes this many times as long as expected, which is about
/// twice the error of the network and device profiles.
inline constexpr double kSlowFactor = 1.25;
/// The limit on the items that a cause lists as evidence.
inline constexpr std::size_t kMaxEvidence = 3;

/// The time per step, by the name of a kernel or of an event on the CPU.
using TimeByName = std::map<std::string_view, Micros>;
Micros total_of(const TimeByName& times);
/// Returns the time of `name` in `table`, or 0 if it has no entry.
double entry_of(const TimeByName& table, std::string_view name);
/// Returns the name of the event that covers `span`, or a description if there is none.
std::string_view name_of(const RankTimeline& trace, const HostSpan& span);
TimeByName host_time(const TracedRun& run, const RankTimeline& trace, HostActivity activity);
/// Returns the largest entries as a text such as "aten::item 3.2 ms, cudaFree 1 ms".
std::string largest_text(const TimeByName& times);

/// The result of comparing each rank with its peers: the ranks that run the same collectives, and
/// in a pipeline also the same kernels. For each trace, and each kernel or stall by name, it has
/// the fraction of the time that exceeds the peers' time.
struct RankExcess {
  std::vector<TimeByName> kernels, stalls;
  Cause cause;
};
RankExcess find_slow_ranks(const TracedRun& run);
Cause untraced_ranks(const TracedRun& run);

Cause data_loading(const TracedRun& run);
Cause launch_bound(const TracedRun& run);
/// Finds stalls of the CPU, except those that `excess` attributes to a slow rank.
Cause host_stalls(const TracedRun& run, const RankExcess& excess);
/// Finds the cost of CPU-GPU synchronization. It excludes data loading, launches and stalls, which
/// synchronization only exposes.
Cause host_synchronization(const TracedRun& run);
/// Finds kernels that begin late although the CPU has launched them.
Cause unexplained_gaps(const TracedRun& run);

/// Returns the time that each transfer of TracedRun::meetings should take: on `hardware` or, if
/// that is null, in the fastest other group that runs the same collective. An unknown time is
/// negative.
std::vector<Micros> expected_transfers(const TracedRun& run, Hardware* hardware);
Cause slow_collectives(const TracedRun& run, const std::vector<Micros>& expected,
                       const Hardware* hardware);
/// Finds the exposed communication that has no expected time.
Cause unjudged_communication(const TracedRun& run, const std::vector<Micros>& expected,
                             const Hardware* hardware);

Cause slow_gemms(const TracedRun& run, const Hardware& hardware);

}  // namespace stepcast
