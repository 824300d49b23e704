#include "kernels/cuda/ops/elementwise.h"

#include "kernels/cpu/elementwise.h"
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

TYPED_TEST(Elementwise, AddsTwoArraysAlsoInPlace) {
  for (const std::int64_t n : kSizes) {
    const auto a = as_stored<TypeParam>(random_values(n, 1));
    const auto b = as_stored<TypeParam>(random_values(n, 2));
    std::vector<float> want(a.size());
    for (std::size_t i = 0; i < a.size(); ++i) want[i] = a[i] + b[i];
    const auto on_a = on_device<TypeParam>(a), on_b = on_device<TypeParam>(b);
    cuda::add(n, on_a.data(), on_b.data(), on_b.data(), this->device.context);
    expect_stored(on_b, want, {.elementary = 0, .terms = 0});
  }
}

TYPED_TEST(Elementwise, BlendsInPlace) {
  const auto a = as_stored<TypeParam>(random_values(77, 1)),
             b = as_stored<TypeParam>(random_values(77, 2));
  std::vector<float> want;
  for (std::size_t i = 0; i < a.size(); ++i) want.push_back(0.25F * a[i] - 2 * b[i]);
  const auto on_a = on_device<TypeParam>(a), on_b = on_device<TypeParam>(b);
  cuda::blend(77, 0.25F, on_a.data(), -2.0F, on_b.data(), on_a.data(), this->device.context);
  expect_stored(on_a, want, {.elementary = 0, .terms = 2});
}

// Elements 1 .. n of an array are not at a multiple of 16 bytes.
TYPED_TEST(Elementwise, ArraysMayBeginAnywhere) {
  const auto a = on_device<TypeParam>(random_values(100, 1));
  const auto b = on_device<TypeParam>(random_values(100, 2));
  const DeviceArray<TypeParam> got(100), want(100);
  cuda::add(100, a.data(), b.data(), want.data(), this->device.context);
  fill_zero(got.data(), sizeof(TypeParam), this->device.context.stream());
  cuda::add(99, a.data() + 1, b.data() + 1, got.data() + 1, this->device.context);
  auto expected = from_device(want);
  expected[0] = 0;
  EXPECT_EQ(from_device(got), expected);
}

TYPED_TEST(Elementwise, ScalesByAFactorOfTheHostAndOneOfTheDevice) {
  const auto x = as_stored<TypeParam>(random_values(77, 1));
  const DeviceArray<float> factor(std::vector<float>{0.5f});
  const auto y = on_device<TypeParam>(x);
  cuda::scale(77, 3.0f, factor.data(), y.data(), y.data(), this->device.context);
  std::vector<float> want;
  for (const float value : x) want.push_back(1.5f * value);
  expect_stored(y, want, {.elementary = 0, .terms = 0});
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

// The last two by whole packs of 16 bytes, several tiles and less than one.
TYPED_TEST(Elementwise, TransposesBlocksOfWiderRows) {
  for (const auto& [rows, cols] : std::vector<std::pair<std::int64_t, std::int64_t>>{
           {1, 1}, {5, 33}, {64, 31}, {130, 70}, {136, 72}, {8, 200}}) {
    const std::int64_t gap = rows % 8 == 0 && cols % 8 == 0 ? 8 : 3;
    const CopyShape shape{
        .rows = rows, .cols = cols, .from_stride = cols + gap, .to_stride = rows + gap};
    const auto x = as_stored<TypeParam>(random_values(rows * shape.from_stride, 1));
    const auto on = on_device<TypeParam>(x);
    const auto y = on_device<TypeParam>(
        std::vector<float>(static_cast<std::size_t>(cols * shape.to_stride), -1.0f));
    cuda::transpose(shape, on.data(), y.data(), this->device.context);
    std::vector<float> want(y.size(), -1.0f);
    cpu::transpose(shape, x.data(), want.data());
    EXPECT_EQ(from_device(y), want);
  }
}

template <typename To, typename From>
void expect_copies(TestDevice& device) {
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
  expect_copies<TypeParam, Bf16>(this->device);
  expect_copies<TypeParam, Fp16>(this->device);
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
  for (std::int64_t matrix = 0; matrix < from.matrices(); ++matrix) {
    for (std::int64_t r = 0; r < shape.rows; ++r)
      for (std::int64_t c = 0; c < shape.cols; ++c) {
        float& element = want[offset_in(to, matrix, r * shape.to_stride + c)];
        if (!add && matrix % to.repeat == 0) element = 0;
        element += x[offset_in(from, matrix, r * shape.from_stride + c)];
      }
    want = as_stored<T>(want);
  }
  EXPECT_EQ(from_device(on_y), want);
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
  const DeviceArray<std::uint8_t> bytes(std::vector<std::uint8_t>(50, 7));
  cuda::fill_bytes(37, 1, bytes.data() + 3, device.context);
  std::vector<std::uint8_t> want(50, 7);
  std::fill_n(want.begin() + 3, 37, std::uint8_t{1});
  EXPECT_EQ(bytes.values(), want);
}

}  // namespace
}  // namespace stepcast
