// Finds the lines at which the CPU waits for the GPU many times in a step.
#pragma once

#include <cstdint>
#include <map>
#include <vector>

#include "sim/advice/editable_step.h"

namespace stepcast::advice {

enum class WaitCause : std::uint8_t {
  kRead,    ///< item(), cpu(), a branch on a tensor, or synchronize()
  kUpload,  ///< a blocking copy to the GPU
  kShape,   ///< The size of a result depends on values.
};

struct FrequentWaits {
  std::vector<Position> positions;
  std::map<std::uint32_t, double> by_source;
};

/// Returns the CPU's waits for the GPU at those lines of the user's code that wait repeatedly.
/// Returns none if there are no more than a tuned script needs to upload its batch and log its
/// loss.
FrequentWaits frequent_waits(const EditableStep& step, WaitCause cause);

}  // namespace stepcast::advice
