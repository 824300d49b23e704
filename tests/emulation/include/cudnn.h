#pragma once
#include <cstddef>
extern "C" std::size_t cudnnGetVersion();
