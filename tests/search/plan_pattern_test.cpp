#include "sim/apps/choose/search/plan_pattern.h"

#include <gtest/gtest.h>

#include "sim/base/json_writer.h"

namespace stepcast {
namespace {

Plan read(const std::string& text) {
  Problems problems;
  Plan plan = read_plan(parse_json(text, "plan").root(), problems);
  EXPECT_TRUE(problems.empty()) << text << "\n"
                                << (problems.empty() ? "" : problems.all().front().text());
  return plan;
}

std::string written(const Plan& plan) {
  JsonWriter json;
  write_plan(json, plan);
  return json.text();
}

/// Whatever a search or an import keeps of a plan has to be in the scenario that it writes.
TEST(WrittenPlans, HaveEveryField) {
  for (
      const char* plan :
      {R"({"tp": 2, "pp": 4, "dp": 2, "recompute": "none"})",
       R"({"cp": 4, "cp_exchange": "two_level", "cp_heads": 2, "recompute": "first 2"})",
       R"({"tp": 2, "pp": 1, "tp_overlap": "ring", "sequence_parallel": true, "recompute": "mlp+layernorm"})",
       R"({"dp": 8, "overlap_grad_reduce": true, "bucket_size": "25 MB", "rank_order": "tp-cp-pp-dp"})",
       R"({"dp": 8, "zero_stage": 1, "shard_group": 4, "grad_reduction": "all_reduce", "bucket_elements": 1000000,
            "grad_buckets": "first_chunk", "overlap_param_gather": true, "overlap_grad_reduce": true})",
       R"({"dp": 8, "zero_stage": 3, "reshard_after_forward": false, "reshard_root": false, "prefetch": 2,
            "offload": "gradients", "offload_activations": true})",
       R"({"dp": 8, "zero_stage": 3, "limit_all_gathers": false})",
       R"({"pp": 4, "stage_balance": "balanced", "post_validation": true, "schedule": "zb_h2"})",
       R"({"pp": 4, "pipeline_layout": "Et*3|(tt|)*2L"})",
       R"({"pp": 4, "first_stage_layers": 3, "last_stage_layers": 2})",
       R"({"pp": 4, "virtual_stages": 2, "schedule": "interleaved", "microbatch_group_size": 8,
            "embedding_as_layer": true, "loss_as_layer": true})",
       R"({"dp": 4, "gradient_compression": {"method": "power_sgd", "rank": 2, "error_feedback": false}})",
       R"({"dp": 4, "gradient_compression": {"method": "top_k", "density": 0.01}})"}) {
    const Plan meant = read(plan);
    const std::string text = written(meant);
    EXPECT_EQ(written(read(text)), text);
    EXPECT_EQ(to_text(read(text)), to_text(meant)) << text;
    EXPECT_EQ(read(text).bucket_size.value(), meant.bucket_size.value());
    // No key of the plan is lost.
    const JsonDocument before = parse_json(plan, "before"), after = parse_json(text, "after");
    for (const std::string& key : before.root().keys())
      EXPECT_TRUE(after.root().member(key) || key == "pp" || key == "tp" || key == "dp") << key;
  }
}

}  // namespace
}  // namespace stepcast
