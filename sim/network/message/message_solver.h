// A FlowSolver whose clock is SimGrid's: transfers are communications between hosts, calls are
// timers, and run() is Engine::run().
#pragma once

#include "sim/network/flow_solver.h"

namespace stepcast {

class MessageSolver : public FlowSolver {
 public:
  struct Message {
    std::uint32_t from = 0, to = 0;  ///< hosts
    std::span<const std::uint32_t> path;
    double bytes = 0;
    double rate_bound = 0;  ///< bytes per second; 0: none
    double weight = 1;      ///< Messages share a saturated link in proportion to their weights.
  };
  /// Starts a transfer between two hosts, under the rules of start().
  virtual void send(const Message& message, Callback done) = 0;
};

/// Returns the solver of this process. It shares its engine with simgrid_solver(), so neither may
/// run inside a callback of the other.
MessageSolver& simgrid_message_solver();

}  // namespace stepcast
