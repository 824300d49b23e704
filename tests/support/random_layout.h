// Seeded jobs of a few layers with every kind of parallelism, on shipped clusters.
#pragma once

#include <format>
#include <optional>
#include <random>

#include "tests/support/job_case.h"

namespace stepcast::job_test {

/// Returns a job with one of `replicas` as its data-parallel size. Its plan may be invalid.
inline JobCase random_layout(std::uint32_t seed, std::initializer_list<int> replicas) {
  std::mt19937 random(seed);
  const auto one_of = [&]<typename Value>(std::initializer_list<Value> values) {
    return values.begin()[random() % values.size()];
  };
  const int tp = one_of({1, 2, 4, 8}), cp = one_of({1, 1, 2}), pp = one_of({1, 2, 4});
  const int dp = one_of(replicas), zero = one_of({0, 1, 1, 2, 3});
  JobCase job{.model = one_of({"llama3-8b", "qwen3-30b-a3b"}), .layers = 8};
  job.topology =
      one_of({"dgx-h100", "dgx-a100-80g", "mi300x-8x400", "gb200-nvl72", "aws-p4d", "h100-pcie-8"});
  job.plan = std::format(R"("tp": {}, "cp": {}, "pp": {}, "dp": {}, "zero_stage": {}, )"
                         R"("sequence_parallel": {})",
                         tp, cp, pp, dp, zero, tp > 1);
  const auto add = [&](bool applies, std::initializer_list<const char*> settings) {
    if (const std::string setting = one_of(settings); applies && !setting.empty())
      job = job.with_plan(setting);
  };
  add(tp > 1, {"", R"("tp_overlap": "ring")", R"("tp_overlap": "bulk")"});
  add(cp > 1, {R"("cp_exchange": "ring")", R"("cp_exchange": "ulysses")"});
  add(pp > 1, {"", R"("schedule": "interleaved", "virtual_stages": 2)"});
  add(zero == 1, {"", R"("overlap_grad_reduce": true, "overlap_param_gather": true)"});
  add(zero > 1, {"", R"("shard_group": 4)"});
  add(job.model != "llama3-8b", {R"("ep": 4)", R"("ep": 8, "etp": 1, "dispatcher": "all_gather")",
                                 R"("ep": 16, "etp": 1, "dispatcher": "by_node")"});
  job.batch = dp * one_of({4, 8});
  job.seq_len = one_of({512, 4096});
  return job;
}

/// Returns the scenario of `job` with its programs, or nothing if its plan is refused.
inline std::optional<std::pair<Scenario, Job>> lowered_if_valid(const JobCase& job) {
  try {
    Scenario scenario = job.scenario();
    Job programs = write_programs(scenario);
    return std::pair(std::move(scenario), std::move(programs));
  } catch (const Error&) {
    return std::nullopt;
  }
}

}  // namespace stepcast::job_test
