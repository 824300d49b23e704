// An exact count of the instructions that the host executes, which no other load can disturb.
//
// Virtual machines often lack performance counters, so the thread is single-stepped instead, by
// x86's trap flag. That takes microseconds per instruction.
#pragma once

#include <cstdint>
#include <functional>

namespace stepcast::emulation {

bool can_count_instructions();

/// Runs `body`, and returns the number of its instructions, or `limit` if there are more. A `rep`
/// instruction counts once per repetition. Only one thread may count at a time.
std::int64_t count_instructions(std::int64_t limit, const std::function<void()>& body);

/// Suspends the count during its lifetime. The stand-ins for NVIDIA's libraries are not counted.
class UncountedInstructions {
 public:
  UncountedInstructions();
  ~UncountedInstructions();
  UncountedInstructions(const UncountedInstructions&) = delete;
  UncountedInstructions& operator=(const UncountedInstructions&) = delete;

 private:
  bool was_stepping_;
};

}  // namespace stepcast::emulation
