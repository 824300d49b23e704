#include "sim/network/long_links.h"

#include <algorithm>
#include <limits>

#include "sim/network/collective_timing.h"

namespace stepcast {
namespace {

double rate_of(double buffer, Seconds one_way) {
  if (buffer <= 0 || one_way <= Seconds(0)) return std::numeric_limits<double>::infinity();
  return buffer / (2 * one_way.value());
}

}  // namespace

double connection_rate(const NetworkProfile& profile, Protocol protocol, Seconds one_way) {
  const double of_simple = slot_bytes(protocol) / slot_bytes(Protocol::kSimple);
  return rate_of(static_cast<double>(profile.connection_buffer.value()) * of_simple, one_way);
}

double message_channel_rate(const NetworkProfile& profile, Seconds one_way) {
  return rate_of(static_cast<double>(profile.connection_buffer.value()) / 4, one_way);
}

double last_window_time(double bytes, double rate, Seconds one_way) {
  return std::max(0.0, bytes / rate - 2 * one_way.value());
}

}  // namespace stepcast
