#include "sim/lowering/optimizer/updates.h"

#include "sim/base/error.h"

namespace stepcast {

void write_own_update(const OwnUpdate& update) {
  switch (update.step.optimizer.update) {
    case KernelKind::kAdam8Bit:
      return write_adam_8bit(update);
    case KernelKind::kFactorDirection:
      return write_adafactor(update);
    case KernelKind::kMomentum:
      return write_muon(update);
    default:
      break;
  }
  STEPCAST_CHECK(false, "an optimizer without moments, and without an update of its own");
}

}  // namespace stepcast
