// Throughput limits of high-latency connections. A collective library gives each connection a
// buffer of several slots, and reuses a slot only after its data has arrived, been consumed and
// been acknowledged. So at most one buffer is sent per round trip, whatever the link bandwidth.
#pragma once

#include "sim/cost/network_profile.h"

namespace stepcast {

/// Returns the bytes per second of one NCCL ring or tree channel between two ranks with link
/// latency `one_way`. Returns infinity if the latency is zero or the profile has no buffers.
double connection_rate(const NetworkProfile& profile, Protocol protocol, Seconds one_way);

/// Returns the bytes per second of one NCCL point-to-point channel with link latency `one_way`. Its
/// chunks fill a quarter of each buffer slot (NCCL 2.30, NCCL_P2P_NET_CHUNKSIZE).
double message_channel_rate(const NetworkProfile& profile, Seconds one_way);

}  // namespace stepcast
