// Simulates a small training job with CUDA's semantics, and writes each rank's events in the format
// of the PyTorch profiler. It shares no code with the simulation that prices causes.
#pragma once

#include <algorithm>
#include <array>
#include <numeric>
#include <string>
#include <vector>

#include "sim/base/printed.h"

namespace stepcast {

/// All times are in microseconds. Calls must come in an order in which the job could run.
class SimulatedTrace {
 public:
  enum Stream { kCompute, kNccl };

  explicit SimulatedTrace(int ranks) : ranks_(static_cast<std::size_t>(ranks)) {}

  double launch_time = 8;            ///< CPU time to launch one kernel
  bool records_stream_waits = true;  ///< Filtered traces lack them.
  bool records_launches = true;

  std::vector<int> all() const {
    std::vector<int> ranks(ranks_.size());
    std::iota(ranks.begin(), ranks.end(), 0);
    return ranks;
  }

  /// Keeps the CPU busy, within an annotation unless `name` is empty.
  void host(int rank, const std::string& name, double time) {
    if (!name.empty()) event(rank, "user_annotation", name, 1, at(rank).host, time, "");
    at(rank).host += time;
  }

  void kernel(int rank, const std::string& name, double time) {
    const std::string id = launch(rank);
    const double begin = ready(rank, kCompute);
    event(rank, "kernel", name, 7, begin, time, id);
    at(rank).streams[kCompute] = begin + time;
  }

  /// Launches a kernel from aten::mm, for bf16 matrices of `size` rows and columns.
  void gemm(int rank, int size, double time) {
    event(rank, "cpu_op", "aten::mm", 1, at(rank).host, launch_time,
          printed(R"("Input Dims": [[%d, %d], [%d, %d]], "Input type": ["c10::BFloat16"])", size,
                  size, size, size));
    kernel(rank, "nvjet_tst_128x256", time);
  }

  /// Runs a collective of `bytes` after the ranks' kernels so far. They do not wait for it.
  void collective(const std::vector<int>& group, const std::string& name, double bytes,
                  double time) {
    std::string members;
    for (const int rank : group) members += (members.empty() ? "" : ", ") + std::to_string(rank);
    const std::string arguments =
        printed(R"(, "Collective name": "%s", "In msg nelems": %.0f, "dtype": "Byte", )"
                R"("Process Group Name": "%zu", "Process Group Ranks": "[%s]")",
                name.c_str(), bytes, group.size(), members.c_str());
    std::vector<std::pair<std::string, double>> starts;
    double end = 0;
    for (const int rank : group) {
      wait_for(rank, kNccl, kCompute);
      const std::string id = launch(rank);
      end = std::max(end, starts.emplace_back(id, ready(rank, kNccl)).second + time);
    }
    for (std::size_t i = 0; i < group.size(); ++i) {
      const auto& [id, begin] = starts[i];
      event(group[i], "kernel", "ncclDevKernel_Generic", 20, begin, end - begin, id + arguments);
      at(group[i]).streams[kNccl] = end;
    }
  }

  void wait_for(int rank, Stream waiting, Stream awaited) {
    Rank& state = at(rank);
    if (records_stream_waits)
      event(rank, "cuda_runtime", "cudaStreamWaitEvent", 1, state.host, 1, "");
    state.host += 2;
    state.streams[waiting] = std::max(state.streams[waiting], state.streams[awaited]);
  }

  /// Blocks the CPU until the compute stream is empty, as Tensor.item() does.
  void item(int rank) {
    Rank& state = at(rank);
    const double end = std::max(state.host, state.streams[kCompute]) + 5;
    event(rank, "cpu_op", "aten::item", 1, state.host, end - state.host, "");
    event(rank, "cuda_runtime", "cudaStreamSynchronize", 1, state.host + 1, end - state.host - 2,
          "");
    state.host = end;
  }

  void end_step() {
    ++steps_;
    for (const int rank : all()) {
      Rank& state = at(rank);
      event(rank, "user_annotation", "ProfilerStep#" + std::to_string(steps_), 1, state.step_begin,
            state.host - state.step_begin, "");
      state.step_begin = state.host;
    }
  }

  double mean_step_seconds() const {
    double end = 0;
    for (const Rank& rank : ranks_)
      end = std::max({end, rank.host, rank.streams[0], rank.streams[1]});
    return end / steps_ / 1e6;
  }

  std::string text(int rank) const {
    return printed(R"({"deviceProperties": [{"name": "NVIDIA H100 80GB HBM3"}], )"
                   R"("distributedInfo": {"rank": %d, "world_size": %zu}, "traceEvents": [)",
                   rank, ranks_.size()) +
           ranks_[static_cast<std::size_t>(rank)].events + R"({"ph": "M"}]})";
  }

 private:
  struct Rank {
    double host = 0, step_begin = 0;
    std::array<double, 2> streams = {};
    int launches = 0;
    std::string events;
  };

  Rank& at(int rank) { return ranks_[static_cast<std::size_t>(rank)]; }
  double ready(int rank, Stream stream) {
    return std::max(at(rank).host + 3, at(rank).streams[stream] + 1);
  }

  std::string launch(int rank) {
    Rank& state = at(rank);
    std::string id = R"("correlation": )" + std::to_string(++state.launches);
    if (records_launches)
      event(rank, "cuda_runtime", "cudaLaunchKernel", 1, state.host + launch_time - 4, 3, id);
    state.host += launch_time;
    return id;
  }

  /// The clock of each rank is off by another 7 ms.
  void event(int rank, const char* category, const std::string& name, int thread, double begin,
             double time, const std::string& arguments) {
    at(rank).events += printed(
        R"({"ph": "X", "cat": "%s", "name": "%s", "pid": 0, "tid": %d, "ts": %.3f, "dur": %.3f, )"
        R"("args": {%s}},)"
        "\n",
        category, name.c_str(), thread, 4e12 + 7000 * rank + begin, time, arguments.c_str());
  }

  std::vector<Rank> ranks_;
  int steps_ = 0;
};

}  // namespace stepcast
