#include "kernels/runtime/training/plateau.h"

namespace stepcast {

bool Plateau::add(double loss, const PlateauSettings& settings) {
  if (loss < best) {
    best = loss;
    waited = 0;
    return false;
  }
  if (settings.patience == 0 || ++waited < settings.patience) return false;
  waited = 0;
  factor *= settings.factor;
  return true;
}

}  // namespace stepcast
