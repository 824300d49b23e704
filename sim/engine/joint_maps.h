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
#pragma once

#include <algorithm>
#include <array>
#include <cstdint>
#include <functional>
#include <span>
#include <utility>
#include <vector>

#include "sim/engine/meetings.h"

namespace stepcast {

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

}  // namespace stepcast
