#include "sim/run/run_settings.h"

#include <utility>
#include <vector>

#include "sim/base/named_table.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"

namespace stepcast {
namespace {

constexpr FailurePreset kPresets[] = {
    {"llama3", 0.0038,
     "419 unexpected stops in 54 days on up to 2,048 nodes (Llama 3, arXiv 2407.21783)"},
    {"meta-rsc-1", 0.0065, "A100 research cluster, general use (arXiv 2410.21680)"},
    {"meta-rsc-2", 0.00234, "A100 research cluster, vision (arXiv 2410.21680)"},
    {"opt", 0.014, "OPT-175B: 105 restarts in two months on 124 nodes (arXiv 2205.01068)"},
    {"none", 0, "nothing ever fails"},
};

void read_failures(Fields& fields, RunSettings& run) {
  const auto value = fields.value().member("failures");
  if (value && value->is_number()) {
    run.failures = "given";
    run.failures_per_node_day = fields.number("failures", {.min = 0, .max = 1000});
    return;
  }
  std::vector<std::string_view> names;
  for (const FailurePreset& preset : kPresets) names.push_back(preset.name);
  const FailurePreset& preset = kPresets[fields.choice("failures", names, 0)];
  run.failures = preset.name;
  run.failures_per_node_day = preset.per_node_day;
}

/// Reads the storage and egress fields of a scenario's "run" object.
KeptData read_kept_data(Fields& run) {
  KeptData kept;
  kept.checkpoints = run.integer("checkpoints_kept", {.min = 0, .max = 1'000'000}, 3);
  kept.data = run.quantity<Bytes>("stored_data", Bytes(0), true);
  if (run.has("egress")) kept.egress = run.quantity<Bytes>("egress", true);
  return kept;
}

}  // namespace

std::string run_length_text(const RunSettings& run, const std::string& unit) {
  if (!run.counts_epochs()) return count_text(run.tokens) + " " + unit;
  return (run.epochs == 1 ? "" : number_text(run.epochs, 3) + " epochs of ") +
         count_text(run.samples) + " samples";
}

RunSettings default_run_settings() {
  RunSettings run;
  run.failures_per_node_day = kPresets[0].per_node_day;
  return run;
}

RunSettings read_run_settings(JsonValue value, Problems& problems) {
  Fields fields(std::move(value), problems);
  RunSettings run = default_run_settings();
  run.tokens = fields.number("tokens", {.min = 1, .max = 1e18}, 0);
  run.samples = fields.number("samples", {.min = 1, .max = 1e15}, 0);
  run.epochs = fields.number("epochs", {.min = 0, .max = 1e6, .exclude_min = true}, run.epochs);
  if (fields.has("tokens") && fields.has("samples"))
    fields.reject("samples", "and tokens both state the length of the run; remove one of them");
  if (fields.has("epochs") && !fields.has("samples"))
    fields.reject("epochs", "requires samples, the size of the data set; add it, or remove epochs");
  read_failures(fields, run);
  run.planned_stops_per_day =
      fields.number("planned_stops_per_day", {.min = 0, .max = 50}, run.planned_stops_per_day);
  run.restart = fields.quantity<Seconds>("restart", run.restart, true);
  run.checkpoint_blocking =
      fields.quantity<Seconds>("checkpoint_blocking", run.checkpoint_blocking, true);
  run.checkpoint_save = fields.quantity<Seconds>("checkpoint_save", run.checkpoint_save, true);
  run.checkpoint_interval =
      fields.quantity<Seconds>("checkpoint_interval", run.checkpoint_interval, true);
  run.evaluation = fields.number("evaluation", {.min = 0, .max = 10}, run.evaluation);
  run.spare_nodes = fields.integer("spare_nodes", {.min = 0, .max = 100'000}, run.spare_nodes);
  for (const auto& [key, time] :
       {std::pair("setup", &run.setup), {"min_rental", &run.min_rental}}) {
    const auto stated = fields.quantity<Seconds>(key, Seconds(0), true);
    if (fields.has(key)) *time = stated;
  }
  const double allowance = fields.number("allowance", {.min = 0, .max = 10}, 0);
  if (fields.has("allowance")) run.allowance = allowance;
  run.kept = read_kept_data(fields);
  fields.finish();
  return run;
}

}  // namespace stepcast
