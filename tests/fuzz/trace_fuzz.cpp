// Traces of the PyTorch profiler, from their text to a rank's timeline and the graph of a run.
#include <algorithm>

#include "sim/apps/judge/diagnosis/what_if.h"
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
    // A second rank with the same trace gives collectives and messages their partners.
    std::vector<RankTimeline> traces = {trace, trace};
    traces[0].process.rank = 0;
    traces[1].process.rank = 1;
    const TracedRun run = join_traces(std::move(traces));
    STEPCAST_CHECK(
        std::ssize(run.meetings_of[0]) == std::ranges::count_if(trace.ops, &DeviceOp::communicates),
        "a transfer is in no meeting, or in several");
    const auto whole = [&](std::size_t meeting) { return run.meetings[meeting].transfer(); };
    STEPCAST_CHECK(time_saved(run, {.transfer = whole}) >= Seconds(0), "a saving is no number");
  });
}
