// Traces of the PyTorch profiler, from their text to a rank's timeline.
#include "tests/diagnosis/traced_text.h"
#include "tests/fuzz/fuzz.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace stepcast;
  return feed(data, size, [](const std::string& text) {
    const RankTimeline trace = timeline_of_text(text, 1 + text.size() % 97);
    STEPCAST_CHECK(!trace.ops.empty() && trace.begin <= trace.end, "a timeline without a step");
    STEPCAST_CHECK(trace.split.compute >= 0 && trace.split.idle >= 0, "a negative time");
    for (std::size_t i = 0; i < trace.ops.size(); ++i) {
      const DeviceOp& op = trace.ops[i];
      for (const std::uint32_t before : op.after)
        STEPCAST_CHECK(before == kNoIndex || before < i, "an op waits for a later one");
      STEPCAST_CHECK(op.communicates() ? op.detail < trace.collectives.size()
                                       : op.detail == kNoIndex || op.detail < trace.kernels.size(),
                     "an op's details are missing");
    }
    for (const DeviceWait& wait : trace.waits)
      STEPCAST_CHECK(wait.awaited == kNoIndex || wait.awaited < wait.next_op,
                     "the CPU waits for an op before its launch");
  });
}
