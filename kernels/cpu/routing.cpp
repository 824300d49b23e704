#include "kernels/cpu/routing.h"

#include <algorithm>
#include <limits>

#include "kernels/cpu/vector_math.h"
#include "kernels/shapes/element.h"

namespace stepcast::cpu {
namespace {

/// Finds the `count` largest of n values, in descending order. Ties go to the lower index.
void find_largest(std::int64_t n, const float* values, std::int64_t count, std::int32_t* places,
                  float* largest) {
  std::int64_t held = 0;
  for (std::int64_t i = 0; i < n; ++i) {
    if (held == count && !(values[i] > largest[count - 1])) continue;
    std::int64_t at = held < count ? held++ : count - 1;
    for (; at > 0 && values[i] > largest[at - 1]; --at) {
      largest[at] = largest[at - 1];
      places[at] = places[at - 1];
    }
    largest[at] = values[i];
    places[at] = static_cast<std::int32_t>(i);
  }
}

template <typename T>
STEPCAST_VECTORIZED void find_scores(const RouteShape& shape, const T* logits, float* scores) {
  const std::int64_t n = shape.experts;
  if (shape.sigmoid) {
#pragma omp simd
    for (std::int64_t e = 0; e < n; ++e) scores[e] = sigmoid(widened(logits[e]));
    return;
  }
  float top = -3.4e38f;
#pragma omp simd reduction(max : top)
  for (std::int64_t e = 0; e < n; ++e) {
    const float x = widened(logits[e]);
    top = x > top ? x : top;
  }
  float sum = 0;
#pragma omp simd reduction(+ : sum)
  for (std::int64_t e = 0; e < n; ++e) {
    scores[e] = fast_exp(widened(logits[e]) - top);
    sum += scores[e];
  }
  const float inverse = 1 / sum;
#pragma omp simd
  for (std::int64_t e = 0; e < n; ++e) scores[e] *= inverse;
}

/// Computes the router scores and selects the experts for one token at a time.
class Choice {
 public:
  Choice(const RouteShape& shape, float* workspace)
      : shape_(shape),
        scores_(workspace),
        ranks_(scores_ + shape.experts),
        of_group_(ranks_ + shape.experts),
        largest_(of_group_ + shape.groups),
        experts_(reinterpret_cast<std::int32_t*>(largest_ + held(shape))) {}

  /// Returns the size of the top-k buffers, which are used to select both experts and groups.
  static std::int64_t held(const RouteShape& shape) {
    return std::max(shape.chosen, shape.chosen_groups);
  }
  static std::int64_t floats(const RouteShape& shape) {
    return 2 * shape.experts + shape.groups + 2 * held(shape);
  }

  template <typename T>
  void find(const T* logits, const float* bias) {
    find_scores(shape_, logits, scores_);
    const bool by_score = bias != nullptr || shape_.groups > 1;
    for (std::int64_t e = 0; e < shape_.experts; ++e)
      ranks_[e] = by_score ? scores_[e] + (bias ? bias[e] : 0) : widened(logits[e]);
    if (shape_.groups > 1) hide_other_groups();
    find_largest(shape_.experts, ranks_, shape_.chosen, experts_, largest_);
    sum_ = 0;
    for (std::int64_t j = 0; j < shape_.chosen; ++j) sum_ += score(j);
  }

  std::int64_t expert(std::int64_t j) const { return experts_[j]; }
  float score(std::int64_t j) const { return scores_[experts_[j]]; }
  const float* scores() const { return scores_; }
  /// Returns the normalization factor of the selected scores, or 1 if they are not normalized.
  float share() const { return shape_.normalised ? 1 / (sum_ + kLeastScore) : 1; }

 private:
  void hide_other_groups() {
    const std::int64_t size = shape_.experts / shape_.groups;
    for (std::int64_t g = 0; g < shape_.groups; ++g) {
      find_largest(size, ranks_ + g * size, shape_.counted(), experts_, largest_);
      of_group_[g] = 0;
      for (std::int64_t i = 0; i < shape_.counted(); ++i) of_group_[g] += largest_[i];
    }
    find_largest(shape_.groups, of_group_, shape_.chosen_groups, experts_, largest_);
    for (std::int32_t g = 0; g < shape_.groups; ++g)
      if (std::find(experts_, experts_ + shape_.chosen_groups, g) ==
          experts_ + shape_.chosen_groups)
        std::fill_n(ranks_ + g * size, size, -std::numeric_limits<float>::infinity());
  }

  const RouteShape& shape_;
  float *scores_, *ranks_, *of_group_, *largest_;
  std::int32_t* experts_;
  float sum_ = 0;
};

/// Sets dlogits[e] = -dot * scores[e] for all n experts. This is the softmax gradient of an expert
/// that was not selected; the caller overwrites the entries of the selected experts.
template <typename T>
STEPCAST_VECTORIZED void store_common(std::int64_t n, const float* scores, float dot, T* dlogits) {
#pragma omp simd
  for (std::int64_t e = 0; e < n; ++e) store(dlogits[e], -dot * scores[e]);
}

template <typename T>
STEPCAST_VECTORIZED void store_row(std::int64_t n, const float* sum, T* y, bool add) {
  if (add) {
#pragma omp simd
    for (std::int64_t c = 0; c < n; ++c) store(y[c], widened(y[c]) + sum[c]);
    return;
  }
#pragma omp simd
  for (std::int64_t c = 0; c < n; ++c) store(y[c], sum[c]);
}

template <typename T>
STEPCAST_VECTORIZED void add_row(std::int64_t n, float weight, const T* row, float* sum) {
#pragma omp simd
  for (std::int64_t c = 0; c < n; ++c) sum[c] += weight * widened(row[c]);
}

/// Writes drow = weight * dy, and returns the dot product of dy and `row`.
template <typename T>
STEPCAST_VECTORIZED float return_row(std::int64_t n, float weight, const T* dy, const T* row,
                                     T* drow) {
  float dot = 0;
#pragma omp simd reduction(+ : dot)
  for (std::int64_t c = 0; c < n; ++c) {
    dot += widened(dy[c]) * widened(row[c]);
    store(drow[c], weight * widened(dy[c]));
  }
  return dot;
}

/// Computes the weighted sum of each token's expert rows. If `weights` is null, all weights are 1.
template <typename T>
void combine(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
             const float* weights, T* y, bool add, float* sum) {
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    std::fill_n(sum, shape.width, 0.0F);
    for (std::int64_t i = t * shape.chosen; i < (t + 1) * shape.chosen; ++i)
      if (slots[i] >= 0)
        add_row(shape.width, weights ? weights[i] : 1.0F, rows + slots[i] * shape.width, sum);
    store_row(shape.width, sum, y + t * shape.width, add);
  }
}

/// Inverts the MoE dispatch permutation. `slots` maps each (token, selected expert) pair to a row
/// of the experts' input. Sets places[row] to the index of that pair, or to -1 for an unused row.
void invert(const DispatchShape& shape, const std::int32_t* slots, std::int32_t* places) {
  std::fill_n(places, shape.rows, -1);
  for (std::int64_t i = 0; i < shape.tokens * shape.chosen; ++i)
    if (slots[i] >= 0) places[slots[i]] = static_cast<std::int32_t>(i);
}

}  // namespace

std::int64_t route_workspace(const RouteShape& shape) {
  return Choice::floats(shape) + shape.experts;
}

template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const float* bias, float* weights,
                   std::int32_t* slots, float* workspace) {
  Choice choice(shape, workspace);
  auto* const taken = reinterpret_cast<std::int32_t*>(workspace + Choice::floats(shape));
  std::fill_n(taken, shape.experts, 0);
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    choice.find(logits + t * shape.experts, bias);
    for (std::int64_t j = 0; j < shape.chosen; ++j) {
      const std::int64_t expert = choice.expert(j), at = t * shape.chosen + j;
      weights[at] = shape.scale * choice.share() * choice.score(j);
      const std::int64_t row = taken[expert]++;
      slots[at] =
          row < shape.capacity ? static_cast<std::int32_t>(expert * shape.capacity + row) : -1;
    }
  }
}

/// The gradient is computed in two steps. For router scores s and routing weights w:
///   ds = scale dw                         if w = scale s
///   ds = scale (dw - sum(dw s) / S) / S   if w = scale s / S, with S the sum of selected scores
/// The gradient of the logits is then:
///   dlogit = s (ds - sum(ds s))           for softmax scores
///   dlogit = s (1 - s) ds                 for sigmoid scores
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const float* bias,
                    const std::int32_t* slots, const float* dweights, T* dlogits,
                    float* workspace) {
  Choice choice(shape, workspace);
  for (std::int64_t t = 0; t < shape.tokens; ++t, dlogits += shape.experts) {
    const T* const own = logits + t * shape.experts;
    choice.find(own, bias);
    const auto dweight = [&](std::int64_t j) {
      const std::int64_t at = t * shape.chosen + j;
      return slots[at] < 0 ? 0 : dweights[at];
    };
    const float share = choice.share();
    float common = 0;
    for (std::int64_t j = 0; shape.normalised && j < shape.chosen; ++j)
      common += dweight(j) * choice.score(j) * share;
    const auto dscore = [&](std::int64_t j) { return shape.scale * share * (dweight(j) - common); };
    float dot = 0;
    for (std::int64_t j = 0; !shape.sigmoid && j < shape.chosen; ++j)
      dot += dscore(j) * choice.score(j);
    store_common(shape.experts, choice.scores(), dot, dlogits);
    for (std::int64_t j = 0; j < shape.chosen; ++j) {
      const float slope =
          shape.sigmoid ? sigmoid_point(widened(own[choice.expert(j)])).slope : choice.score(j);
      store(dlogits[choice.expert(j)], slope * (dscore(j) - dot));
    }
  }
}

template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows,
                     std::int32_t* token_of) {
  invert(shape, slots, token_of);
  for (std::int64_t row = 0; row < shape.rows; ++row, rows += shape.width)
    if (token_of[row] < 0)
      std::fill_n(rows, shape.width, T{});
    else
      std::copy_n(x + token_of[row] / shape.chosen * shape.width, shape.width, rows);
}

template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots, T* dx,
                      bool add, float* sum) {
  combine(shape, drows, slots, nullptr, dx, add, sum);
}

template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const float* weights, T* y, bool add, float* sum) {
  combine(shape, rows, slots, weights, y, add, sum);
}

template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const float* weights, T* drows, float* dweights,
                        std::int32_t* slot_of) {
  invert(shape, slots, slot_of);
  std::fill_n(dweights, shape.tokens * shape.chosen, 0.0F);
  for (std::int64_t row = 0; row < shape.rows; ++row) {
    T* const drow = drows + row * shape.width;
    const std::int32_t at = slot_of[row];
    if (at < 0)
      std::fill_n(drow, shape.width, T{});
    else
      dweights[at] = return_row(shape.width, weights[at], dy + at / shape.chosen * shape.width,
                                rows + row * shape.width, drow);
  }
}

#define STEPCAST_INSTANTIATE(T)                                                                   \
  template void route_forward(const RouteShape&, const T*, const float*, float*, std::int32_t*,   \
                              float*);                                                            \
  template void route_backward(const RouteShape&, const T*, const float*, const std::int32_t*,    \
                               const float*, T*, float*);                                         \
  template void permute_forward(const DispatchShape&, const T*, const std::int32_t*, T*,          \
                                std::int32_t*);                                                   \
  template void permute_backward(const DispatchShape&, const T*, const std::int32_t*, T*, bool,   \
                                 float*);                                                         \
  template void unpermute_forward(const DispatchShape&, const T*, const std::int32_t*,            \
                                  const float*, T*, bool, float*);                                \
  template void unpermute_backward(const DispatchShape&, const T*, const T*, const std::int32_t*, \
                                   const float*, T*, float*, std::int32_t*);
STEPCAST_INSTANTIATE(float)
STEPCAST_INSTANTIATE(Bf16)
STEPCAST_INSTANTIATE(Fp16)

}  // namespace stepcast::cpu
