// A max-plus map (compile.h) computes the end times of a sequence of ops from its start times. A
// joint map also covers a group's collectives although the members are simulated separately, such
// as tensor-parallel ranks whose messages take different ECMP routes.
//
// The members must have the same script, and the collectives a closed form. A time within a map is
// the longest path to it from the map's inputs. A path through one of the collectives may begin on
// any member, and has the same length on each; any other path stays on one member. Hence
//     end = max(A * own inputs, B * elementwise maximum of all members' inputs)
// where B holds only the paths through a collective. The members then meet once per map instead of
// once per collective, and the result is the same up to rounding.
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
  /// `complete` is called whenever the last of the `members` has posted.
  JointInputs(std::size_t members, std::function<void()> complete)
      : members_(members), complete_(std::move(complete)) {}

  /// Posts a member's inputs of the lane's next joint map. Returns a flag that is kUnknown until
  /// all members have posted.
  const double& post(std::uint32_t lane, std::span<const double> inputs) {
    Round& round = rounds_[lane];
    if (round.posted++ == 0) round.gathered.assign(inputs.begin(), inputs.end());
    for (std::size_t i = 0; i < inputs.size(); ++i)
      round.gathered[i] = std::max(round.gathered[i], inputs[i]);
    double& flag = round.flags[round.parity];
    if (round.posted < members_) return flag;
    // Every member has posted again, so none needs the previous round any more.
    round.latest.swap(round.gathered);
    round.posted = 0;
    round.parity ^= 1;
    round.flags[round.parity] = kUnknown;
    flag = 0;
    complete_();
    return flag;
  }

  /// Returns the elementwise maximum of the inputs that all members have posted last in the lane.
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
  std::array<Round, kMaxStreams> rounds_;  // indexed by lane
};

}  // namespace stepcast
