// 2:4 sparse weights on a GPU, in the packed format of kernels/launch/sparse_products.cpp. T is
// float, Bf16 or Fp16.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// A dense weight matrix whose sides are multiples of 4, and the direction of its groups of four.
struct SparseShape {
  std::int64_t rows = 0, columns = 0;
  bool along_columns = false;
};

/// Keeps the largest elements of every 4 x 4 tile, at most two in each row and column, and packs
/// them once with groups along the rows and once with groups along the columns.
template <typename T>
void prune_two_of_four(std::int64_t rows, std::int64_t columns, const T* weight, T* along_rows,
                       T* along_columns, DeviceContext& context);

/// Overwrites the dense `weight` with the packed elements, and with zeros elsewhere.
template <typename T>
void unpack_two_of_four(const SparseShape& shape, const T* packed, T* weight,
                        DeviceContext& context);

}  // namespace stepcast::cuda
