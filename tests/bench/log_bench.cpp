// Reads a long log of an unknown program, in which every line reports a step.
#include <benchmark/benchmark.h>

#include <fstream>

#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/base/printed.h"
#include "sim/base/temporary_folder.h"

namespace stepcast {
namespace {

void BM_ReadLog(benchmark::State& state) {
  const TemporaryFolder folder("bench");
  const std::string file = folder.file("train.log");
  std::ofstream out(file);
  std::int64_t bytes = 0;
  for (int step = 1; bytes < state.range(0) << 20; ++step) {
    const std::string line = printed(
        "%02d:%02d:%02d,125 INFO trainer: step %d | loss 2.%04d | lr 3.0e-04 | %d.5 ms/step | "
        "65,536 tokens/s\n",
        step / 3600 % 24, step / 60 % 60, step % 60, step, step % 9973, 990 + step % 17);
    out << line;
    bytes += std::ssize(line);
  }
  out.close();
  for ([[maybe_unused]] auto iteration : state) benchmark::DoNotOptimize(read_training_log(file));
  state.SetBytesProcessed(state.iterations() * bytes);
}
BENCHMARK(BM_ReadLog)->Arg(16)->Arg(128)->Arg(1024)->Unit(benchmark::kMillisecond);

}  // namespace
}  // namespace stepcast
