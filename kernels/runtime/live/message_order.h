// Puts all transfers of a training step (collectives and messages) into one order that every rank
// follows, for communication libraries whose sends block until they are received.
//
// Ranks on CPUs issue ops in program order, and their sends return at once. With blocking sends,
// that order deadlocks as soon as two ranks send to each other before they receive:
//
//   program order     stage 0: send, receive     stage 1: send, receive
//   order of issue    stage 0: send, receive     stage 1: receive, send
//
// So the step is played through with ranks that stop at every transfer until all its participants
// have reached it. When the ranks wait in a cycle, one of them postpones its send and goes on; it
// issues the send when the receiver has reached the receive. A cycle without a send would also
// deadlock on CPUs, so every job that trains there has such an order.
//
// The order cannot deadlock. Take the first transfer in it that has not finished. On each of its
// ranks, everything issued earlier is a finished transfer or work that depends only on such
// transfers, so all ranks reach it and it finishes. This holds whatever makes an op or the host
// wait for earlier work of its own rank: streams, events, reused memory (step_plan.h), a shared
// hardware queue, a full launch queue, or a call that synchronizes the device. Steps that skip
// periodic blocks skip the same transfers on all ranks, which leaves the rest in order.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// A send that is issued later than its program says. Ops are counted in program order over all
/// calls.
struct PostponedSend {
  std::uint32_t op = 0;     ///< the send
  std::uint32_t after = 0;  ///< a later transfer of the same rank, which is issued first
  bool operator==(const PostponedSend&) const = default;
};

/// Returns the postponed sends of each rank, in the order of their issue. The result depends only
/// on `job`, which has passed verify(), so all ranks compute the same one. Throws
/// Error(kUnsupported) if the receives and collectives alone wait in a cycle.
std::vector<std::vector<PostponedSend>> find_postponed_sends(const Job& job);

}  // namespace stepcast
