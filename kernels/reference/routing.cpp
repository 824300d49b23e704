#include "kernels/reference/routing.h"

#include <algorithm>
#include <cmath>
#include <functional>
#include <limits>
#include <numeric>
#include <vector>

namespace stepcast::reference {
namespace {

/// Returns the indices that sort `values` in descending order. The sort is stable.
std::vector<std::int32_t> falling(const std::vector<double>& values) {
  std::vector<std::int32_t> order(values.size());
  std::iota(order.begin(), order.end(), 0);
  std::ranges::stable_sort(order, std::greater(),
                           [&](std::int32_t i) { return values[static_cast<std::size_t>(i)]; });
  return order;
}

double& at(std::vector<double>& values, std::int64_t i) {
  return values[static_cast<std::size_t>(i)];
}

std::vector<double> scores_of(const RouteShape& shape, const std::vector<double>& logits) {
  std::vector<double> scores;
  const double top = *std::ranges::max_element(logits);
  for (const double x : logits)
    scores.push_back(shape.sigmoid ? 1 / (1 + std::exp(-x)) : std::exp(x - top));
  const double sum = std::accumulate(scores.begin(), scores.end(), 0.0);
  for (double& score : scores) score /= shape.sigmoid ? 1 : sum;
  return scores;
}

/// Applies group-limited routing: selects the best groups of experts, and sets the scores (`ranks`)
/// of all other experts to -inf, so that top-k cannot select them.
void hide_other_groups(const RouteShape& shape, std::vector<double>& ranks) {
  const std::int64_t size = shape.experts / shape.groups;
  std::vector<double> of_group;
  for (std::int64_t g = 0; g < shape.groups; ++g) {
    std::vector<double> own(ranks.begin() + g * size, ranks.begin() + (g + 1) * size);
    std::ranges::sort(own, std::greater());
    of_group.push_back(std::accumulate(own.begin(), own.begin() + shape.counted(), 0.0));
  }
  const std::vector<std::int32_t> order = falling(of_group);
  for (std::int64_t g = shape.chosen_groups; g < shape.groups; ++g)
    std::fill_n(ranks.begin() + order[static_cast<std::size_t>(g)] * size, size,
                -std::numeric_limits<double>::infinity());
}

struct Choice {
  std::vector<double> scores;
  std::vector<std::int32_t> experts;
  /// The factor that normalizes the routing weights: 1 / (sum of the selected experts' scores), or
  /// 1 if the router does not normalize them.
  double share = 1;
  double score(std::int64_t j) const {
    return scores[static_cast<std::size_t>(experts[static_cast<std::size_t>(j)])];
  }
};

template <typename T>
Choice choose(const RouteShape& shape, const T* logits, const T* bias) {
  const std::vector<double> own(logits, logits + shape.experts);
  Choice choice{.scores = scores_of(shape, own), .experts = {}};
  std::vector<double> ranks = bias || shape.groups > 1 ? choice.scores : own;
  for (std::int64_t e = 0; bias && e < shape.experts; ++e) at(ranks, e) += bias[e];
  if (shape.groups > 1) hide_other_groups(shape, ranks);
  choice.experts = falling(ranks);
  choice.experts.resize(static_cast<std::size_t>(shape.chosen));
  double sum = 0;
  for (std::int64_t j = 0; j < shape.chosen; ++j) sum += choice.score(j);
  if (shape.normalised) choice.share = 1 / (sum + kLeastScore);
  return choice;
}

}  // namespace

template <typename T>
void route_forward(const RouteShape& shape, const T* logits, const T* bias, T* weights,
                   std::int32_t* slots) {
  std::vector<std::int64_t> taken(static_cast<std::size_t>(shape.experts), 0);
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    const Choice choice = choose(shape, logits + t * shape.experts, bias);
    for (std::int64_t j = 0; j < shape.chosen; ++j) {
      const std::int32_t expert = choice.experts[static_cast<std::size_t>(j)];
      const std::int64_t row = taken[static_cast<std::size_t>(expert)]++;
      weights[t * shape.chosen + j] = static_cast<T>(shape.scale * choice.share * choice.score(j));
      slots[t * shape.chosen + j] =
          row < shape.capacity ? static_cast<std::int32_t>(expert * shape.capacity + row) : -1;
    }
  }
}

/// Computes the gradient of the router logits by applying the chain rule in turn to the routing
/// weights, their normalization, and the softmax or sigmoid.
template <typename T>
void route_backward(const RouteShape& shape, const T* logits, const T* bias,
                    const std::int32_t* slots, const T* dweights, T* dlogits) {
  for (std::int64_t t = 0; t < shape.tokens; ++t) {
    const Choice choice = choose(shape, logits + t * shape.experts, bias);
    std::vector<double> dscores(choice.scores.size(), 0);
    for (std::int64_t j = 0; j < shape.chosen; ++j) {
      const std::int64_t from = t * shape.chosen + j;
      if (slots[from] < 0) continue;
      const double dshare = shape.scale * static_cast<double>(dweights[from]);
      at(dscores, choice.experts[static_cast<std::size_t>(j)]) += dshare * choice.share;
      // Backpropagate through S, the sum of the selected scores: d(s_j / S) / ds_i has the term
      // -s_j / S^2 for every selected expert i. The additional term 1 / S for i = j was added
      // above.
      for (std::int64_t i = 0; shape.normalised && i < shape.chosen; ++i)
        at(dscores, choice.experts[static_cast<std::size_t>(i)]) -=
            dshare * choice.score(j) * choice.share * choice.share;
    }
    const double dot =
        std::inner_product(dscores.begin(), dscores.end(), choice.scores.begin(), 0.0);
    for (std::int64_t e = 0; e < shape.experts; ++e) {
      const double s = choice.scores[static_cast<std::size_t>(e)];
      dlogits[t * shape.experts + e] =
          static_cast<T>(shape.sigmoid ? s * (1 - s) * at(dscores, e) : s * (at(dscores, e) - dot));
    }
  }
}

template <typename T>
void permute_forward(const DispatchShape& shape, const T* x, const std::int32_t* slots, T* rows) {
  std::fill_n(rows, shape.rows * shape.width, T{0});
  for (std::int64_t i = 0; i < shape.tokens * shape.chosen; ++i)
    for (std::int64_t c = 0; slots[i] >= 0 && c < shape.width; ++c)
      rows[slots[i] * shape.width + c] = x[i / shape.chosen * shape.width + c];
}

template <typename T>
void permute_backward(const DispatchShape& shape, const T* drows, const std::int32_t* slots,
                      T* dx) {
  const std::vector<T> once(static_cast<std::size_t>(shape.tokens * shape.chosen), T{1});
  unpermute_forward(shape, drows, slots, once.data(), dx);
}

template <typename T>
void unpermute_forward(const DispatchShape& shape, const T* rows, const std::int32_t* slots,
                       const T* weights, T* y) {
  for (std::int64_t t = 0; t < shape.tokens; ++t)
    for (std::int64_t c = 0; c < shape.width; ++c) {
      double sum = 0;
      for (std::int64_t i = t * shape.chosen; i < (t + 1) * shape.chosen; ++i)
        if (slots[i] >= 0)
          sum += static_cast<double>(weights[i]) * rows[slots[i] * shape.width + c];
      y[t * shape.width + c] = static_cast<T>(sum);
    }
}

template <typename T>
void unpermute_backward(const DispatchShape& shape, const T* dy, const T* rows,
                        const std::int32_t* slots, const T* weights, T* drows, T* dweights) {
  std::fill_n(drows, shape.rows * shape.width, T{0});
  for (std::int64_t i = 0; i < shape.tokens * shape.chosen; ++i) {
    double dot = 0;
    for (std::int64_t c = 0; slots[i] >= 0 && c < shape.width; ++c) {
      const T d = dy[i / shape.chosen * shape.width + c];
      dot += static_cast<double>(d) * rows[slots[i] * shape.width + c];
      drows[slots[i] * shape.width + c] = weights[i] * d;
    }
    dweights[i] = static_cast<T>(dot);
  }
}

#define STEPCAST_INSTANTIATE(T)                                                                   \
  template void route_forward(const RouteShape&, const T*, const T*, T*, std::int32_t*);          \
  template void route_backward(const RouteShape&, const T*, const T*, const std::int32_t*,        \
                               const T*, T*);                                                     \
  template void permute_forward(const DispatchShape&, const T*, const std::int32_t*, T*);         \
  template void permute_backward(const DispatchShape&, const T*, const std::int32_t*, T*);        \
  template void unpermute_forward(const DispatchShape&, const T*, const std::int32_t*, const T*,  \
                                  T*);                                                            \
  template void unpermute_backward(const DispatchShape&, const T*, const T*, const std::int32_t*, \
                                   const T*, T*, T*);
STEPCAST_INSTANTIATE(float)
STEPCAST_INSTANTIATE(double)
#undef STEPCAST_INSTANTIATE

}  // namespace stepcast::reference
