#include "kernels/reference/routing.h"

#include <set>

#include "tests/support/tensors.h"

namespace stepcast {
namespace {

struct Routed {
  std::vector<float> weights;
  std::vector<std::int32_t> slots;
};

Routed route(const RouteShape& shape, const std::vector<float>& logits,
             const std::vector<float>& bias = {}) {
  const auto count = static_cast<std::size_t>(shape.tokens * shape.chosen);
  Routed routed{std::vector<float>(count), std::vector<std::int32_t>(count)};
  std::vector<float> workspace(static_cast<std::size_t>(cpu::route_workspace(shape)));
  cpu::route_forward(shape, logits.data(), bias.empty() ? nullptr : bias.data(),
                     routed.weights.data(), routed.slots.data(), workspace.data());
  return routed;
}

/// Returns routers of each kind: softmax and sigmoid, raw and normalized weights, and expert
/// groups.
std::vector<RouteShape> shapes() {
  const RouteShape plain{.tokens = 41, .experts = 12, .chosen = 3, .capacity = 8};
  std::vector<RouteShape> all;
  for (const bool sigmoid : {false, true})
    for (const bool normalised : {false, true})
      for (const std::int64_t groups : {1, 4}) {
        RouteShape shape = plain;
        shape.sigmoid = sigmoid, shape.normalised = normalised;
        shape.scale = normalised ? 2.5F : 1.0F;
        if (groups > 1) shape.groups = groups, shape.chosen_groups = 2;
        all.push_back(shape);
      }
  return all;
}

// Two experts of two rows each. Both first tokens prefer expert 1, and so does the third, which
// finds it full.
TEST(Routing, ExpertsTakeTokensInOrderUntilTheyAreFull) {
  const Routed routed =
      route({.tokens = 3, .experts = 2, .chosen = 1, .capacity = 2}, {0, 1, 0, 1, 0, 1});
  EXPECT_EQ(routed.slots, (std::vector<std::int32_t>{2, 3, -1}));
}

// The exponentials are 1, 2 and 5, so the softmax is 1/8, 1/4 and 5/8.
TEST(Routing, WeightsArePartsOfTheSoftmaxOrAddUpToOne) {
  const std::vector<float> logits = {0, std::log(2.0F), std::log(5.0F)};
  RouteShape shape{.tokens = 1, .experts = 3, .chosen = 2, .capacity = 1};
  Routed routed = route(shape, logits);
  EXPECT_EQ(routed.slots, (std::vector<std::int32_t>{2, 1}));
  EXPECT_NEAR(routed.weights[0], 0.625, 1e-6);
  EXPECT_NEAR(routed.weights[1], 0.25, 1e-6);
  shape.normalised = true, shape.scale = 7;
  routed = route(shape, logits);
  EXPECT_NEAR(routed.weights[0], 5, 1e-5);
  EXPECT_NEAR(routed.weights[1], 2, 1e-5);
}

TEST(Routing, OfEqualExpertsTheFirstAreChosen) {
  const Routed routed =
      route({.tokens = 1, .experts = 5, .chosen = 3, .capacity = 1}, {1, 2, 1, 2, 1});
  EXPECT_EQ(routed.slots, (std::vector<std::int32_t>{1, 3, 0}));
}

// sigmoid(0) = 0.5 each: the bias chooses expert 2, whose weight stays 0.5.
TEST(Routing, ABiasEntersTheChoiceOnly) {
  const Routed routed =
      route({.tokens = 1, .experts = 3, .chosen = 1, .capacity = 1, .sigmoid = true}, {0, 0, 0},
            {0, -1, 0.1F});
  EXPECT_EQ(routed.slots, (std::vector<std::int32_t>{2}));
  EXPECT_FLOAT_EQ(routed.weights[0], 0.5F);
}

// The router selects one of the groups {0, 1}, {2, 3} and {4, 5} by the sum of its top two scores.
// Expert 4 has the highest score, but its group is not selected.
TEST(Routing, ExpertsOfATokenLieInFewGroups) {
  const Routed routed = route({.tokens = 1,
                               .experts = 6,
                               .chosen = 2,
                               .capacity = 1,
                               .sigmoid = true,
                               .groups = 3,
                               .chosen_groups = 1},
                              {0, 0, 1, 1, 2, -9});
  EXPECT_EQ(routed.slots, (std::vector<std::int32_t>{2, 3}));
}

TEST(Routing, AgreesWithTheReference) {
  for (const RouteShape& shape : shapes())
    for (const bool biased : {false, true}) {
      const auto logits = random_values(shape.tokens * shape.experts, 1);
      const auto bias = biased ? random_values(shape.experts, 2, 0.1) : std::vector<float>();
      const float* const at_bias = biased ? bias.data() : nullptr;
      const Routed got = route(shape, logits, bias);
      Routed want = got;
      reference::route_forward(shape, logits.data(), at_bias, want.weights.data(),
                               want.slots.data());
      EXPECT_EQ(got.slots, want.slots);
      EXPECT_TRUE(std::ranges::count(got.slots, -1) > 0);
      expect_close(got.weights, want.weights, {.terms = shape.experts});

      const auto dweights = random_values(shape.tokens * shape.chosen, 3);
      std::vector<float> dlogits(logits.size()), expected(logits.size());
      std::vector<float> workspace(static_cast<std::size_t>(cpu::route_workspace(shape)));
      cpu::route_backward(shape, logits.data(), at_bias, got.slots.data(), dweights.data(),
                          dlogits.data(), workspace.data());
      reference::route_backward(shape, logits.data(), at_bias, got.slots.data(), dweights.data(),
                                expected.data());
      expect_close(dlogits, expected, {.elementary = 16, .terms = shape.experts});
    }
}

/// 50 tokens with 3 slots each among 200 rows, some of them dropped.
struct Dispatched {
  DispatchShape shape{.tokens = 50, .width = 33, .chosen = 3, .rows = 200};
  std::vector<std::int32_t> slots;
  std::vector<float> weights = random_values(150, 4);
  Dispatched() {
    for (std::int32_t i = 0; i < 150; ++i) slots.push_back(i % 7 == 0 ? -1 : i * 77 % 200);
  }
};

template <typename T>
void expect_rows_there_and_back() {
  const Dispatched d;
  const auto [tokens, width, chosen, rows] = d.shape;
  const double epsilon = sizeof(T) == 4 ? reference::kFp32Epsilon : reference::kBf16Epsilon;
  const auto x = widened(rounded<T>(random_values(tokens * width, 1)));
  const auto y = widened(rounded<T>(random_values(rows * width, 2)));
  std::vector<float> want_x(x.size()), want_y(y.size()), want_weights(d.weights.size()),
      got_weights(d.weights.size()), sum(static_cast<std::size_t>(width));
  std::vector<T> got_x(x.size()), got_y(y.size());
  std::vector<std::int32_t> places(static_cast<std::size_t>(rows));

  cpu::permute_forward(d.shape, rounded<T>(x).data(), d.slots.data(), got_y.data(), places.data());
  reference::permute_forward(d.shape, x.data(), d.slots.data(), want_y.data());
  EXPECT_EQ(widened(got_y), want_y);

  for (const bool add : {false, true}) {
    got_x = rounded<T>(x);
    cpu::permute_backward(d.shape, rounded<T>(y).data(), d.slots.data(), got_x.data(), add,
                          sum.data());
    reference::permute_backward(d.shape, y.data(), d.slots.data(), want_x.data());
    for (std::size_t i = 0; add && i < x.size(); ++i) want_x[i] += x[i];
    expect_close(widened(got_x), want_x, {.epsilon = epsilon, .terms = chosen});
  }

  cpu::unpermute_forward(d.shape, rounded<T>(y).data(), d.slots.data(), d.weights.data(),
                         got_x.data(), false, sum.data());
  reference::unpermute_forward(d.shape, y.data(), d.slots.data(), d.weights.data(), want_x.data());
  expect_close(widened(got_x), want_x, {.epsilon = epsilon, .terms = chosen});

  cpu::unpermute_backward(d.shape, rounded<T>(x).data(), rounded<T>(y).data(), d.slots.data(),
                          d.weights.data(), got_y.data(), got_weights.data(), places.data());
  reference::unpermute_backward(d.shape, x.data(), y.data(), d.slots.data(), d.weights.data(),
                                want_y.data(), want_weights.data());
  expect_close(widened(got_y), want_y, {.epsilon = epsilon});
  expect_close(got_weights, want_weights, {.terms = width});
}

TEST(Dispatch, AgreesWithTheReference) {
  expect_rows_there_and_back<float>();
  expect_rows_there_and_back<Bf16>();
}

}  // namespace
}  // namespace stepcast
