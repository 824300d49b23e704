// Benchmarks MoE routing, dispatch and combine, with 64 experts and top-8 routing.
#include "kernels/cuda/ops/routing.h"

#include <memory>

#include "tests/bench/cuda/cases.h"

namespace stepcast::bench {
namespace {

constexpr std::int64_t kExperts = 64, kChosen = 8;
constexpr RouteShape kRoute{
    .tokens = kTokens, .experts = kExperts, .chosen = kChosen, .capacity = kTokens};
/// The token count is divided by top-k, so that the dispatched tensor has kTokens rows.
constexpr DispatchShape kDispatch{
    .tokens = kTokens / kChosen, .width = kHidden, .chosen = kChosen, .rows = kTokens};
constexpr double kTokensOfRows = kBf16Tensor / kChosen, kSlots = 4.0 * kTokens;

/// Returns slots that assign tokens to the experts round-robin, and fill all rows.
std::shared_ptr<DeviceArray<std::int32_t>> even_slots() {
  std::vector<std::int32_t> slots;
  for (std::int32_t i = 0; i < kTokens; ++i)
    slots.push_back(i % kExperts * static_cast<std::int32_t>(kTokens / kExperts) + i / kExperts);
  return std::make_shared<DeviceArray<std::int32_t>>(slots);
}

}  // namespace

void add_routing(Bench& bench) {
  const auto slots = even_slots();
  const auto chosen = std::make_shared<DeviceArray<std::int32_t>>(kTokens * kChosen);
  add(bench, {.name = "route", .bytes = 2.0 * kTokens * kExperts + 8.0 * kTokens * kChosen},
      [chosen](Bench& b) {
        cuda::route_forward(kRoute, b.x.data(), nullptr, b.rows.data(), chosen->data(), b.context);
      });
  add(bench, {.name = "permute", .bytes = kTokensOfRows + kBf16Tensor + kSlots}, [slots](Bench& b) {
    cuda::permute_forward(kDispatch, b.x.data(), slots->data(), b.y.data(), b.context);
  });
  add(bench, {.name = "unpermute", .bytes = kTokensOfRows + kBf16Tensor + 2 * kSlots},
      [slots](Bench& b) {
        cuda::unpermute_forward(kDispatch, b.x.data(), slots->data(), b.f.data(), b.y.data(), false,
                                b.context);
      });
  add(bench, {.name = "unpermute, backward", .bytes = kTokensOfRows + 2 * kBf16Tensor + 3 * kSlots},
      [slots](Bench& b) {
        cuda::unpermute_backward(kDispatch, b.z.data(), b.x.data(), slots->data(), b.f.data(),
                                 b.y.data(), b.rows.data(), b.context);
      });
}

}  // namespace stepcast::bench
