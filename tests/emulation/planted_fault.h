// Support for tests that plant a fault, and expect the strict GPU to report it.
#pragma once

#include <gtest/gtest.h>

#include <cstdlib>
#include <functional>
#include <optional>
#include <string>

#include "sim/base/error.h"
#include "tests/emulation/gpu/host_call.h"
#include "tests/emulation/gpu/machine.h"

namespace stepcast::emulation {

/// Sets STEPCAST_EMULATED_<name> during its lifetime.
class Setting {
 public:
  Setting(const std::string& name, std::int64_t value) : variable_("STEPCAST_EMULATED_" + name) {
    ::setenv(variable_.c_str(), std::to_string(value).c_str(), 1);
  }
  ~Setting() { ::unsetenv(variable_.c_str()); }
  Setting(const Setting&) = delete;
  Setting& operator=(const Setting&) = delete;

 private:
  std::string variable_;
};

/// Runs `calls`, waits for the device, and returns the kind of fault with which that fails, if any.
/// The machine is usable again afterwards.
inline std::optional<FaultKind> fault_of(const std::function<void()>& calls) {
  try {
    calls();
    synchronize_device();
    return std::nullopt;
  } catch (const Error&) {
    if (!last_fault()) throw;
    Machine::instance().reset();
    return last_fault()->kind();
  }
}

}  // namespace stepcast::emulation
