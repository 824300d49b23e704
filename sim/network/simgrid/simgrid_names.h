// Wrappers for the methods that SimGrid renamed between versions 3.32 and 4.1. Each wrapper calls
// whichever name the installed headers declare.
#pragma once

#include <string>

namespace stepcast {

/// Adds a host of `speed` flops per second to a zone (s4u::NetZone).
template <typename Zone>
auto* add_host(Zone& zone, const std::string& name, double speed) {
  if constexpr (requires { zone.add_host(name, speed); })
    return zone.add_host(name, speed);
  else
    return zone.create_host(name, speed);
}

/// Adds a link of `bandwidth` bytes per second to a zone.
template <typename Zone>
auto* add_link(Zone& zone, const std::string& name, double bandwidth) {
  if constexpr (requires { zone.add_link(name, bandwidth); })
    return zone.add_link(name, bandwidth);
  else
    return zone.create_link(name, bandwidth);
}

}  // namespace stepcast
