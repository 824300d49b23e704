// The tables between <!-- generated: NAME --> and <!-- end --> in the manual are derived from
// the code. STEPCAST_UPDATE_GOLDEN=1 rewrites them.
#include <gtest/gtest.h>

#include <algorithm>
#include <cstdlib>
#include <map>
#include <string>

#include "sim/apps/rl/rl/rl_settings.h"
#include "sim/base/file_io.h"
#include "sim/base/quantity_text.h"
#include "sim/cost/stack_fields.h"
#include "sim/model/model_fields.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/rules/compatibility.h"
#include "sim/plan/teacher.h"
#include "sim/scenario/scenario_fields.h"
#include "sim/topology/topology_json.h"

namespace stepcast {
namespace {

std::string bound_text(double bound) {
  if (bound >= 1e7) return number_text(bound, 3);
  return bound >= 1e4 ? with_thousands(bound) : number_text(bound);
}

std::string values_cell(const FieldSpec& spec) {
  switch (spec.type) {
    case FieldType::kInteger:
    case FieldType::kNumber:
      return (spec.type == FieldType::kInteger ? "integer, " : "number, ") +
             std::string(spec.range.exclude_min ? "above " : "") + bound_text(spec.range.min) +
             " to " + bound_text(spec.range.max);
    case FieldType::kBoolean:
      return "boolean";
    case FieldType::kText:
      return "text";
    case FieldType::kChoice: {
      std::string names;
      for (const std::string_view name : spec.choices())
        names += (names.empty() ? "`" : ", `") + std::string(name) + "`";
      return names;
    }
    case FieldType::kBytes:
      return "size";
    case FieldType::kSeconds:
      return "time";
    case FieldType::kBandwidth:
      return "bandwidth";
    case FieldType::kObject:
      return "object";
    case FieldType::kCustom:
      break;
  }
  return "see meaning";
}

std::string default_cell(const FieldDescription& field) {
  const FieldSpec& spec = *field.spec;
  if (spec.required) return "-";
  if (!spec.default_text.empty()) return std::string(spec.default_text);
  const std::string text = value_text(spec, field.default_value);
  return text.empty() ? "none" : "`" + text + "`";
}

/// Returns a Markdown reference table of JSON fields for the manual. It lists the fields whose
/// topic is in `topics`, or all fields if `topics` is empty.
std::string reference_table(const std::vector<FieldDescription>& fields,
                            const std::vector<std::string_view>& topics = {}) {
  std::string table = "| field | values | meaning | default |\n|---|---|---|---|\n";
  for (const FieldDescription& field : fields) {
    const FieldSpec& spec = *field.spec;
    if (!topics.empty() && std::ranges::count(topics, spec.topic) == 0) continue;
    table += "| `" + std::string(spec.key) + "` | " + values_cell(spec) + " | ";
    for (const char c : spec.description) table += c == '|' ? "\\|" : std::string(1, c);
    if (!spec.condition.empty()) table += ". Requires " + std::string(spec.condition);
    table += " | " + default_cell(field) + " |\n";
  }
  return table;
}

void expect_current(const std::string& file, const std::map<std::string, std::string>& tables) {
  const std::string path = STEPCAST_SOURCE_DIR "/tools/manual/" + file;
  const std::string stored = read_text_file(path, 1 << 20);
  std::string current = stored;
  for (const auto& [name, table] : tables) {
    const std::string marker = "<!-- generated: " + name + " -->\n";
    ASSERT_NE(current.find(marker), std::string::npos) << file << " lacks " << marker;
    const std::size_t begin = current.find(marker) + marker.size();
    current.replace(begin, current.find("<!-- end -->", begin) - begin, table);
  }
  if (std::getenv("STEPCAST_UPDATE_GOLDEN") != nullptr)
    write_text_file_atomically(path, current);
  else
    EXPECT_EQ(stored, current) << "STEPCAST_UPDATE_GOLDEN=1 tools/test schema updates " << file;
}

std::string table_of_plan_object(std::string_view key) {
  return reference_table(describe(find_field(plan_fields(), key)->members()));
}

std::string table_of_switches() {
  std::string table = "| switch | values | meaning |\n|---|---|---|\n";
  for (const StackChoice& choice : stack_choices()) {
    std::string values;
    for (const std::string_view value : choice.values)
      values += (values.empty() ? "`" : ", `") + std::string(value) + "`";
    if (values.empty()) values = choice.read_other ? "see meaning" : "boolean";
    table += "| `" + std::string(choice.key) + "` | " + values + " | " +
             std::string(choice.description) + " |\n";
  }
  return table;
}

TEST(ReferenceTables, OfScenariosAreCurrent) {
  expect_current("scenario.md",
                 {{"scenario", reference_table(describe(scenario_fields()))},
                  {"plan", reference_table(describe(plan_fields()), {"", kExpertFields})},
                  {"replicas", reference_table(describe(plan_fields()), {kReplicaFields})},
                  {"between_sites", table_of_plan_object("between_sites")},
                  {"gradient_compression", table_of_plan_object("gradient_compression")},
                  {"servers", table_of_plan_object("servers")},
                  {"training", reference_table(describe(training_fields()))}});
  expect_current("describing-a-cluster.md",
                 {{"topology", reference_table(describe(topology_fields()))}});
  expect_current("fine-tuning.md", {{"teacher", reference_table(describe(teacher_fields()))}});
  expect_current("stacks.md", {{"switches", table_of_switches()},
                               {"traits", reference_table(describe(trait_fields()))},
                               {"costs", reference_table(describe(cost_fields()))}});
}

TEST(ReferenceTables, OfModelsAreCurrent) {
  expect_current("models.md",
                 {{"model", reference_table(describe(model_fields()), {""})},
                  {"block", reference_table(describe(generic_block_fields()))},
                  {"step", reference_table(describe(block_step_fields()))},
                  {"layers", reference_table(describe(layer_run_fields()))},
                  {"attention", reference_table(describe(model_fields()), {kAttentionFields})},
                  {"mixers", reference_table(describe(model_fields()), {kMixerFields})},
                  {"experts", reference_table(describe(model_fields()), {kMoeFields})}});
}

TEST(ReferenceTables, OfRlAreCurrent) {
  std::map<std::string, std::string> tables = {{"rl", reference_table(describe(rl_fields()))}};
  for (const char* key : {"prompt_lengths", "response_lengths", "generation", "measured"})
    tables[key] = reference_table(describe(find_field(rl_fields(), key)->members()));
  std::string& costs = tables["costs"] = "| key | shipped | meaning |\n|---|---|---|\n";
  const RlCosts shipped = shipped_rl_costs();
  for (const RlConstant& constant : rl_constants())
    costs += "| `" + std::string(constant.key) + "` | " + number_text(shipped.*constant.member, 3) +
             " | " + std::string(constant.description) + " |\n";
  expect_current("rl.md", tables);
}

TEST(ReferenceTables, OfCompatibilityAreCurrent) {
  expect_current("compatibility.md",
                 {{"matrix", support_matrix()}, {"exclusions", exclusion_table()}});
}

}  // namespace
}  // namespace stepcast
