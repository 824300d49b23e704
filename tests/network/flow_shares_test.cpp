// Which transfers FlowShares updates, and how often it asks its back end.
#include "sim/network/flow_shares.h"

#include <gtest/gtest.h>

#include <array>
#include <map>
#include <memory>

namespace stepcast {
namespace {

/// Divides the capacity of link 0 equally among the members, and counts its calls.
class CountingBackEnd final : public MaxminBackEnd {
 public:
  explicit CountingBackEnd(int& calls) : calls_(calls) {}
  void reset(std::span<const double> capacities) override { capacity_ = capacities.front(); }
  void solve(std::span<Member> component) override {
    ++calls_;
    for (Member& member : component) member.rate = capacity_ / std::ssize(component);
  }
  void end(FlowId) override {}

 private:
  int& calls_;
  double capacity_ = 0;
};

class FlowSharesTest : public testing::Test {
 protected:
  using Rates = std::map<FlowId, double>;
  FlowSharesTest() { shares_.reset(std::array{12.0, 12.0, 12.0}); }
  void start(FlowId flow, const std::vector<std::uint32_t>& path, double bound = 0) {
    shares_.start(flow, path, bound);
  }
  Rates update() {
    Rates rates;
    for (const FlowShares::Member& member : shares_.update()) rates[member.flow] = member.rate;
    return rates;
  }

  int calls_ = 0;
  FlowShares shares_{std::make_unique<CountingBackEnd>(calls_)};
};

TEST_F(FlowSharesTest, UpdatesOnlyTheComponentThatChanged) {
  start(0, {0});
  start(1, {1});
  start(2, {2});
  EXPECT_EQ(update(), (Rates{{0, 12}, {1, 12}, {2, 12}}));
  start(3, {0, 1});
  EXPECT_EQ(update(), (Rates{{0, 4}, {1, 4}, {3, 4}}));
  shares_.end(3);  // The component falls apart.
  EXPECT_EQ(update(), (Rates{{0, 12}, {1, 12}}));
  shares_.end(2);
  EXPECT_EQ(update(), Rates{});
}

TEST_F(FlowSharesTest, SolvesARepeatedComponentOnce) {
  for (FlowId round = 0; round < 100; ++round) {
    start(round % 2, {0, 1});
    start(1 - round % 2, {1, 1, 2});
    EXPECT_EQ(update(), (Rates{{0, 6}, {1, 6}}));
    shares_.end(0);
    shares_.end(1);
  }
  EXPECT_EQ(calls_, 1);
}

TEST_F(FlowSharesTest, TellsRoutesApartByWeightAndBound) {
  start(0, {0});
  update();
  shares_.end(0);
  start(0, {0, 0});
  update();
  shares_.end(0);
  start(0, {0}, 5);
  update();
  EXPECT_EQ(calls_, 3);
}

TEST_F(FlowSharesTest, ForgetsRatesWhenCapacitiesAreReset) {
  start(0, {0});
  update();
  shares_.reset(std::array{20.0});
  start(0, {0});
  EXPECT_EQ(update(), (Rates{{0, 20}}));
}

}  // namespace
}  // namespace stepcast
