// Records of captured scripts, from their text to a verified job and the replay of their memory.
#include "sim/capture/captured_step.h"
#include "tests/fuzz/fuzz.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace stepcast;
  return feed(data, size, [](const std::string& text) {
    Record record = parse_record(text, "record");
    if (record.ranks.front().header.ranks > 4096) return;
    const RecordedStep step = captured_step(std::move(record), {}, {});
    STEPCAST_CHECK(executed_flops(step.job) >= Flops(0), "the FLOPs are no number");
    for (const AllocationLog& log : step.allocations) {
      const ReplayedMemory memory = replay_allocator(log, Bytes(64 << 20));
      STEPCAST_CHECK(memory.peak.total <= memory.needed && memory.needed <= memory.reserved,
                     "tensors take more than is reserved");
    }
  });
}
