// Compares the manual's reference pages with the program: the examples load, the program reads
// every documented field, and every field that it reads is documented.
#include <gtest/gtest.h>

#include <algorithm>
#include <functional>
#include <set>
#include <sstream>

#include "sim/base/file_io.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/scenario.h"
#include "sim/scenario/shared_cluster.h"
#include "tests/support/parameter_names.h"
#include "tests/support/run_program.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const std::string kRoot = STEPCAST_SOURCE_DIR;
const Library kShipped{kRoot};

/// Returns the text of a page of the manual.
std::string document(const std::string& name) {
  return read_text_file(kRoot + "/tools/manual/" + name, 1 << 20);
}

/// What stands between a heading and the next heading of the same or a higher level.
std::string section(const std::string& text, const std::string& heading) {
  const std::size_t begin = text.find("\n" + heading + "\n");
  EXPECT_NE(begin, std::string::npos) << heading;
  const std::string level = heading.substr(0, heading.find(' ') + 1);
  std::size_t end = text.find("\n#", begin + 1 + heading.size());
  return text.substr(begin, end == std::string::npos ? end : end - begin);
}

/// Names in the first cells of table rows: | `tp`, `pp` | ...
std::set<std::string> fields_of(const std::string& text) {
  std::set<std::string> fields;
  std::istringstream lines(text);
  for (std::string line; std::getline(lines, line);) {
    if (!line.starts_with("| `")) continue;
    const std::string cell = line.substr(0, line.find(" |", 2));
    for (std::size_t at = cell.find('`'); at != std::string::npos; at = cell.find('`', at)) {
      const std::size_t end = cell.find('`', at + 1);
      fields.insert(cell.substr(at + 1, end - at - 1));
      at = end + 1;
    }
  }
  return fields;
}

/// Returns the contents of the fenced code blocks whose info string is `info`.
std::vector<std::string> examples_of(const std::string& text, const std::string& info) {
  std::vector<std::string> examples;
  const std::string open = "```" + info + "\n";
  for (std::size_t at = text.find(open); at != std::string::npos; at = text.find(open, at + 1)) {
    const std::size_t begin = at + open.size();
    examples.push_back(text.substr(begin, text.find("```", begin) - begin));
  }
  return examples;
}

/// Reads one object; mistakes are all that matters.
using Read = std::function<void(const JsonValue&, Problems&)>;

std::vector<std::string> complaints(const std::string& json, const Read& read) {
  Problems problems;
  read(parse_json(json, "example").root(), problems);
  std::vector<std::string> texts;
  for (const Problem& problem : problems.all()) texts.push_back(problem.path + problem.message);
  return texts;
}

/// Keys that the reader asks for, from its own complaint about one that it does not know.
std::set<std::string> known_keys(const Read& read) {
  std::set<std::string> keys;
  for (const std::string& text : complaints(R"({"zzzzzzzzzzzzzzzz": 1})", read)) {
    const std::size_t at = text.find("known here: ");
    if (at == std::string::npos) continue;
    std::istringstream names(text.substr(at + 12));
    for (std::string name; std::getline(names >> std::ws, name, ',');) keys.insert(name);
  }
  return keys;
}

bool is_known(const std::string& key, const Read& read) {
  for (const std::string& text : complaints("{\"" + key + "\": [[]]}", read))
    if (text.find(key + ": unknown key") != std::string::npos) return false;
  return true;
}

struct Table {
  std::string file;
  std::string heading;
  Read read;
};

void PrintTo(const Table& table, std::ostream* out) { *out << table.file << " " << table.heading; }

const std::string kScenarios = "scenario.md";
const std::string kProfiles = "device-profiles.md";

/// Reads a profile whose part `key` is the object at hand.
Read profile_part(const std::string& before, const std::string& after) {
  return [before, after](const JsonValue& value, Problems& problems) {
    std::string inner = "{";
    for (const std::string& key : value.keys()) inner += "\"" + key + "\": [[]]}";
    Problems all;
    read_device_profile(parse_json(before + inner + after, "profile").root(), all);
    for (const Problem& problem : all.all()) problems.add(problem);
  };
}

/// A scenario with one part replaced; only that part's complaints are looked at.
Read scenario_part(const std::string& key) {
  return [key](const JsonValue& value, Problems& problems) {
    ScratchFolder folder;
    std::string inner = "{";
    for (const std::string& name : value.keys()) inner += "\"" + name + "\": [[]]}";
    const std::string text = key.empty() ? inner : "{\"" + key + "\": " + inner + "}";
    try {
      load_scenario(folder.write("s.json", text), kShipped);
    } catch (const Error& error) {
      for (const Problem& problem : error.problems()) problems.add(problem);
    }
  };
}

/// A shared cluster, or with `job` one of its jobs; mistakes of the rest do not matter.
Read shared_cluster(bool job) {
  return [job](const JsonValue& value, Problems& problems) {
    ScratchFolder folder;
    std::string inner = "{";
    for (const std::string& name : value.keys()) inner += "\"" + name + "\": [[]]}";
    const std::string text =
        job ? R"({"topology": "dgx-a100-80g", "jobs": [)" + inner + "]}" : inner;
    try {
      load_shared_cluster(folder.write("jobs.json", text), kShipped);
    } catch (const Error& error) {
      for (const Problem& problem : error.problems()) problems.add(problem);
    }
  };
}

const std::vector<Table> kTables = {
    {kScenarios, "## Top-level fields", scenario_part("")},
    {kScenarios, "## data_loader", scenario_part("data_loader")},
    {kScenarios, "## prices", scenario_part("prices")},
    {kScenarios, "## run",
     [](const JsonValue& value, Problems& problems) { read_run_settings(value, problems); }},
    {kScenarios, "## measured and published", scenario_part("published")},
    {kScenarios, "## Shared clusters", shared_cluster(false)},
    {kScenarios, "### jobs", shared_cluster(true)},
    {"stacks.md", "## Stack fields", scenario_part("stack")},
    {kProfiles, "## profile", read_device_profile},
    {kProfiles, "## gemm", profile_part(R"({"gemm": {"fp16": )", "}}")},
    {kProfiles, "## attention", profile_part(R"({"attention": {"fp16": )", "}}")},
    {kProfiles, "## convolution", profile_part(R"({"convolution": {"fp16": )", "}}")},
    {kProfiles, "## memory", profile_part(R"({"memory": )", "}")},
};

class DocumentedFields : public ::testing::TestWithParam<Table> {};

TEST_P(DocumentedFields, AreThoseThatTheProgramReads) {
  const Table& table = GetParam();
  std::set<std::string> documented = fields_of(section(document(table.file), table.heading));
  if (table.file == "stacks.md")
    documented.merge(fields_of(section(document(table.file), "## switches")));
  EXPECT_FALSE(documented.empty());
  for (const std::string& field : documented)
    EXPECT_TRUE(is_known(field, table.read)) << field << " is not read";
  const std::set<std::string> known = known_keys(table.read);
  EXPECT_FALSE(known.empty());
  for (const std::string& key : known)
    EXPECT_TRUE(documented.contains(key)) << key << " is not documented";
}

INSTANTIATE_TEST_SUITE_P(Tables, DocumentedFields, ::testing::ValuesIn(kTables),
                         [](const auto& table) {
                           return as_test_name(
                               table.param.heading.substr(table.param.heading.find(' ') + 1));
                         });

TEST(Documents, TheScenarioOfTheManualPredicts) {
  ScratchFolder folder;
  const std::vector<std::string> examples = examples_of(document(kScenarios), "json scenario.json");
  ASSERT_EQ(examples.size(), 1u);
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "predict", folder.write("example.json", examples[0])});
  EXPECT_EQ(run.exit_code, 0) << run.err;
}

TEST(Documents, TheProfileOfTheManualLoads) {
  const std::vector<std::string> examples = examples_of(document(kProfiles), "json");
  ASSERT_EQ(examples.size(), 1u);
  EXPECT_EQ(complaints(examples[0], read_device_profile), std::vector<std::string>{});
}

JsonDocument exported_step() {
  const ProgramRun run =
      run_program({STEPCAST_BINARY, "export", "training-step", "live-gpu-125m", "-o", "-"});
  EXPECT_EQ(run.exit_code, 0) << run.err;
  return parse_json(run.out, "stdout");
}

TEST(Documents, TheKeysOfAnExportedStepAreThoseOfTheManual) {
  const JsonDocument exported = exported_step();
  const JsonValue step = exported.root();
  const auto keys = [](const JsonValue& value) {
    const std::vector<std::string> all = value.keys();
    return std::set<std::string>(all.begin(), all.end());
  };
  std::set<std::string> of_models = fields_of(section(document("models.md"), "## Fields"));
  for (const char* not_exported :
       {"source", "comment", "num_experts", "layers", "masked_token_fraction", "logits_bias",
        "vision", "hc_mult", "o_groups", "o_lora_rank", "rope_theta", "rope_scaling",
        "partial_rotary_factor", "norm_epsilon", "blocks", "hc_weights", "num_labels"})
    of_models.erase(not_exported);
  EXPECT_EQ(of_models, keys(*step.member("model")));
  std::set<std::string> of_training = fields_of(section(document(kScenarios), "## training"));
  for (const char* of_others : {"expert_load",
                                "fp8_recipe",
                                "low_precision_gather",
                                "fp8_transpose_cache",
                                "paged_optimizer",
                                "full_precision_layers",
                                "frozen",
                                "sparsity",
                                "fake_quantization",
                                "fp8_activation_input",
                                "master_weights",
                                "master_remainders",
                                "gradient_dtype",
                                "moment_dtype",
                                "loss",
                                "adapters",
                                "base_weights",
                                "lengths",
                                "batching",
                                "too_long",
                                "attention_skips_padding",
                                "images",
                                "objective",
                                "reference",
                                "dpo_beta"})
    EXPECT_EQ(of_training.erase(of_others), 1u);
  EXPECT_EQ(of_training, keys(*step.member("training")));
}

// GPT-2 small has 124,439,808 parameters (Hugging Face), and its 50,257 words are padded to a
// multiple of 128.
TEST(Documents, AnExportedStepHasItsDefaultsFilledIn) {
  const JsonDocument exported = exported_step();
  const JsonValue step = exported.root();
  EXPECT_EQ(step.member("parameters")->as_integer(), 124439808);
  EXPECT_EQ(step.member("padded_vocab_size")->as_integer(), 50304);
  EXPECT_EQ(step.member("model")->member("head_dim")->as_integer(), 64);
  EXPECT_EQ(step.member("plan")->member("recompute")->as_string(), "none");
  EXPECT_EQ(step.member("training")->member("precision")->as_string(), "bf16");
  EXPECT_EQ(run_program({STEPCAST_BINARY, "export", "training-step", "live-gpu-125m", "--gpus", "2",
                         "-o", "-"})
                .exit_code,
            4)
      << "--gpus changes the job, whose topology has one GPU";
}

}  // namespace
}  // namespace stepcast
