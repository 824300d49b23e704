#include "sim/apps/fit/validation/validate.h"

#include <gtest/gtest.h>

#include "sim/apps/fit/calibration/collective_calibration.h"
#include "sim/apps/fit/calibration/fit.h"
#include "sim/base/file_io.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

const Library kShipped{STEPCAST_SOURCE_DIR};

std::string table_file(const std::string& name, const std::string& text) {
  std::string path = testing::TempDir() + name;
  write_text_file_atomically(path, text);
  return path;
}

constexpr const char* kStepHeader =
    "id,kind,quality,framework,cluster,n_gpus,model,num_layers,hidden_size,num_heads,num_kv_heads,"
    "ffn_hidden_size,gated_mlp,vocab_size,tied_embeddings,num_experts,seq_len,precision,dp,tp,pp,"
    "micro_batch_size,global_batch_size,sharding,schedule,recompute,step_time_s,outcome\n";
/// A small GPT on two GPUs; the measured time is made up, and not looked at.
constexpr const char* kSmallGpt =
    "A,k,A,megatron-lm-2022,dgx-a100-80g,2,GPT,4,1024,16,16,4096,0,51200,1,,1024,fp16,1,2,1,1,4,"
    "none,,"
    "full,1.0,ok\n";
constexpr const char* kSmallMoe =
    "B,k,A,megatron-lm-2022,dgx-a100-80g,2,MoE,4,1024,16,16,4096,0,51200,1,8,1024,fp16,1,2,1,1,4,"
    "none,,"
    "full,1.0,ok\n";
/// 200 layers of hidden size 12288 on two GPUs: 362 billion parameters.
constexpr const char* kHugeGpt =
    "C,k,A,megatron-lm-2022,dgx-a100-80g,2,GPT,200,12288,96,96,49152,0,51200,1,,1024,fp16,1,2,1,1,"
    "4,none,,"
    "full,,oom\n";

TEST(Validate, AnswersEveryRowOfAStepTable) {
  const std::string file =
      table_file("steps.csv", std::string(kStepHeader) + kSmallGpt + kSmallMoe + kHugeGpt);
  const Validation v = validate(file, kShipped);
  EXPECT_EQ(v.kind, "step_times");
  ASSERT_EQ(v.answers.size(), 3u);
  EXPECT_EQ(v.answers[0].skipped, "");
  EXPECT_GT(v.answers[0].predicted_s.value(), 0);
  EXPECT_EQ(v.answers[0].fit, "fits");
  EXPECT_EQ(v.answers[1].skipped,
            "experts_per_token was not published; moe_ffn_hidden_size was not published");
  EXPECT_EQ(v.answers[2].fit, "does not fit");
  EXPECT_FALSE(v.answers[2].predicted_s.has_value());
  EXPECT_EQ(v.oom.true_oom, 1);
  EXPECT_EQ(v.oom.true_fit, 1);
}

TEST(Validate, TheNumberOfWorkersChangesNothing) {
  const std::string file = table_file("same.csv", std::string(kStepHeader) + kSmallGpt + kSmallGpt);
  const Validation one =
      validate(file, kShipped, {.by = {}, .pool = {.workers = 1, .progress = {}}});
  const Validation three =
      validate(file, kShipped, {.by = {}, .pool = {.workers = 3, .progress = {}}});
  for (std::size_t i = 0; i < 2; ++i)
    EXPECT_EQ(one.answers[i].predicted_s, three.answers[i].predicted_s);
  EXPECT_EQ(one.answers[0].predicted_s, one.answers[1].predicted_s);
}

TEST(Validate, ACellThatCannotBeReadSkipsItsRowOnly) {
  std::string bad = kSmallGpt;
  bad.replace(bad.find(",4,1024,"), 3, ",x,");  // num_layers
  const Validation v =
      validate(table_file("cell.csv", std::string(kStepHeader) + bad + kSmallGpt), kShipped);
  EXPECT_NE(v.answers[0].skipped.find("num_layers = \"x\""), std::string::npos);
  EXPECT_EQ(v.answers[1].skipped, "");
}

TEST(Validate, KernelTablesAreTimedByTheDeviceProfile) {
  const std::string file = table_file("gemm.csv",
                                      "source,gpu,dtype,m,n,k,batch,layout,time_us\n"
                                      "s,H100-SXM5-80GB,bf16,8192,8192,8192,1,TN,1500\n"
                                      "s,Other,bf16,8192,8192,8192,1,TN,1500\n");
  const Validation v = validate(file, kShipped);
  EXPECT_EQ(v.kind, "gemm");
  // 2 * 8192^3 flops at the datasheet's 989.5 TFLOP/s are 1.11 ms; no kernel is faster, and no good
  // one takes three times as long.
  EXPECT_GT(v.answers[0].predicted_s.value(), 1.11e-3);
  EXPECT_LT(v.answers[0].predicted_s.value(), 3.3e-3);
  EXPECT_NE(v.answers[1].skipped.find("Other"), std::string::npos);
}

TEST(Validate, OtherTablesAreRecognisedAndSkippedWithAReason) {
  const std::string file = table_file("collectives.csv",
                                      "id,system,collective,n_gpus,size_bytes,time_us\n"
                                      "x,s,all_reduce,8,1024,10\n");
  const Validation v = validate(file, kShipped);
  EXPECT_EQ(v.kind, "collectives");
  EXPECT_EQ(v.answers.at(0).id, "x");
  EXPECT_NE(v.answers.at(0).skipped, "");
}

RowAnswer first_answer_of(const std::string& table) {
  const std::string name = testing::UnitTest::GetInstance()->current_test_info()->name();
  return validate(table_file(name + ".csv", table), kShipped).answers.at(0);
}

TEST(Validate, AFitPredictsARowWithItsSwitchesButDoesNotKeepThem) {
  const std::string file = table_file(
      "switches.csv",
      "id,framework,cluster,n_gpus,num_layers,hidden_size,num_heads,tp,pp,global_batch_size,"
      "seq_len,precision,step_time_s,attention,notes\n"
      "a,megatron-core,dgx-h100,1,2,4096,32,1,1,1,8192,bf16,0.1,flash2,limited to 350 W\n");
  FitOptions options;
  options.stack = "megatron-core";
  options.parameters = {"gemm_efficiency"};
  const StackFit fit = fit_stack(file, kShipped, options);
  EXPECT_NEAR(fit.rows.at(0).before_s, validate(file, kShipped).answers.at(0).predicted_s.value(),
              1e-9);
  EXPECT_NE(fit.stack.attention_implementation, "FA2");
}

TEST(Validate, AFitIgnoresQualityCInEitherCase) {
  std::string unreliable = kSmallGpt;
  unreliable.replace(0, 5, "B,k,c");
  FitOptions options;
  options.stack = "megatron-lm-2022";
  const std::string file = table_file("quality.csv", kStepHeader + unreliable);
  try {
    fit_stack(file, kShipped, options);
    FAIL() << "the row was fitted";
  } catch (const Error& error) {
    // A row that took part and was skipped would be named after this text.
    EXPECT_TRUE(std::string(error.what()).ends_with("can be predicted")) << error.what();
  }
}

TEST(Validate, ARowChangesTheSizesOfItsNamedModel) {
  const RowAnswer row = first_answer_of(
      "id,framework,cluster,n_gpus,model,hidden_size,num_experts,experts_per_token,"
      "moe_ffn_hidden_size,tp,pp,global_batch_size,seq_len,precision,step_time_s,notes\n"
      "a,megatron-core,dgx-h100,1,llama3-8b,1024,4,2,512,1,1,1,512,bf16,1,"
      "overheads of 20 %; limited to 2 workers; limited to 350 W\n");
  ASSERT_EQ(row.skipped, "");
  const Model model = parse_scenario(row.scenario_json, kShipped, "").model;
  EXPECT_EQ(model.head_dim, 1024 / 32);
  EXPECT_EQ(model.experts.count, 4);
  EXPECT_EQ(std::ranges::count(row.assumptions, "from_notes", &Note::code), 1);
}

TEST(Validate, AFinetuningRowKeepsWhatItStates) {
  // The hidden size, heads and experts are those of Mixtral. Two GPUs with tp 2 are one replica.
  const RowAnswer row = first_answer_of(
      "id,method,framework,gpu,n_gpus,tp,model,num_layers,hidden_size,num_heads,num_experts,"
      "experts_per_token,moe_ffn_hidden_size,micro_batch_size,seq_len,step_time_s,notes\n"
      "a,full,megatron-core,H100,2,2,m,2,4096,32,8,1,1024,3,512,1,Muon\n");
  ASSERT_EQ(row.skipped, "");
  const Scenario scenario = parse_scenario(row.scenario_json, kShipped, "");
  EXPECT_EQ(scenario.model.experts.per_token, 1);
  EXPECT_EQ(scenario.model.experts.ffn_hidden_size, 1024);
  EXPECT_EQ(scenario.training.global_batch_size, 3);
  EXPECT_NE(row.scenario_json.find("\"muon\""), std::string::npos);
}

TEST(Validate, AllLeadingDimensionsOfANormAreTokens) {
  const std::string table = "gpu,op,dtype,time_us,elements_shape\nH100-SXM,rmsnorm_fwd,bf16,100,";
  EXPECT_EQ(first_answer_of(table + "8x2048x4096\n").predicted_s.value(),
            first_answer_of(table + "16384x4096\n").predicted_s.value());
}

TEST(Validate, SizesBelowOneSkipTheirRow) {
  for (const char* table :
       {"gpu,dtype,impl,batch,heads,seq,head_dim,pass,time_us\nH100-SXM,bf16,FA3,-4,8,64,64,fwd,"
        "9\n",
        "id,framework,cluster,n_gpus,model,samples_per_s,micro_batch_size,precision\n"
        "a,pytorch,dgx-h100,1,BERT-large,100,0,fp16\n"})
    EXPECT_TRUE(first_answer_of(table).skipped.ends_with("must be above 0")) << table;
  const CsvTable table = parse_csv("nodes,n_gpus,size_bytes,time_us\n0,8,1024,20\n", "a.csv");
  EXPECT_NE(read_collective_row(CsvCells(table, table.records.at(0)), {}).skipped, "");
}

TEST(Validate, CollectivesWithoutNodesFillTheirNodes) {
  CollectiveSamples set;
  add_table(
      table_file("no_nodes.csv", "collective,n_gpus,size_bytes,time_us\nall_reduce,16,8,20\n"),
      load_topology("dgx-h100", kShipped), set);
  EXPECT_EQ(set.samples.at(0).row.nodes, 2);
}

TEST(Validate, TheTableOfOneMachineKeepsAForcedAlgorithm) {
  CollectiveSamples set;
  add_table(table_file("forced.csv",
                       "collective,n_gpus,size_bytes,time_us,notes\n"
                       "all_reduce,8,1073741824,4100,\n"
                       "all_reduce,8,1073741824,5300,Ring forced\n"
                       "all_to_all,8,1073741824,2700,Ring forced; one process\n"),
            load_topology("dgx-h100", kShipped), set);
  const NetworkProfile profile =
      for_generation(load_network_profile("nccl-ib", kShipped), "hopper");
  // Without the phrase, NVLS is chosen, which is faster.
  EXPECT_GT(set.samples.at(1).predicted_s(profile), 1.2 * set.samples.at(0).predicted_s(profile));
  EXPECT_TRUE(set.samples.at(2).row.settings.choice.is_free());
  EXPECT_TRUE(set.samples.at(2).row.settings.launch == BenchLaunch::kSingleProcess);
}

TEST(Validate, AnExactPredictionOfACellIsInsideItsInterval) {
  RowAnswer row;
  row.cell = "a";
  row.measured_s = row.predicted_s = 1;
  EXPECT_EQ(sum_up("step_times", {row}, {}).groups.at(0).interval_coverage, 1);
}

TEST(Validate, AnUnknownHeaderIsTheUsersMistake) {
  EXPECT_THROW(validate(table_file("other.csv", "a,b\n1,2\n"), kShipped), Error);
}

}  // namespace
}  // namespace stepcast
