// Launchers of MoE routing with the fp64 kernels of kernels/reference/.
#include <vector>

#include "kernels/launch/launch_shapes.h"
#include "kernels/launch/reference_access.h"
#include "kernels/launch/reference_launchers.h"
#include "kernels/reference/routing.h"

namespace stepcast {
namespace {

/// Returns an operand's values as a dense fp64 matrix, or an empty vector if the operand is absent.
std::vector<double> read_all(const LiveOperand& operand) {
  std::vector<double> values;
  for (std::int64_t r = 0; operand && r < operand.layout.rows; ++r)
    for (std::int64_t c = 0; c < operand.layout.columns; ++c) values.push_back(get(operand, r, c));
  return values;
}

const double* pointer(const std::vector<double>& values) {
  return values.empty() ? nullptr : values.data();
}

}  // namespace

void reference_route_forward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> weights(o[2]);
  const std::vector<double> logits = read_all(o[0]), bias = read_all(o[1]);
  reference::route_forward(route_shape(launch), logits.data(), pointer(bias), weights.data(),
                           o[3].ids());
  weights.finish();
}

void reference_route_backward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> dlogits(o[4]);
  const std::vector<double> logits = read_all(o[0]), bias = read_all(o[1]),
                            dweights = read_all(o[3]);
  reference::route_backward(route_shape(launch), logits.data(), pointer(bias), o[2].ids(),
                            dweights.data(), dlogits.data());
  dlogits.finish();
}

void reference_permute_forward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> rows(o[2]);
  reference::permute_forward(dispatch_shape(launch), read_all(o[0]).data(), o[1].ids(),
                             rows.data());
  rows.finish();
}

void reference_permute_backward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> dx(o[2]);
  reference::permute_backward(dispatch_shape(launch), read_all(o[0]).data(), o[1].ids(), dx.data());
  dx.finish();
}

void reference_unpermute_forward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> y(o[3]);
  reference::unpermute_forward(dispatch_shape(launch), read_all(o[0]).data(), o[1].ids(),
                               read_all(o[2]).data(), y.data());
  y.finish();
}

void reference_unpermute_backward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<double> drows(o[4]), dweights(o[5]);
  reference::unpermute_backward(dispatch_shape(launch), read_all(o[0]).data(),
                                read_all(o[1]).data(), o[2].ids(), read_all(o[3]).data(),
                                drows.data(), dweights.data());
  drows.finish(), dweights.finish();
}

}  // namespace stepcast
