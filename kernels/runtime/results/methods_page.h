// HTML report of a comparison of training methods: measured losses and simulated step times.
#pragma once

#include <string>

#include "kernels/runtime/training/method_curves.h"

namespace stepcast {

std::string methods_page(const MethodCurves& curves);

}  // namespace stepcast
