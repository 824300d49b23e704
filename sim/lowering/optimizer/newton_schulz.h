// The products that make a matrix nearly orthogonal [Jordan et al. 2024, Muon; Newton and Schulz].
#pragma once

#include <cstdint>

#include "sim/lowering/stage_writer.h"

namespace stepcast {

inline constexpr int kNewtonSchulzSteps = 5;

/// 5 (4 m^2 n + 2 m^3) for sides m <= n.
Flops newton_schulz_flops(std::int64_t rows, std::int64_t columns);

/// Memory that all matrices of a stage use in turn.
class NewtonSchulz {
 public:
  /// For matrices of at most `elements` elements, and `side` on their shorter side. Both `dtype`.
  NewtonSchulz(StageWriter& writer, Dtype products, Dtype stored, std::int64_t elements,
               std::int64_t side);

  /// The dense matrix (rows, columns) at `x`, to be filled before run() and read after it.
  View matrix(std::int64_t rows, std::int64_t columns) const;
  /// x is scaled to length 1, and then becomes 3.4445 x - 4.7750 x x' x + 2.0315 (x x')^2 x, five
  /// times.
  void run(std::int64_t rows, std::int64_t columns);
  void free();

 private:
  void product(KernelKind kind, KernelDims dims, std::vector<Operand> operands);
  void blend(double a, const View& x, double b, const View& y, const View& z);

  StageWriter& writer_;
  Dtype products_, stored_;
  BufferId x_ = kNone, product_ = kNone, gram_ = kNone, square_ = kNone;
};

}  // namespace stepcast
