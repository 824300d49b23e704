#include "sim/lowering/optimizer/newton_schulz.h"

#include <algorithm>
#include <utility>

namespace stepcast {

NewtonSchulz::NewtonSchulz(StageWriter& writer, Dtype products, Dtype stored, std::int64_t elements,
                           std::int64_t side)
    : writer_(writer), products_(products), stored_(stored) {
  const auto take = [&](const char* name, std::int64_t count) {
    return writer.temporary(name, count, stored, BufferCategory::kWorkspace);
  };
  x_ = take("muon.matrix", elements);
  product_ = take("muon.product", elements);
  gram_ = take("muon.gram", side * side);
  square_ = take("muon.gram_squared", side * side);
}

View NewtonSchulz::matrix(std::int64_t rows, std::int64_t columns) const {
  return {.buffer = x_, .layout = Layout::dense(rows, columns)};
}

void NewtonSchulz::product(KernelKind kind, KernelDims dims, std::vector<Operand> operands) {
  writer_.compute({.kernel = {.kind = kind, .dtype = products_, .dims = dims},
                   .operands = std::move(operands)});
}

void NewtonSchulz::blend(double a, const View& x, double b, const View& y, const View& z) {
  const auto flat = [](View view) {
    view.layout = Layout::dense(1, view.layout.elements());
    return view;
  };
  writer_.blend(stored_, a, flat(x), b, flat(y), flat(z));
}

/// Emits the Newton-Schulz iterations that orthogonalize a matrix x. Each iteration is three GEMMs
/// and two elementwise kernels (x' is the transpose):
///
///   G = x x',  P = -4.7750 G + 2.0315 G^2,  x = 3.4445 x + P x
///
/// The coefficients and the number of iterations are Muon's [Jordan et al. 2024]. A tall matrix
/// uses the smaller Gram matrix G = x' x, and multiplies by P from the right.
void NewtonSchulz::run(std::int64_t rows, std::int64_t columns) {
  using enum KernelKind;
  const bool tall = rows > columns;
  const std::int64_t side = std::min(rows, columns);
  const View x = matrix(rows, columns),
             product_view{.buffer = product_, .layout = Layout::dense(rows, columns)},
             gram{.buffer = gram_, .layout = Layout::dense(side, side)},
             square{.buffer = square_, .layout = Layout::dense(side, side)};
  const auto read = [](const View& view) { return Operand{.view = view, .access = Access::kRead}; };
  const auto written = [](const View& view) {
    return Operand{.view = view, .access = Access::kWrite};
  };
  writer_.compute({.kernel = {.kind = kNormalize, .dtype = stored_, .dims = {rows * columns}},
                   .operands = {read(x), written(x)}});
  for (int step = 0; step < kNewtonSchulzSteps; ++step) {
    if (tall)
      product(kGemmWgrad, {side, side, rows}, {read(x), read(x), written(gram), {}});
    else
      product(kGemmForward, {side, side, columns}, {read(x), read(x), {}, written(gram), {}});
    product(kGemmForward, {side, side, side}, {read(gram), read(gram), {}, written(square), {}});
    blend(-4.7750, gram, 2.0315, square, gram);
    if (tall)
      product(kGemmDgrad, {rows, columns, side}, {read(x), read(gram), written(product_view)});
    else
      product(kGemmDgrad, {rows, columns, side}, {read(gram), read(x), written(product_view)});
    blend(3.4445, x, 1, product_view, x);
  }
}

void NewtonSchulz::free() {
  for (const BufferId buffer : {x_, product_, gram_, square_}) writer_.free(buffer);
}

}  // namespace stepcast
