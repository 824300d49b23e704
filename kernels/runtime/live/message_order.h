// Computes one global order for all transfers (collectives and point-to-point messages) of a
// training step. Every rank follows this order, which prevents deadlock with communication
// libraries whose sends block until they are received.
//
// CPU ranks issue ops in program order, and their sends return immediately. With blocking sends,
// program order deadlocks as soon as two ranks send to each other before they receive:
//
//   program order     stage 0: send, receive     stage 1: send, receive
//   issue order       stage 0: send, receive     stage 1: receive, send
//
// To find the issue order, the step is simulated with ranks that block at every transfer until all
// its participants have reached it. When ranks wait for each other in a cycle, one rank postpones
// its send and continues. It issues the send once the receiver has reached the matching receive. A
// cycle without a send would also deadlock on CPU ranks, so an order exists for every job that can
// train on CPUs.
//
// To see that the order cannot deadlock, consider its first unfinished transfer. On each
// participating rank, everything issued earlier is either a finished transfer or work that depends
// only on finished transfers. All participants therefore reach the transfer, and it finishes. The
// argument covers any mechanism that makes an op or the host wait for earlier work of the same
// rank: streams, events, reused memory (step_plan.h), a shared hardware queue, a full launch queue,
// or a call that synchronizes the device. A step that skips periodic blocks of ops skips the same
// transfers on all ranks, so the remaining transfers stay in order.
#pragma once

#include <cstdint>
#include <vector>

#include "sim/program/job.h"

namespace stepcast {

/// A send that is issued later than its position in the program, to avoid a deadlock. Both fields
/// are indices into the sequence of all ops of the rank's step, in program order.
struct PostponedSend {
  std::uint32_t op = 0;     ///< index of the send
  std::uint32_t after = 0;  ///< index of the transfer after which the send is issued
  bool operator==(const PostponedSend&) const = default;
};

/// Returns the postponed sends of each rank, in the order in which they must be issued. `job` must
/// have passed verify(). The result depends only on `job`, so every rank can compute it
/// independently. Throws Error(kUnsupported) if there is a wait cycle of only receives and
/// collectives, which postponing sends cannot break.
std::vector<std::vector<PostponedSend>> find_postponed_sends(const Job& job);

}  // namespace stepcast
