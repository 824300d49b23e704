// One rank class on its way through its script. Times of GPU work need no event: a lane computes as
// far ahead as it knows what it depends on, and stops at what it does not know yet: an event of
// another lane, the end of a transfer, or when the CPU comes to a segment (after a host wait).
//
// Causality. Call a time "known" from the moment (of the network's clock) at which it is computed.
// With one stream per lane (Lanes::kSeparate) every time is known no later than its own value:
// known from the beginning are the CPU's times up to the first host wait. An op's start is the
// maximum of its stream's previous end, its issue time and the events it waits for. It is computed
// as soon as the last of these is known, hence, by induction, no later than the largest of them. An
// end is a start plus a duration, a transfer's start the maximum of its posts, and the end of a
// flow is known when it happens. So no flow is ever started in the past. With joined lanes an op
// may be held up by a gate of another stream of its lane, on which it does not depend; Meetings
// notices when this matters (PostedTooLate), and the job is run again with separate lanes.
//
// Kernels that transfers may slow down (overlap.h), or ranks on the same processor (processors.h),
// are taken only when the clock has come to their end: by then every transfer and every kernel that
// began before is known, by the argument above. Of consecutive kernels whose ends no other op waits
// for, only the last needs an event. Its estimated end can only prove too late if a transfer ends
// before it, and then the rank estimates again.
//
// An isolated run (isolated_runs.h) is decided when the clock reaches its begin and all lanes wait.
// If a rival of its transfers begins during it after all, the rank throws PostedTooLate too.
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <utility>
#include <vector>

#include "sim/engine/compile.h"
#include "sim/engine/kernel_pace.h"
#include "sim/engine/meetings.h"
#include "sim/engine/steady_state.h"

namespace stepcast {

// A max-plus map (compile.h) computes the end times of a sequence of ops from its start times. A
// joint map is a max-plus map that also includes the collectives of a process group whose members
// are simulated separately, such as tensor-parallel ranks whose messages take different ECMP
// routes.
//
// All members must run the same compiled ops, and the collectives' durations must have a closed
// form. Each time within a map is given by the longest dependency path from the map's inputs. A
// path through a collective may begin on any member, and has the same length on each. Any other
// path stays on one member. Hence
//     end = max(A * own inputs, B * elementwise maximum of all members' inputs)
// where A and B are max-plus matrices of path lengths, and B holds only the paths through a
// collective. The members then synchronize once per map instead of once per collective, and the
// result is the same up to rounding.

/// Computes the elementwise maximum of the start times that the members of a group pass to a joint
/// map (see above). Each lane, a set of streams that are evaluated in issue order, collects the
/// times for one map at a time.
class JointInputs {
 public:
  /// `members` is the size of the group. `complete` is called each time all members have called
  /// post() for a map.
  JointInputs(std::size_t members, std::function<void()> complete)
      : members_(members), complete_(std::move(complete)) {}

  /// Submits the start times of one group member for the next op sequence (joint map) on the
  /// streams of `lane`. Returns a reference to a flag that changes from kUnknown to 0 once all
  /// members have submitted their times.
  const double& post(std::uint32_t lane, std::span<const double> inputs) {
    Round& round = rounds_[lane];
    if (round.posted++ == 0) round.gathered.assign(inputs.begin(), inputs.end());
    for (std::size_t i = 0; i < inputs.size(); ++i)
      round.gathered[i] = std::max(round.gathered[i], inputs[i]);
    double& flag = round.flags[round.parity];
    if (round.posted < members_) return flag;
    // All members have reached this round, so the previous round's result and flag are no longer
    // needed and can be overwritten.
    round.latest.swap(round.gathered);
    round.posted = 0;
    round.parity ^= 1;
    round.flags[round.parity] = kUnknown;
    flag = 0;
    complete_();
    return flag;
  }

  /// Returns the elementwise maximum of the start times that the group's members passed to post()
  /// for `lane`. The result belongs to the most recent round in which every member has posted.
  const double* latest(std::uint32_t lane) const { return rounds_[lane].latest.data(); }

 private:
  struct Round {
    std::size_t posted = 0;
    unsigned parity = 0;
    std::array<double, 2> flags{kUnknown, kUnknown};
    std::vector<double> gathered, latest;
  };

  std::size_t members_;
  std::function<void()> complete_;
  // The start times being collected for each lane (a set of streams that are evaluated in issue
  // order).
  std::array<Round, kMaxStreams> rounds_;
};

/// What a rank class needs to pace its kernels by the transfers beside them.
struct KernelClock {
  KernelRates rates;
  ChannelSet channels = kNoChannels;  ///< whose transfers may run beside kernels of this rank
  FlowSolver& network;                ///< for the time
  FlowSolver::TimerId timer = 0;      ///< of `network`; it calls advance(true)
  /// Where the rank shares its processor: runs a kernel there, and asks for advance() after
  /// `ended`.
  std::function<void(double begin, double work, FlowSolver::Callback ended)> run_shared = {};
};

class RankWalk {
 public:
  /// Keeps references to all of them. `start`: when the CPU begins. `joint` may be null if the
  /// script has no joint maps. `cut` says where `index` omits rounds.
  RankWalk(std::uint32_t rank_class, const Program& program, const ProgramIndex& index,
           const Script& script, const FoldedChannels& channels, Meetings& meetings,
           KernelClock clock, double start, JointInputs* joint = nullptr, RoundCut cut = {});
  RankWalk(RankWalk&&) = default;  // A copy would point into the original.

  /// Goes on as far as known times allow. Returns how many steps were taken. `only_clock` promises
  /// that nothing but the network's time has changed since the last call.
  std::uint64_t advance(bool only_clock = false);
  bool done() const;
  /// Returns the share of the program's calls that all lanes have finished.
  double share_done() const;
  /// When the last op and the CPU have ended; for a walk that is done.
  double end() const;
  /// Ops that can't start or end, one for each lane that is stuck: "forward.chunk0 op 3 (...)".
  std::vector<std::string> stuck() const;
  /// Ends of the kernels that were steps of their own, in order.
  const std::vector<double>& kernel_ends() const { return kernel_ends_; }
  /// Returns the times of the rounds before the cut. The walk must have a cut, and be done.
  RoundTimes round_times() const;

 private:
  struct Lane {
    const Script::Range* blocks = nullptr;  // Script::Lane::blocks
    std::size_t num_streams = 0;
    const CallIndex* call = nullptr;
    const ScriptStep* step = nullptr;  // the step of that call at which the lane waits
    std::uint32_t kernel = 0;          // within the kernels of that step
    std::uint32_t posted = kNone;      // the meeting that the lane is waiting for
    double posted_at = 0;              // when this rank came to it
    bool runs_shared = false;          // the kernel has started on a shared processor
    double shared_end = kUnknown;      // the end of that kernel
    double called_at = kUnknown;       // the end that was asked for last
    const double* joined = nullptr;    // the flag of the joint map that the lane has posted
    double* free = nullptr;            // when each of its streams has ended its ops so far
    const double* awaited = nullptr;   // the result of the last take()
    const CallIndex* mark = nullptr;   // the next call that begins or follows a measured round
  };

  /// How far an isolated run has been timed.
  struct RunProgress {
    const IsolatedOp* op = nullptr;
    std::array<double, kMaxStreams> free{};  // by stream
  };

  std::uint64_t advance_lane(Lane& lane);
  // These seven functions return null if the step was taken, and otherwise the time that it waits
  // for. The step need not be tried again while that time is kUnknown.
  const double* take(Lane& lane, const ScriptStep*& current);
  const double* pass_gate(Lane& lane, const ScriptStep& step, std::uint32_t slot);
  const double* transfer(Lane& lane, const ScriptStep& step, double cpu);
  const double* apply_jointly(Lane& lane, const ScriptStep& step, double cpu);
  const double* run_paced(Lane& lane, const ScriptStep& step, double cpu);
  const double* run_shared(Lane& lane, const ScriptStep& step, double cpu);
  const double* run_isolated(Lane& lane, const ScriptStep*& step, double cpu);
  bool can_isolate(const IsolatedRun& run) const;
  double time_run(double cpu, bool is_estimate, RunProgress& progress, TransfersBeside& beside);
  void end_isolated(double end);
  const double* wait_for_clock(Lane& lane, double date);
  void end_kernel(Lane& lane, const ScriptStep& step, const KernelStep& kernel, double end);
  void apply(Lane& lane, const ScriptStep& step, double cpu);
  /// `group` holds the latest inputs of all members for a joint map, and is null for any other.
  /// `Count` is std::size_t, or a constant that lets the compiler unroll the loops.
  template <typename Count>
  void apply_to(Lane& lane, Count num_streams, const MaxPlusMap& map, double cpu,
                const double* group);
  void run_cpu();
  void pass_mark(Lane& lane);
  std::uint32_t calls_done(const Lane& lane) const;

  std::vector<double> free_;  // the values of Lane::free
  JointInputs* joint_;
  RoundCut cut_;
  std::array<std::vector<double>, 3> marks_;  // `free_` at the cut, and one and two rounds earlier
  std::uint32_t rank_class_;
  const Program& program_;
  const ProgramIndex& index_;
  const Script& script_;
  const FoldedChannels& channels_;
  Meetings& meetings_;
  KernelClock clock_;

  std::vector<Lane> lanes_;
  TransfersBeside beside_;
  const IsolatedRun* isolated_ = nullptr;  // the run that is under way, as are the next three
  RunProgress progress_;
  double least_end_ = 0;
  std::vector<Meetings::MeetingId> posted_rivals_;
  // A paced kernel waits for this flag. It is kUnknown while neither the clock nor the transfers
  // can have changed since the kernel's end was last computed.
  double pace_changed_ = 0;
  bool may_have_released_ = false;  // a step of this advance() may let another lane go on
  std::vector<double> kernel_ends_;
  std::vector<double> slots_;    // when signals are reached
  std::vector<double> entered_;  // when the CPU entered its segments, or kUnknown
  const CallIndex* end_of_calls_;
  double cpu_;
  // The CPU goes on with `cpu_segment_`, or with the first segment of `cpu_call_` if that is null.
  const CallIndex* cpu_call_;
  const Script::Segment* cpu_segment_ = nullptr;
  double* cpu_entry_;  // the next element of `entered_`
};

}  // namespace stepcast
