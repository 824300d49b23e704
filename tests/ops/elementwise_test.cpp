#include "kernels/cuda/ops/elementwise.h"

#include "tests/ops/on_device.h"

namespace stepcast {
namespace {

template <typename T>
struct Elementwise : testing::Test {
  TestDevice device;
};
using Types = testing::Types<float, Bf16, Fp16>;
TYPED_TEST_SUITE(Elementwise, Types);

const std::vector<std::int64_t> kSizes = {1, 7, 8, 255, 2049};

TYPED_TEST(Elementwise, BlendsInPlace) {
  for (const std::int64_t n : kSizes)
    for (const std::size_t offset : kOffsets) {
      const auto a = as_stored<TypeParam>(random_values(n, 1)),
                 b = as_stored<TypeParam>(random_values(n, 2));
      std::vector<float> want;
      for (std::size_t i = 0; i < a.size(); ++i) want.push_back(0.25F * a[i] - 2 * b[i]);
      const OffsetArray<TypeParam> on_a(a, offset), on_b(b, offset);
      cuda::blend(n, 0.25F, on_a.data(), -2.0F, on_b.data(), on_a.data(), this->device.context);
      expect_stored(on_a, want, {.elementary = 0, .terms = 2});
    }
}

TYPED_TEST(Elementwise, ColumnSumsAreAddedToTheGradient) {
  for (const auto& [rows, cols] : std::vector<std::pair<std::int64_t, std::int64_t>>{
           {1, 1}, {3, 7}, {70, 40}, {513, 264}, {40, 1031}}) {
    const auto x = as_stored<TypeParam>(random_values(rows * cols, 1));
    std::vector<float> want = random_values(cols, 2);
    const DeviceArray<float> sums(want);
    const auto on = on_device<TypeParam>(x);
    cuda::add_column_sums(rows, cols, cols, on.data(), sums.data(), this->device.context);
    for (std::int64_t c = 0; c < cols; ++c) {
      double sum = want[static_cast<std::size_t>(c)];
      for (std::int64_t r = 0; r < rows; ++r) sum += x[static_cast<std::size_t>(r * cols + c)];
      want[static_cast<std::size_t>(c)] = static_cast<float>(sum);
    }
    expect_close(from_device(sums), want, {.terms = rows});
  }
}

template <typename To, typename From>
void expect_dense_copies(TestDevice& device) {
  for (const std::size_t offset : kOffsets)
    for (const bool add : {false, true}) {
      const auto x = as_stored<From>(random_values(77, 1));
      auto want = as_stored<To>(random_values(77, 2));
      const OffsetArray<From> from(x, offset);
      const OffsetArray<To> to(want, offset);
      cuda::copy({.rows = 7, .cols = 11, .from_stride = 11, .to_stride = 11}, from.data(),
                 to.data(), add, device.context);
      for (std::size_t i = 0; i < x.size(); ++i) want[i] = add ? want[i] + x[i] : x[i];
      EXPECT_EQ(from_device(to), as_stored<To>(want));
    }
}

template <typename To, typename From>
void expect_copies(TestDevice& device) {
  expect_dense_copies<To, From>(device);
  for (const std::int64_t stride : {40, 43})
    for (const bool add : {false, true}) {
      const CopyShape shape{.rows = 6, .cols = 40, .from_stride = stride, .to_stride = 48};
      const auto x = as_stored<From>(random_values(6 * stride, 1));
      auto want = as_stored<To>(random_values(6 * 48, 2));
      const auto from = on_device<From>(x);
      const auto to = on_device<To>(want);
      cuda::copy(shape, from.data(), to.data(), add, device.context);
      for (std::size_t r = 0; r < 6; ++r)
        for (std::size_t c = 0; c < 40; ++c) {
          float& element = want[r * 48 + c];
          const float value = x[r * static_cast<std::size_t>(stride) + c];
          element = add ? element + value : value;
        }
      EXPECT_EQ(from_device(to), as_stored<To>(want));
    }
}

TYPED_TEST(Elementwise, CopiesRoundOnceToTheTypeOfTheResult) {
  expect_copies<TypeParam, float>(this->device);
  expect_copies<float, TypeParam>(this->device);
  expect_copies<TypeParam, TypeParam>(this->device);
}

/// Returns the offset of an element of a batch by the definition of cuda::MatrixBatch.
std::size_t offset_in(const cuda::MatrixBatch& batch, std::int64_t matrix, std::int64_t within) {
  return static_cast<std::size_t>(matrix / batch.inner * batch.outer_stride +
                                  matrix % batch.inner / batch.repeat * batch.inner_stride +
                                  within);
}

/// Two sequences of three tokens have six query heads of `cols` features in `wide`, and two shared
/// key heads with gaps between them in `narrow`.
struct GroupedHeads {
  explicit GroupedHeads(std::int64_t cols)
      : wide{.outer = 2, .inner = 6, .outer_stride = 18 * cols, .inner_stride = cols},
        narrow{.outer = 2,
               .inner = 6,
               .outer_stride = 16 * cols,
               .inner_stride = 2 * cols,
               .repeat = 3},
        wide_stride(6 * cols),
        narrow_stride(5 * cols) {}
  cuda::MatrixBatch wide, narrow;
  std::int64_t wide_stride, narrow_stride;
};

template <typename T>
void expect_batch_copied(TestDevice& device, const CopyShape& shape, const cuda::MatrixBatch& from,
                         const cuda::MatrixBatch& to, bool add) {
  const auto x = as_stored<T>(random_values(36 * shape.cols, 1));
  auto want = as_stored<T>(random_values(36 * shape.cols, 2));
  const auto on_x = on_device<T>(x), on_y = on_device<T>(want);
  cuda::copy(shape, on_x.data(), on_y.data(), add, device.context, from, to);
  for (std::int64_t matrix = 0; matrix < from.matrices(); ++matrix)
    for (std::int64_t r = 0; r < shape.rows; ++r)
      for (std::int64_t c = 0; c < shape.cols; ++c) {
        float& element = want[offset_in(to, matrix, r * shape.to_stride + c)];
        if (!add && matrix % to.repeat == 0) element = 0;
        element += x[offset_in(from, matrix, r * shape.from_stride + c)];
      }
  expect_stored(on_y, want, {.elementary = 0, .terms = to.repeat});
}

// Key heads are repeated for their query heads, and the gradients of those are summed.
TYPED_TEST(Elementwise, CopiesBatchesOfHeads) {
  for (const std::int64_t cols : {5, 8})
    for (const bool add : {false, true}) {
      const GroupedHeads heads(cols);
      expect_batch_copied<TypeParam>(this->device,
                                     {3, cols, heads.narrow_stride, heads.wide_stride},
                                     heads.narrow, heads.wide, add);
      expect_batch_copied<TypeParam>(this->device,
                                     {3, cols, heads.wide_stride, heads.narrow_stride}, heads.wide,
                                     heads.narrow, add);
    }
}

TYPED_TEST(Elementwise, ClearsBatchesOfHeadsWithAndWithoutGaps) {
  for (const std::int64_t cols : {5, 8}) {
    const GroupedHeads heads(cols);
    for (const auto& [batch, stride] :
         {std::pair{heads.wide, heads.wide_stride}, {heads.narrow, heads.narrow_stride}}) {
      std::vector<float> want(static_cast<std::size_t>(37 * cols), 3);
      const auto x = on_device<TypeParam>(want);
      cuda::clear(3, cols, stride, x.data(), this->device.context, batch);
      for (std::int64_t matrix = 0; matrix < batch.matrices(); ++matrix)
        for (std::int64_t row = 0; row < 3; ++row)
          std::fill_n(&want[offset_in(batch, matrix, row * stride)], cols, 0.0F);
      EXPECT_EQ(from_device(x), want);
    }
  }
}

TYPED_TEST(Elementwise, ClearsABlockOfWiderRows) {
  for (const std::int64_t stride : {16, 19}) {
    const auto x =
        on_device<TypeParam>(std::vector<float>(static_cast<std::size_t>(5 * stride), 3));
    cuda::clear(5, 8, stride, x.data(), this->device.context);
    std::vector<float> want(x.size(), 3);
    for (std::int64_t row = 0; row < 5; ++row) std::fill_n(want.begin() + row * stride, 8, 0.0F);
    EXPECT_EQ(from_device(x), want);
  }
}

TEST(Fill, EveryByteAndNoOther) {
  TestDevice device;
  for (const int offset : {0, 3}) {
    std::vector<std::uint8_t> want(50, 7);
    const DeviceArray<std::uint8_t> bytes(want);
    cuda::fill_bytes(37, 1, bytes.data() + offset, device.context);
    std::fill_n(want.begin() + offset, 37, std::uint8_t{1});
    EXPECT_EQ(bytes.values(), want);
  }
}

}  // namespace
}  // namespace stepcast
