#include "tests/support/products.h"

#include <cblas.h>

#include <csignal>
#include <cstdio>
#include <cstdlib>
#include <string_view>
#include <utility>

// The Fortran name of the same product; OpenBLAS's cblas.h has but the C names.
// NOLINTNEXTLINE(readability-identifier-naming)
extern "C" void sgemm_(const char* transpose_a, const char* transpose_b, const blasint* m,
                       const blasint* n, const blasint* k, const float* alpha, const float* a,
                       const blasint* lda, const float* b, const blasint* ldb, const float* beta,
                       float* c, const blasint* ldc);

namespace stepcast {
namespace {

Products asked_for() {
  const char* const name = std::getenv("STEPCAST_PRODUCTS");
  if (name == nullptr) return Products::kOfOpenBlas;
  for (const auto& [known, products] :
       {std::pair<std::string_view, Products>{"rising", Products::kRising},
        {"falling", Products::kFalling},
        {"halves", Products::kHalves}})
    if (known == name) return products;
  std::fprintf(stderr, "STEPCAST_PRODUCTS=%s is none of rising, falling, halves\n", name);
  std::exit(2);
}

Products taken = asked_for();

/// The operands of a dot product of a row and a column: their first elements and their strides.
struct Terms {
  const float* a;
  const float* b;
  blasint step_a, step_b;
  float at(blasint l) const { return a[l * step_a] * b[l * step_b]; }
};

float sum(const Terms& terms, blasint first, blasint last) {
  float total = 0;
  switch (taken) {
    case Products::kHalves: {
      if (last - first < 2) return first < last ? terms.at(first) : 0;
      const blasint middle = first + (last - first) / 2;
      return sum(terms, first, middle) + sum(terms, middle, last);
    }
    case Products::kFalling:
      for (blasint l = last; l > first; --l) total += terms.at(l - 1);
      return total;
    case Products::kWithoutOneTerm:
      if (last > 32) --last;
      [[fallthrough]];
    default:
      for (blasint l = first; l < last; ++l) total += terms.at(l);
      return total;
  }
}

}  // namespace

TakenProducts::TakenProducts(Products products) : before_(std::exchange(taken, products)) {}
TakenProducts::~TakenProducts() { taken = before_; }

}  // namespace stepcast

/// The linker prefers this definition to OpenBLAS's. Matrices are row-major, as stepcast's are.
void cblas_sgemm(CBLAS_ORDER /*order*/, CBLAS_TRANSPOSE transpose_a, CBLAS_TRANSPOSE transpose_b,
                 blasint m, blasint n, blasint k, float alpha, const float* a, blasint lda,
                 const float* b, blasint ldb, float beta, float* c, blasint ldc) {
  using stepcast::Products;
  const bool ta = transpose_a == CblasTrans, tb = transpose_b == CblasTrans;
  if (stepcast::taken == Products::kCrashing) std::raise(SIGILL);
  if (stepcast::taken == Products::kOfOpenBlas) {
    // Fortran's matrices are column-major: c' = b' a'.
    sgemm_(tb ? "T" : "N", ta ? "T" : "N", &n, &m, &k, &alpha, b, &ldb, a, &lda, &beta, c, &ldc);
    return;
  }
  for (blasint i = 0; i < m; ++i)
    for (blasint j = 0; j < n; ++j) {
      const stepcast::Terms terms{.a = ta ? a + i : a + i * lda,
                                  .b = tb ? b + j * ldb : b + j,
                                  .step_a = ta ? lda : 1,
                                  .step_b = tb ? 1 : ldb};
      float& result = c[i * ldc + j];
      result = alpha * stepcast::sum(terms, 0, k) + (beta == 0 ? 0 : beta * result);
    }
}
