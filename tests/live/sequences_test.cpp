// An encoder-decoder model with cross-attention trains under every plan as on one rank.
#include "sim/base/json_document.h"
#include "sim/model/composition.h"
#include "tests/live/plans.h"

namespace stepcast::live_test {
namespace {

/// Returns a shipped model with short sequences, to be trained on the reference kernels.
TinyTraining shipped(const std::string& name) {
  Problems problems;
  const JsonDocument file =
      read_json_file(std::string(STEPCAST_SOURCE_DIR) + "/models/" + name + ".json");
  TinyTraining tiny;
  tiny.model = read_model(file.root(), problems);
  problems.raise_if_any();
  return tiny;
}

void uneven(TinyTraining& tiny) { tiny.traits.stage_balance = StageBalance::kBalanced; }

TEST(EncoderDecoder, TrainsUnderEveryPlanAsOnOneRank) {
  expect_close(shipped("tiny-translator"),
               {plan("dp 2", 2, 1, 1), plan("dp 2, buckets", 2, 1, 1, buckets),
                plan("dp 2, zero 1", 2, 1, 1, zero), plan("dp 2, zero 3", 2, 1, 1, split_weights),
                plan("tp 2", 1, 2, 1), plan("tp 2, sp", 1, 2, 1, sequence_parallel),
                plan("tp 2, ring", 1, 2, 1, gather_in_a_ring), plan("pp 2", 1, 1, 2, uneven),
                plan("dp 2, pp 2", 2, 1, 2, uneven), plan("recompute", 1, 1, 1, full)});
}

TEST(EncoderDecoder, LearnsFromItsEncoder) {
  TinyTraining tiny = shipped("tiny-translator");
  tiny.fast_kernels = true;
  tiny.steps = 100;
  const Outcome outcome = train(tiny);
  EXPECT_LT(outcome.losses.back(), 0.9 * outcome.losses.front());
}

}  // namespace
}  // namespace stepcast::live_test
