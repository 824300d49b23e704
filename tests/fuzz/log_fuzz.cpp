// Logs of nccl-tests, text and JSON.
#include "sim/apps/fit/calibration/nccl_tests.h"
#include "tests/fuzz/fuzz.h"

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
  using namespace stepcast;
  return feed(data, size, [](const std::string& text) {
    const NcclTestsLog log = parse_nccl_tests(text, "all_reduce.log", {});
    STEPCAST_CHECK(!log.runs.empty(), "a log without runs was read");
    for (const NcclTestsRun& run : log.runs) {
      STEPCAST_CHECK(run.ranks >= 1 && run.hosts >= 1 && run.hosts <= run.ranks, "ranks or hosts");
      STEPCAST_CHECK(!run.points.empty(), "a run without points was read");
      for (const NcclTestsPoint& point : run.points)
        STEPCAST_CHECK(point.size > 0 && point.time_us > 0, "a point that times nothing");
    }
  });
}
