// Kernels of images and of compression: dense operands, by the loops of kernels/reference/.
#include <algorithm>
#include <cmath>
#include <cstdlib>
#include <numeric>
#include <vector>

#include "kernels/launch/image_shapes.h"
#include "kernels/launch/reference_access.h"
#include "kernels/launch/reference_launchers.h"
#include "kernels/reference/batch_norm.h"
#include "kernels/reference/convolution.h"
#include "kernels/reference/pooling.h"

namespace stepcast {

void reference_convolution_forward(const Launch& launch) {
  BufferedResult<float> y(launch.operands[2]);
  reference::convolution_forward(convolution_shape(launch), launch.operands[0].floats(),
                                 launch.operands[1].floats(), y.data());
  y.finish();
}

void reference_convolution_dgrad(const Launch& launch) {
  BufferedResult<float> dx(launch.operands[2]);
  reference::convolution_dgrad(convolution_shape(launch), launch.operands[0].floats(),
                               launch.operands[1].floats(), dx.data());
  dx.finish();
}

void reference_convolution_wgrad(const Launch& launch) {
  BufferedResult<float> dweight(launch.operands[2]);
  reference::convolution_wgrad(convolution_shape(launch), launch.operands[0].floats(),
                               launch.operands[1].floats(), dweight.data());
  dweight.finish();
}

void reference_batch_norm_forward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<float> y(o[3]);
  reference::batch_norm_forward(batch_norm_shape(launch), o[0].floats(), o[1].floats(),
                                o[2].floats(), y.data(), o[4].floats(), o[5].floats());
  y.finish();
}

void reference_batch_norm_backward(const Launch& launch) {
  const auto& o = launch.operands;
  BufferedResult<float> dx(o[3]), dweight(o[4]), dbias(o[5]);
  reference::batch_norm_backward(batch_norm_shape(launch), o[0].floats(), o[1].floats(),
                                 o[2].floats(), dx.data(), dweight.data(), dbias.data());
  dx.finish(), dweight.finish(), dbias.finish();
}

void reference_max_pooling_forward(const Launch& launch) {
  BufferedResult<float> y(launch.operands[1]);
  reference::max_pooling_forward(pooling_shape(launch), launch.operands[0].floats(), y.data());
  y.finish();
}

void reference_max_pooling_backward(const Launch& launch) {
  BufferedResult<float> dx(launch.operands[2]);
  reference::max_pooling_backward(pooling_shape(launch), launch.operands[0].floats(),
                                  launch.operands[1].floats(), dx.data());
  dx.finish();
}

void reference_average_pooling_forward(const Launch& launch) {
  BufferedResult<float> y(launch.operands[1]);
  reference::average_pooling_forward(pooling_shape(launch), launch.operands[0].floats(), y.data());
  y.finish();
}

void reference_average_pooling_backward(const Launch& launch) {
  BufferedResult<float> dx(launch.operands[1]);
  reference::average_pooling_backward(pooling_shape(launch), launch.operands[0].floats(),
                                      dx.data());
  dx.finish();
}

/// All elements in the order of their magnitudes, of equal ones the earlier first.
void reference_top_k(const Launch& launch) {
  const auto [n, kept] = sparse_shape(launch);
  const float* const x = launch.operands[0].floats();
  std::vector<std::int32_t> order(static_cast<std::size_t>(n));
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(
      order, [x](std::int32_t a, std::int32_t b) { return std::abs(x[a]) > std::abs(x[b]); });
  order.resize(static_cast<std::size_t>(kept));
  std::ranges::sort(order);
  std::ranges::copy(order, launch.operands[1].ids());
  std::ranges::transform(order, launch.operands[2].floats(), [x](std::int32_t i) { return x[i]; });
}

void reference_add_sparse(const Launch& launch) {
  const LiveOperand &indices = launch.operands[0], &values = launch.operands[1],
                    &x = launch.operands[2];
  for (std::int64_t i = 0; i < sparse_shape(launch).kept; ++i)
    x.floats()[indices.ids()[i]] += values.floats()[i];
}

void reference_quantize(const Launch& launch) {
  const QuantizeShape shape = quantize_shape(launch);
  const float* const x = launch.operands[0].floats();
  for (std::int64_t block = 0; block < shape.blocks(); ++block) {
    const std::int64_t begin = block * shape.block, end = std::min(begin + shape.block, shape.n);
    double largest = 0;
    for (std::int64_t i = begin; i < end; ++i)
      if (std::abs(x[i]) > largest || std::isnan(x[i])) largest = std::abs(x[i]);
    launch.operands[2].floats()[block] = static_cast<float>(largest / 127);
    for (std::int64_t i = begin; i < end; ++i)
      codes_of(launch.operands[1])[i] =
          static_cast<std::int8_t>(largest > 0 ? std::nearbyint(x[i] * 127 / largest) : 0);
  }
}

void reference_dequantize(const Launch& launch) {
  const QuantizeShape shape = quantize_shape(launch);
  BufferedResult<float> x(launch.operands[2]);
  for (std::int64_t i = 0; i < shape.n; ++i)
    x.data()[i] = launch.operands[1].floats()[i / shape.block] *
                  static_cast<float>(codes_of(launch.operands[0])[i]);
  x.finish();
}

void reference_pack_signs(const Launch& launch) {
  const QuantizeShape shape = quantize_shape(launch);
  const LiveOperand &x = launch.operands[0], &codes = launch.operands[1],
                    &scales = launch.operands[2];
  std::fill_n(codes.bytes(), (shape.n + 7) / 8, std::uint8_t{0});
  for (std::int64_t block = 0; block < shape.blocks(); ++block) {
    const std::int64_t begin = block * shape.block, end = std::min(begin + shape.block, shape.n);
    double sum = 0;
    for (std::int64_t i = begin; i < end; ++i) {
      sum += std::abs(static_cast<double>(x.floats()[i]));
      if (x.floats()[i] >= 0)
        codes.bytes()[i / 8] = static_cast<std::uint8_t>(codes.bytes()[i / 8] | 1U << i % 8);
    }
    scales.floats()[block] = static_cast<float>(sum / static_cast<double>(end - begin));
  }
}

void reference_unpack_signs(const Launch& launch) {
  const QuantizeShape shape = quantize_shape(launch);
  BufferedResult<float> x(launch.operands[2]);
  for (std::int64_t i = 0; i < shape.n; ++i) {
    const float scale = launch.operands[1].floats()[i / shape.block];
    x.data()[i] = (launch.operands[0].bytes()[i / 8] >> i % 8 & 1) != 0 ? scale : -scale;
  }
  x.finish();
}

/// Modified Gram and Schmidt, in fp64.
void reference_orthogonalize(const Launch& launch) {
  const Vectors shape = vectors_of(launch);
  float* const x = launch.operands[0].floats();
  std::vector<std::vector<double>> done;
  const auto dot = [](const std::vector<double>& a, const std::vector<double>& b) {
    return std::inner_product(a.begin(), a.end(), b.begin(), 0.0);
  };
  for (std::int64_t row = 0; row < shape.count; ++row) {
    std::vector<double> own(x + row * shape.length, x + (row + 1) * shape.length);
    const auto take_out_others = [&] {
      for (const std::vector<double>& other : done) {
        const double part = dot(own, other);
        for (std::size_t i = 0; i < own.size(); ++i) own[i] -= part * other[i];
      }
      return dot(own, own);
    };
    const double before = dot(own, own);
    double left = take_out_others();
    if (left <= kDependent * before) {
      for (std::size_t i = 0; i < own.size(); ++i)
        own[i] = static_cast<double>(stand_in(row, static_cast<std::int64_t>(i)));
      left = take_out_others();
    }
    // Of what nearly depended on others, rounding has left a part of them.
    left = take_out_others();
    const double factor = row < shape.length ? 1 / std::sqrt(left) : 0;
    for (double& value : own) value *= factor;
    std::ranges::transform(own, x + row * shape.length,
                           [](double value) { return static_cast<float>(value); });
    done.push_back(std::move(own));
  }
}

}  // namespace stepcast
