// Throughput limits of high-latency connections. A collective library gives each connection a
// buffer of several slots, and reuses a slot only after its data has arrived, been consumed and
// been acknowledged. So at most one buffer is sent per round trip, whatever the link bandwidth.
#pragma once

#include "sim/cost/network_profile.h"

namespace stepcast {

/// Returns the maximum throughput, in bytes per second, of one NCCL ring or tree channel between
/// two ranks whose one-way latency is `one_way`. Returns infinity if the latency is zero or the
/// profile specifies no buffer size.
double connection_rate(const NetworkProfile& profile, Protocol protocol, Seconds one_way);

/// Returns the maximum throughput, in bytes per second, of one NCCL point-to-point channel whose
/// one-way latency is `one_way`. Point-to-point chunks fill only a quarter of each buffer slot
/// (NCCL 2.30, NCCL_P2P_NET_CHUNKSIZE), which lowers this limit.
double message_channel_rate(const NetworkProfile& profile, Seconds one_way);

/// Returns the seconds until the last of `bytes` may leave, if buffers limit them to `rate`. The
/// first buffer waits for no acknowledgment.
double last_window_time(double bytes, double rate, Seconds one_way);

}  // namespace stepcast
