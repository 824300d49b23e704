// `stepcast fit --kernels` and `--constants`, on a library in a scratch folder. The measurements
// are predictions with known figures, which the fit has to recover.
#include <gtest/gtest.h>

#include <filesystem>
#include <string>
#include <vector>

#include "sim/apps/fit/calibration/shipped/library_edit.h"
#include "sim/base/file_io.h"
#include "sim/base/printed.h"
#include "sim/scenario/resolve.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

class Refit : public testing::Test {
 protected:
  Refit() { std::filesystem::create_directory(home_.root() / "topologies"); }

  ProgramRun run(std::vector<std::string> arguments) const {
    arguments.insert(arguments.begin(), STEPCAST_BINARY);
    return run_program(arguments, {.folder = home_.root(),
                                   .environment = {"STEPCAST_HOME=" + home_.root().string()}});
  }
  JsonValue json_of(const std::vector<std::string>& arguments) const {
    const ProgramRun ran = run(arguments);
    EXPECT_EQ(ran.exit_code, 0) << ran.err;
    return parse_json(ran.out, "output").root();
  }
  /// Copies a shipped file, so that --write changes the copy.
  void copy(const std::string& file) const {
    home_.write(file, read_text_file(STEPCAST_SOURCE_DIR "/" + file, kMaxJsonBytes));
  }
  std::string text(const std::string& file) const {
    return read_text_file(home_.path(file), kMaxJsonBytes);
  }
  JsonValue at(const std::string& place) const { return LibraryEdit({home_.root()}).at(place); }
  void set(const std::string& place, const std::string& value) const {
    LibraryEdit edit({home_.root()});
    edit.set(place, value);
    edit.write();
  }

  /// Writes `rows`, whose last column is missing, with the times that stepcast predicts for them.
  void write_timed(const std::string& file, const std::string& header,
                   const std::vector<std::string>& rows) const {
    std::string table = header + ",notes,time_us\n", timed = table;
    for (const std::string& row : rows) table += row + ",,1\n";
    const auto results =
        json_of({"validate", home_.write(file, table), "--json"}).member("results")->elements();
    ASSERT_EQ(results.size(), rows.size());
    for (std::size_t i = 0; i < rows.size(); ++i)
      timed += rows[i] + printed(",,%f\n", *results[i].member("predicted_s")->as_number() * 1e6);
    home_.write(file, timed);
  }

  /// Writes `count` runs of a source that are `slower` times as slow as predicted now.
  void write_runs(const std::string& source, int count, double slower = 1) const {
    for (int i = 1; i <= count; ++i) {
      const std::string file = printed("runs/%s/%d.json", source.c_str(), i);
      const std::string scenario = printed(
          R"({"model": "llama3-8b", "topology": "dgx-h100", "stack": "megatron-core", "plan": {"tp": 4},
              "training": {"seq_len": 8192, "precision": "bf16", "global_batch_size": %d})",
          i);
      const JsonValue report = json_of({"predict", home_.write(file, scenario + "}"), "--json"});
      home_.write(
          file, scenario + printed(R"(, "published": {"source": "a test", "step_time": "%f s"}})",
                                   *report.member("simulated")->member("step_time_s")->as_number() *
                                       slower));
    }
  }
  void write_constants(const std::string& place) const {
    home_.write("constants.json",
                R"({"constants": [{"name": "GEMMs", "prior": 0.8, "sigma": 2, "places": [")" +
                    place + R"("]}]})");
  }

  ScratchFolder home_;
  const std::string stack_ = "scenarios/stacks/megatron-core.json";
  const std::string gemms_ = stack_ + " on.hopper.costs.gemm_efficiency";
};

TEST_F(Refit, RecoversAGemmModelAndUpdatesTheModelsThatAreDerivedFromIt) {
  const std::string file = "topologies/calibrations/mi325x.json";
  copy(file);
  set(file + " gemm.bf16.efficiency", "0.4");
  std::vector<std::string> rows;
  for (int side = 4096; side <= 16384; side += 1024)
    rows.push_back(printed("HipKittens,MI325X,bf16,%d,%d,%d,1,TN,", side, 20480 - side, side));
  write_timed("gemm.csv", "source,gpu,dtype,m,n,k,batch,layout,tflops", rows);
  copy(file);
  const std::string shipped = text(file);
  const JsonValue result = json_of({"fit", "--kernels", ".", "--only", "mi325x", "--json"});
  EXPECT_EQ(result.member("rows")->as_integer(), 13);
  EXPECT_LT(result.member("error")->member("p90_abs")->as_number(), 0.01);
  EXPECT_EQ(text(file), shipped);

  ASSERT_EQ(run({"fit", "--kernels", ".", "--only", "mi325x", "--write"}).exit_code, 0);
  const double fitted = *at(file + " gemm.bf16.efficiency").as_number();
  EXPECT_NEAR(fitted, 0.4, 0.01);
  EXPECT_EQ(at(file + " gemm.bf16.fit.rows").as_integer(), 13);
  EXPECT_EQ(at(file + " gemm.fp16.efficiency").as_number(), fitted);
  EXPECT_NEAR(*at(file + " gemm.fp8.efficiency").as_number(), 0.952 * fitted, 0.001);
  EXPECT_EQ(at(file + " gemm.fp8.grade").as_string(), "transferred");
  EXPECT_EQ(at(file + " gemm.bf16.wgrad_efficiency").as_number(), 0.96);
}

TEST_F(Refit, RecoversAttentionFromTimesOfBothPassesAndAScan) {
  const std::string profile = "topologies/calibrations/h100.json";
  const std::string mixers = "topologies/generations/mixer_kernels.json";
  std::vector<std::string> attention, scans;
  for (int seq = 512; seq <= 32768; seq *= 2)
    for (const int heads : {16, 32, 64}) {
      attention.push_back(printed("a,H100-SXM5-80GB,bf16,FA2,2,%d,%d,%d,128,1,%s,", heads, heads,
                                  seq, heads == 32 ? "fwd" : "fwd+bwd"));
      scans.push_back(
          printed("a,H100-SXM5-80GB,kda,FLA,bf16,1,%d,%d,%d,128,128,,fwd", seq, heads, heads));
    }
  write_timed("attention.csv",
              "source,gpu,dtype,impl,batch,heads,kv_heads,seq,head_dim,causal,pass,tflops",
              attention);
  write_timed("linear_attention.csv",
              "source,gpu,kernel,impl,dtype,batch,seq,key_heads,value_heads,key_dim,value_dim,"
              "channels,pass",
              scans);
  const auto fit = [](const char* table) {
    return printed(R"("fit": {"table": "%s", "gpu": "H100-SXM5-80GB", "where": [{}], "rows": 0})",
                   table);
  };
  home_.write(profile,
              R"({"name": "h100", "device": "H100-SXM-80GB", "condition": "burst", "gemm": {},
      "memory": {"efficiency": 0.8},
      "attention": {"bf16": {"head_dims": [64], "efficiency": [0.9], "backward_over_forward": 2, )" +
                  fit("attention.csv") + "}}}");
  home_.write(mixers, R"({"devices": {"H100": {"kernels": {"kda_forward": {"rate": 1, )" +
                          fit("linear_attention.csv") + "}}}}}");
  const ProgramRun ran = run({"fit", "--kernels", ".", "--only", "h100,mixer_kernels", "--write"});
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  LibraryEdit shipped({STEPCAST_SOURCE_DIR});
  const auto expect_near = [&](const std::string& fitted, const std::string& known) {
    EXPECT_NEAR(*at(fitted).as_number() / *shipped.at(known).as_number(), 1, 0.02) << fitted;
  };
  EXPECT_EQ(at(profile + " attention.bf16.head_dims.0").as_integer(), 128);
  expect_near(profile + " attention.bf16.efficiency.0", profile + " attention.bf16.0.efficiency.1");
  expect_near(profile + " attention.bf16.backward_over_forward",
              profile + " attention.bf16.0.backward_over_forward");
  expect_near(mixers + " devices.H100.kernels.kda_forward.rate",
              mixers + " devices.H100-SXM-80GB.kernels.kda_forward.rate");
}

TEST_F(Refit, SaysWhichRowsAreMissing) {
  const ProgramRun ran = run({"fit", "--kernels", ".", "--only", "t4"});
  EXPECT_EQ(ran.exit_code, 3);
  EXPECT_NE(ran.err.find("t4.json"), std::string::npos) << ran.err;
  EXPECT_NE(ran.err.find("selects 0 rows of conv.csv"), std::string::npos) << ran.err;
}

TEST_F(Refit, EveryShippedGpuProfileNamesItsData) {
  const Library library{STEPCAST_SOURCE_DIR};
  for (const auto& [name, file] : shipped_files(library, &Library::device_profile_file)) {
    const JsonValue root = read_json_file(file).root();
    const auto provenance = root.member("provenance");
    ASSERT_TRUE(provenance) << name;
    if (name == "cpu-core" || provenance->member("transferred_from")) continue;
    for (const std::string& source : provenance->keys())
      EXPECT_TRUE(provenance->member(source)->as_string()->starts_with("github.com/")) << name;
    const JsonValue gemms = *root.member("gemm");
    for (const std::string& dtype : gemms.keys())
      EXPECT_TRUE(gemms.member(dtype)->member("fit")) << name;
  }
}

TEST_F(Refit, RecoversAConstantDespiteAnOutlierAndKeepsTheFile) {
  copy(stack_);
  const std::string shipped = text(stack_), value = at(gemms_).excerpt();
  set(gemms_, "0.6");
  write_runs("a", 4);
  write_runs("b", 4);
  write_runs("outlier", 1, 3);
  copy(stack_);
  write_constants(gemms_);
  const ProgramRun ran =
      run({"fit", "--constants", "constants.json", "runs", "--steps", "2", "--write"});
  ASSERT_EQ(ran.exit_code, 0) << ran.err;
  EXPECT_NEAR(*at(gemms_).as_number(), 0.6, 0.02);
  EXPECT_NE(ran.out.find("GEMMs: " + at(gemms_).excerpt()), std::string::npos) << ran.out;
  // The stack does not count as edited after its fit.
  EXPECT_EQ(run({"predict", "runs/a/1.json"}).out.find("edited"), std::string::npos);

  set(gemms_, value);
  EXPECT_EQ(text(stack_).size(), shipped.size());
}

TEST_F(Refit, ASourceThatIsLeftOutHasNoInfluence) {
  write_runs("as-predicted", 2);
  write_runs("slower", 2, 1.2);
  write_constants(gemms_);
  const JsonValue result = json_of({"fit", "--constants", "constants.json", "runs", "--json"});
  const std::vector<JsonValue> rows = result.member("results")->elements();
  ASSERT_EQ(rows.size(), 4U);
  EXPECT_NEAR(*rows[0].member("error")->as_number(), 0.2, 0.02);
  EXPECT_NEAR(*rows[3].member("error")->as_number(), 1 / 1.2 - 1, 0.005);
}

TEST_F(Refit, RejectsAnUnknownPlaceAndASingleSource) {
  write_runs("a", 1);
  write_constants(stack_ + " costs.gem_efficiency");
  EXPECT_NE(
      run({"fit", "--constants", "constants.json", "runs"}).err.find("has no \"gem_efficiency\""),
      std::string::npos);
  write_constants(gemms_);
  EXPECT_NE(run({"fit", "--constants", "constants.json", "runs"}).err.find("at least two sources"),
            std::string::npos);
}

}  // namespace
}  // namespace stepcast
