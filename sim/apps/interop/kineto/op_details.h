// Derives the details of traced ops: a collective's size and process group, and the stepcast kernel
// that corresponds to a PyTorch operator.
#pragma once

#include <deque>
#include <map>
#include <tuple>
#include <utility>
#include <vector>

#include "sim/apps/interop/kineto/host_calls.h"

namespace stepcast {

/// Builds RankTimeline::collectives, which has one entry for each distinct collective.
class CollectiveTable {
 public:
  CollectiveTable(const TraceEvents& trace, RankTimeline& timeline)
      : trace_(trace), timeline_(timeline) {}

  /// Returns the index in RankTimeline::collectives of the collective that the event `transfer`
  /// executes, adding an entry if it is new. `call` is the CPU event that issued the collective, or
  /// null.
  std::uint32_t add(const TraceEvent& transfer, const TraceEvent* call);

 private:
  TracedCollective describe(const TraceEvent& transfer, const TraceEvent& call) const;
  std::vector<std::uint32_t> members(const EventArguments& arguments) const;

  const TraceEvents& trace_;
  RankTimeline& timeline_;
  std::map<std::array<std::uint32_t, 4>, std::uint32_t> by_events_;
  std::map<TracedCollective, std::uint32_t> indices_;
};

/// Sums the GPU kernel time of each PyTorch operator call and fills RankTimeline::kernels. It
/// covers only the operators that kernels_of_operator() can translate into stepcast kernels.
class OperatorTimes {
 public:
  OperatorTimes(const TraceEvents& trace, const HostCalls& calls);

  /// Adds the duration of `kernel` to the operator call that launched it. The call is taken from
  /// `context`, or else found by the kernel's "External id". Returns the index of the call's event,
  /// or kNoIndex.
  std::uint32_t add(const TraceEvent& kernel, const CallContext& context);

  /// Stores the operator times in `timeline.kernels`, and changes each compute op's `detail` from
  /// an event index to an index into `timeline.kernels`. Calls that begin before `warm_until` are
  /// warm-up, and their times are omitted.
  void finish(RankTimeline& timeline, Micros warm_until);

 private:
  struct Call {
    std::uint32_t event = 0;
    std::uint32_t kernel = kNoIndex;
    float time = 0;                       ///< total kernel time in microseconds
    std::array<float, 2> gradients = {};  ///< time in kernels named "dgrad" and "wgrad"
    bool on_tensor_cores = false;
  };
  Call& call_of(std::uint32_t event);
  std::string_view record(Call& call, std::vector<Kernel> kernels, bool is_timed,
                          RankTimeline& timeline);

  const TraceEvents& trace_;
  const HostCalls& host_;
  std::deque<Call> calls_;  ///< ordered by event
  std::deque<std::pair<std::uint32_t, std::uint32_t>> by_external_id_;
  std::map<std::tuple<KernelKind, Dtype, bool, KernelDims>, std::uint32_t> indices_;
};

}  // namespace stepcast
