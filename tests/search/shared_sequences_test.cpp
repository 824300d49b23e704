// All ranks of a context-parallel group are simulated with the slowest rank's program. The only
// allowed error comes from single kernels that are slower on other ranks.
#include <gtest/gtest.h>

#include "sim/stepcast.h"

namespace stepcast {
namespace {

Scenario long_sequences(ContextExchange exchange, Recompute recompute) {
  const Library library{.root = STEPCAST_SOURCE_DIR};
  Scenario scenario = load_scenario("llama2-7b-256xh100-262k", library);
  scenario.plan.tp = 2;
  scenario.plan.pp = 2;
  scenario.plan.cp_exchange = exchange;
  scenario.plan.recompute = recompute;
  return scenario;
}

TEST(SharedSequences, TakeAsLongAsTheSlowestRank) {
  for (const ContextExchange exchange :
       {ContextExchange::kAllGather, ContextExchange::kRing, ContextExchange::kUlysses})
    for (const Recompute recompute : {Recompute::kNone, Recompute::kFull}) {
      const Scenario scenario = long_sequences(exchange, recompute);
      const Job all = build_programs(scenario), timed = build_timed_programs(scenario);
      EXPECT_EQ(all.programs.size(), timed.programs.size() * 8);
      const double whole = predict_step_time(scenario, all).value();
      const double told = predict_step_time(scenario, timed).value() / whole;
      EXPECT_LT(told, 1 + 1e-9) << name_of(exchange) << " " << name_of(recompute);
      EXPECT_GT(told, 1 - 0.003) << name_of(exchange) << " " << name_of(recompute);
    }
}

}  // namespace
}  // namespace stepcast
