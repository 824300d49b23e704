// Replacements for OpenBLAS's GEMM, for programs that link products.cpp. OpenBLAS has kernels for
// each CPU, which sum in different orders, so a tolerance that holds on one machine may fail on
// another. Some of its kernels also give wrong results on newer CPUs.
#pragma once

#include <cstdint>

namespace stepcast {

enum class Products : std::uint8_t {
  kOfOpenBlas,
  kRising,          ///< plain loops that add the first term first
  kFalling,         ///< the last term first
  kHalves,          ///< recursive pairwise summation
  kWithoutOneTerm,  ///< wrong: sums of more than 32 terms lack the last one
  kCrashing,        ///< an instruction that the processor does not have
};

/// The correct implementations, which differ only in their rounding.
inline constexpr Products kOrdersOfSums[] = {Products::kRising, Products::kFalling,
                                             Products::kHalves};

/// During its lifetime, selects the implementation of all fp32 GEMMs in this process and its forks.
/// STEPCAST_PRODUCTS=rising, falling or halves does so for a whole test program.
class TakenProducts {
 public:
  explicit TakenProducts(Products products);
  ~TakenProducts();
  TakenProducts(const TakenProducts&) = delete;
  TakenProducts& operator=(const TakenProducts&) = delete;

 private:
  Products before_;
};

}  // namespace stepcast
