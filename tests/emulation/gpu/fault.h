// The faults that the strict GPU reports.
#pragma once

#include <cstdint>
#include <stdexcept>
#include <string>

namespace stepcast::emulation {

enum class FaultKind : std::uint8_t {
  kInvalidCall,     ///< The arguments of a call violate a documented precondition.
  kInvalidLaunch,   ///< A grid, a block or its shared memory exceeds a documented limit.
  kInvalidAccess,   ///< An access is out of bounds, misaligned, or to memory that is not mapped.
  kRace,            ///< Two accesses overlap, one of them writes, and nothing orders them.
  kDivergence,      ///< Some threads do not reach an instruction that they must execute together.
  kMismatch,        ///< The ranks of a communicator issue different operations.
  kDeadlock,        ///< Work is pending, and none of it finishes.
  kNotInterpreted,  ///< The code may be valid, but the strict GPU cannot run it.
};

class Fault : public std::runtime_error {
 public:
  Fault(FaultKind kind, const std::string& what) : std::runtime_error(what), kind_(kind) {}

  FaultKind kind() const { return kind_; }
  /// Returns the same fault with `place` appended to its message.
  Fault in(const std::string& place) const { return {kind_, std::string(what()) + " in " + place}; }

 private:
  FaultKind kind_;
};

/// Throws Fault(kInvalidCall) with the message `violation` unless `holds`.
inline void require(bool holds, const char* violation) {
  if (!holds) throw Fault(FaultKind::kInvalidCall, violation);
}

}  // namespace stepcast::emulation
