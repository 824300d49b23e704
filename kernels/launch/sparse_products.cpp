// CPU launchers for 2:4 sparse weights. CPUs have no sparse GEMM, so the weights are unpacked and
// multiplied with a dense GEMM.
//
// A packed weight first stores the two kept values of every group of four elements, and then each
// kept value's 2-bit position within its group. For 16-bit values, this is 9/16 of the dense size.
// The groups run either along the rows or along the columns.
#include <algorithm>
#include <array>
#include <vector>

#include "kernels/launch/cpu_launchers.h"
#include "kernels/launch/element_type.h"
#include "kernels/launch/reference_launchers.h"
#include "sim/compute/dims.h"

namespace stepcast {
namespace {

constexpr std::int64_t kFour = 4;

/// Returns a bit mask of the elements to keep in a 4 x 4 tile: the largest magnitudes, with at most
/// two per row and column, so that both the weight and its transpose are 2:4 sparse.
template <typename T>
unsigned kept_in_tile(const T* tile, std::int64_t stride) {
  std::array<int, 16> order;
  for (int i = 0; i < 16; ++i) order[static_cast<std::size_t>(i)] = i;
  const auto magnitude = [&](int i) {
    const float value = widened(tile[i / kFour * stride + i % kFour]);
    return value < 0 ? -value : value;
  };
  std::ranges::stable_sort(order, [&](int a, int b) { return magnitude(a) > magnitude(b); });
  std::array<int, kFour> in_row{}, in_column{};
  unsigned kept = 0;
  for (const int i : order) {
    int &row = in_row[static_cast<std::size_t>(i / kFour)],
        &column = in_column[static_cast<std::size_t>(i % kFour)];
    if (row == 2 || column == 2) continue;
    ++row;
    ++column;
    kept |= 1U << static_cast<unsigned>(i);
  }
  return kept;
}

/// Packs a 2:4 sparse weight. `value(group, i)` returns element i of a group of four, or 0 if it
/// was pruned.
template <typename T, typename Value>
void pack(std::int64_t groups, const Value& value, T* packed) {
  auto* const places = reinterpret_cast<std::uint8_t*>(packed + 2 * groups);
  std::fill_n(places, groups / 2, std::uint8_t{0});
  for (std::int64_t group = 0; group < groups; ++group) {
    std::int64_t held = 0;
    for (std::int64_t i = 0; i < 2; ++i) store(packed[2 * group + i], 0.0F);
    for (std::int64_t i = 0; i < kFour; ++i) {
      const float number = value(group, i);
      if (number == 0 || held == 2) continue;
      store(packed[2 * group + held], number);
      places[group / 2] |= static_cast<std::uint8_t>(i << (group % 2 * 4 + held * 2));
      ++held;
    }
  }
}

template <typename T, typename Put>
void unpack(std::int64_t groups, const T* packed, const Put& put) {
  const auto* const places = reinterpret_cast<const std::uint8_t*>(packed + 2 * groups);
  for (std::int64_t group = 0; group < groups; ++group)
    for (std::int64_t held = 0; held < 2; ++held) {
      const T& value = packed[2 * group + held];
      if (widened(value) != 0)
        put(group, places[group / 2] >> (group % 2 * 4 + held * 2) & 3, value);
    }
}

/// In 2:4 sparsity, a group is four consecutive elements of a row or of a column. These two
/// functions return the index of element `i` of `group` in the dense row-major matrix.
std::int64_t along_row(std::int64_t group, std::int64_t i) { return group * kFour + i; }
std::int64_t along_column(std::int64_t group, std::int64_t i, std::int64_t rows,
                          std::int64_t columns) {
  const std::int64_t per_column = rows / kFour;
  return (group % per_column * kFour + i) * columns + group / per_column;
}

template <typename T>
void prune(const Launch& launch) {
  const std::int64_t rows = launch.kernel.dims[0], columns = launch.kernel.dims[1];
  const T* const weight = elements<T>(launch.operands[0]);
  std::vector<float> left(static_cast<std::size_t>(rows * columns));
  for (std::int64_t r = 0; r < rows; r += kFour)
    for (std::int64_t c = 0; c < columns; c += kFour) {
      const unsigned kept = kept_in_tile(weight + r * columns + c, columns);
      for (unsigned i = 0; i < 16; ++i) {
        const std::int64_t at = (r + i / kFour) * columns + c + i % kFour;
        left[static_cast<std::size_t>(at)] = kept >> i & 1U ? widened(weight[at]) : 0.0F;
      }
    }
  const std::int64_t groups = rows * columns / kFour;
  const auto at = [&](std::int64_t element) { return left[static_cast<std::size_t>(element)]; };
  pack(
      groups, [&](std::int64_t g, std::int64_t i) { return at(along_row(g, i)); },
      elements<T>(launch.operands[1]));
  pack(
      groups, [&](std::int64_t g, std::int64_t i) { return at(along_column(g, i, rows, columns)); },
      elements<T>(launch.operands[2]));
}

/// Unpacks the 2:4 sparse weight (operand 1) into a temporary dense matrix, and calls the launcher
/// `dense` to run the dense GEMM `kind` with that matrix.
template <typename T>
void multiply_unpacked(const Launch& launch, KernelKind kind, Launcher dense) {
  const auto [m, n, k, batch] = product_dims(launch.kernel);
  const bool forward = kind == KernelKind::kGemmForward;
  const std::int64_t rows = forward ? n : k, columns = forward ? k : n;
  std::vector<T> weight(static_cast<std::size_t>(rows * columns), T{});
  unpack(rows * columns / kFour, elements<T>(launch.operands[1]),
         [&](std::int64_t g, std::int64_t i, const T& value) {
           const std::int64_t at = forward ? along_row(g, i) : along_column(g, i, rows, columns);
           weight[static_cast<std::size_t>(at)] = value;
         });
  std::array<LiveOperand, 5> operands;
  std::ranges::copy(launch.operands, operands.begin());
  operands[1] = {.memory = reinterpret_cast<std::byte*>(weight.data()),
                 .layout = Layout::dense(rows, columns),
                 .dtype = launch.operands[1].dtype};
  Kernel kernel = launch.kernel;
  kernel.kind = kind;
  dense({.kernel = kernel,
         .arguments = launch.arguments,
         .operands = operands,
         .index = launch.index,
         .adam = launch.adam,
         .step = launch.step,
         .device = launch.device});
}

void run_dense(const Launch& launch, KernelKind kind, Launcher dense) {
  with_element_type(launch.kernel.dtype,
                    [&]<typename T>() { multiply_unpacked<T>(launch, kind, dense); });
}

}  // namespace

void cpu_prune_sparse(const Launch& launch) {
  with_element_type(launch.kernel.dtype, [&]<typename T>() { prune<T>(launch); });
}
void cpu_sparse_gemm_forward(const Launch& launch) {
  run_dense(launch, KernelKind::kGemmForward, cpu_gemm_forward);
}
void cpu_sparse_gemm_dgrad(const Launch& launch) {
  run_dense(launch, KernelKind::kGemmDgrad, cpu_gemm_dgrad);
}
void reference_sparse_gemm_forward(const Launch& launch) {
  run_dense(launch, KernelKind::kGemmForward, reference_gemm_forward);
}
void reference_sparse_gemm_dgrad(const Launch& launch) {
  run_dense(launch, KernelKind::kGemmDgrad, reference_gemm_dgrad);
}

}  // namespace stepcast
