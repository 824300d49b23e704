// Declares the only functions through which the simulator calls SimGrid.
//
// simgrid_solver.cpp and simgrid_messages.cpp define them, for programs that embed stepcast. The
// stepcast executable instead links the definitions in loader.cpp, which load SimGrid dynamically.
// Commands that do not simulate thus avoid the time to load it.
#pragma once

#include "sim/network/flow_shares.h"
#include "sim/network/message/message_solver.h"

/// Returns a new SimGrid solver for max-min fair bandwidth sharing. The caller owns it. SimGrid
/// allows only one per process. Throws Error(kIo) if SimGrid cannot be loaded.
extern "C" stepcast::MaxminBackEnd* stepcast_new_simgrid_back_end();
/// Returns a new solver that SimGrid's engine drives, under the same rules. It must never be
/// deleted.
extern "C" stepcast::MessageSolver* stepcast_new_simgrid_message_solver();
