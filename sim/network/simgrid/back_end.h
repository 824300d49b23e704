// Declares the only function through which the simulator calls SimGrid.
//
// simgrid_solver.cpp defines it, and programs that embed stepcast link that definition. The
// stepcast executable instead links the definition in loader.cpp, which loads SimGrid dynamically.
// Commands that do not simulate thus avoid the time to load it.
#pragma once

#include "sim/network/flow_shares.h"

/// Returns a new SimGrid solver for max-min fair bandwidth sharing. The caller owns it. SimGrid
/// allows only one per process. Throws Error(kIo) if SimGrid cannot be loaded.
extern "C" stepcast::MaxminBackEnd* stepcast_new_simgrid_back_end();
