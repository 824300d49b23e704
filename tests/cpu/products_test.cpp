// Tests GEMMs that imitate other libraries, CPUs and summation orders (tests/support/products.h).
#include "tests/support/products.h"

#include <cmath>

#include "kernels/cpu/blas.h"
#include "sim/base/error.h"
#include "tests/support/reference/gemm.h"
#include "tests/support/tensors.h"

namespace stepcast {
namespace {

/// Returns the largest error of a GEMM as a fraction of its tolerance.
double worst_error(const Gemm& shape) {
  const auto a = random_values(shape.m * shape.k, 1), b = random_values(shape.k * shape.n, 2);
  std::vector<float> got(static_cast<std::size_t>(shape.m * shape.n)), want = got;
  cpu::gemm(shape, a.data(), b.data(), got.data());
  reference::gemm(shape, a.data(), b.data(), want.data());
  const double largest = reference::largest_magnitude(std::span<const float>(want));
  const reference::Tolerance tolerance{.terms = shape.k};
  double worst = 0;
  for (std::size_t i = 0; i < got.size(); ++i)
    worst = std::max(worst, std::abs(static_cast<double>(got[i]) - want[i]) /
                                tolerance.allowed(want[i], largest));
  return worst;
}

constexpr Gemm kLong{.m = 5, .n = 7, .k = 20000}, kShort{.m = 40, .n = 30, .k = 50};

TEST(Products, AreWithinTheToleranceInEveryOrderOfSums) {
  for (const Products order : kOrdersOfSums) {
    const TakenProducts taken(order);
    for (const Gemm& shape : {kLong, kShort}) EXPECT_LE(worst_error(shape), 1) << shape.k;
  }
}

TEST(Products, ThatLackATermAreNot) {
  const TakenProducts taken(Products::kWithoutOneTerm);
  for (const Gemm& shape : {kLong, kShort}) EXPECT_GT(worst_error(shape), 100) << shape.k;
}

TEST(CheckOfProducts, PassesHereAndInEveryOrderOfSums) {
  cpu::check_products();
  for (const Products order : kOrdersOfSums) {
    const TakenProducts taken(order);
    cpu::check_products();
  }
}

/// Returns the error of check_products() for this GEMM implementation, or an empty string.
std::string refusal_of(Products products) {
  const TakenProducts taken(products);
  try {
    cpu::check_products();
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kUnsupported);
    return error.what();
  }
  return "";
}

TEST(CheckOfProducts, SaysWhatToSetWhereTheyAreWrongOrCrash) {
  const std::string wrong = refusal_of(Products::kWithoutOneTerm);
  EXPECT_NE(wrong.find("wrong results; set OPENBLAS_CORETYPE="), std::string::npos) << wrong;
  const std::string crashing = refusal_of(Products::kCrashing);
  EXPECT_NE(crashing.find("Illegal instruction; set OPENBLAS_CORETYPE="), std::string::npos)
      << crashing;
}

}  // namespace
}  // namespace stepcast
