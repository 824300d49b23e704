#include "sim/program/program.h"

template class std::vector<stepcast::Op>;
