// 2:4 sparse weights on a GPU, in the packed format of kernels/launch/sparse_products.cpp. T is
// float, Bf16 or Fp16.
#pragma once

#include "kernels/cuda/ops/device_context.h"

namespace stepcast::cuda {

/// The unpacked shape of a 2:4 sparse weight matrix; `rows` and `columns` must be multiples of 4.
/// Each group of four elements, of which two are kept, lies within a column if `along_columns` is
/// set, and otherwise within a row.
struct SparseShape {
  std::int64_t rows = 0, columns = 0;
  bool along_columns = false;
};

/// Prunes `weight` to 2:4 sparsity in both dimensions: keeps the largest-magnitude elements of
/// every 4 x 4 tile, at most two in each of its rows and columns. Writes two packed copies of the
/// result: `along_rows` with groups of four along the rows, and `along_columns` with groups along
/// the columns.
template <typename T>
void prune_two_of_four(std::int64_t rows, std::int64_t columns, const T* weight, T* along_rows,
                       T* along_columns, DeviceContext& context);

/// Expands the 2:4 sparse matrix `packed` into the dense matrix `weight`, writing zeros at the
/// pruned positions.
template <typename T>
void unpack_two_of_four(const SparseShape& shape, const T* packed, T* weight,
                        DeviceContext& context);

}  // namespace stepcast::cuda
