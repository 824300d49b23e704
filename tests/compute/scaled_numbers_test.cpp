#include "sim/compute/scaled_numbers.h"

#include <gtest/gtest.h>

namespace stepcast {
namespace {

/// Returns the bytes of both quantized copies of a 4096 x 14336 weight (58,720,256 elements).
std::int64_t both(ScaleRecipe recipe) {
  const ScaledFormat& format = format_of(recipe);
  return (scaled_size(format, 4096, 14336, true) + scaled_size(format, 14336, 4096, true)).value();
}

TEST(ScaledNumbers, WeightsTakeTheirBitsAndTheirScales) {
  const std::int64_t numbers = 4096 * 14336;
  // One fp32 scale for each copy.
  EXPECT_EQ(both(ScaleRecipe::kDelayed), 2 * (numbers + 4));
  EXPECT_EQ(both(ScaleRecipe::kCurrent), 2 * (numbers + 4));
  // 32 x 112 squares of 128, an fp32 scale for each: 14,336 bytes.
  EXPECT_EQ(both(ScaleRecipe::kBlockwise), 117'440'512 + 2 * 14'336);
  // MXFP8 has a one-byte scale for every 32 elements.
  EXPECT_EQ(both(ScaleRecipe::kMxfp8), 121'110'528);
  // NVFP4 has half a byte per element, a one-byte scale per 16 elements, and one fp32 tensor scale.
  EXPECT_EQ(both(ScaleRecipe::kNvfp4), 66'060'288 + 8);
}

TEST(ScaledNumbers, ActivationsInBlocksHaveAScaleForEachPieceOfARow) {
  // 3 rows of 200 numbers: two pieces of 128 each, the second one padded.
  EXPECT_EQ(scaled_size(format_of(ScaleRecipe::kBlockwise), 3, 200, false), Bytes(600 + 3 * 2 * 4));
  EXPECT_EQ(scaled_size(format_of(ScaleRecipe::kMxfp8), 3, 200, false), Bytes(600 + 3 * 7));
}

TEST(ScaledNumbers, CastsMoveWhatTheyReadAndWrite) {
  // The cast reads 1000 elements of 2 bytes, and writes 2000 bytes.
  EXPECT_EQ(bytes_of(cast_kernel(1000, Bytes(2000))), Bytes(4000));
  EXPECT_EQ(bytes_of(cast_kernel(1000, Bytes(0))), Bytes(2000));
}

TEST(ScaledNumbers, FormatsAreInTheOrderOfTheirRecipes) {
  for (const ScaledFormat& format : scaled_formats())
    EXPECT_EQ(&format_of(format.recipe), &format) << format.name;
}

}  // namespace
}  // namespace stepcast
