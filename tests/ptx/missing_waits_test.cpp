// The race check finds waits that are missing from a real training step.
#include <gtest/gtest.h>

#include "kernels/cuda/device/cuda_platform.h"
#include "kernels/cuda/device/nccl_exchange.h"
#include "tests/emulation/planted_fault.h"
#include "tests/live/plans.h"

namespace stepcast::emulation {
namespace {

/// Trains two data-parallel ranks whose gradients are reduced during the backward pass.
void train_with_buckets(const std::function<void(Job&)>& fault) {
  const Setting gpus("GPUS", 2);
  live_test::TinyTraining tiny;
  tiny.model.num_layers = 1;
  tiny.training.global_batch_size = 2;
  tiny.steps = 1;
  live_test::plan("dp 2, buckets", 2, 1, 1, live_test::buckets).change(tiny);
  const CudaPlatform platform(GpuPlacement(2, 2), nccl_exchange);
  tiny.platform = &platform;
  tiny.fault = fault;
  live_test::train(tiny);
}

/// Removes the waits of the compute stream for others, or those of the others for it.
void remove_waits(Job& job, bool of_compute_stream) {
  for (Program& program : job.programs)
    for (Block& block : program.blocks)
      for (Op& op : block.ops)
        if ((op.stream == Stream::kCompute) == of_compute_stream) op.waits_for.clear();
}

TEST(MissingWaits, AreRacesInBothDirections) {
  EXPECT_NO_THROW(train_with_buckets([](Job&) {}));
  for (const bool of_compute_stream : {false, true}) {
    EXPECT_THROW(train_with_buckets([&](Job& job) { remove_waits(job, of_compute_stream); }),
                 Error);
    // The fault of the ranks' threads is sticky, so this thread sees it too.
    EXPECT_EQ(fault_of([] {}), FaultKind::kRace);
  }
}

}  // namespace
}  // namespace stepcast::emulation
