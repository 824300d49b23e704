#include "sim/apps/judge/probe/probe_text.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/judge/probe/probe_folder.h"
#include "sim/base/json_list.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/text_wrap.h"
#include "sim/report/answer_parts.h"

namespace stepcast {
namespace {

/// Returns the 80 % range around the expected value, such as "-9 to +13 %".
std::string relative_interval(const Correction& time) {
  return printed("%+.0f to %+.0f %%", 100 * (time.at(-kLikelyScore) / time.factor - 1),
                 100 * (time.at(kLikelyScore) / time.factor - 1));
}

std::string whole_minutes(Seconds time) {
  return printed("%.0f min", std::ceil(time.value() / 60));
}

std::string probe_description(const Scenario& probe) {
  const Plan& plan = probe.plan;
  std::string text =
      counted(probe.model.num_layers, "layer") + " on " + counted(probe.num_gpus, "GPU");
  const std::pair<const char*, std::int64_t> degrees[] = {{"tp", plan.tp},
                                                          {"cp", plan.cp},
                                                          {"pp", plan.pp},
                                                          {"dp", plan.dp},
                                                          {"ep", plan.experts.ranks}};
  for (const auto& [name, degree] : degrees)
    if (degree > 1) text += std::string(", ") + name + " " + std::to_string(degree);
  const std::int64_t microbatches =
      probe.training.global_batch_size / (plan.dp * plan.micro_batch_size);
  return text + "; " + counted(microbatches, "microbatch") + " of " +
         std::to_string(plan.micro_batch_size) + " x " + std::to_string(probe.training.seq_len);
}

std::string probe_line(const std::string& label, const std::string& text) {
  constexpr int kTextColumn = 23;
  return printed("  %-*s", kTextColumn - 2, label.c_str()) + wrap_text(text, kTextColumn);
}

std::string larger_label(const ProbePlan& plan, const ProbeReach& reach) {
  const std::int64_t node = plan.target.topology.node.gpus;
  return reach.gpus > node ? "with a second node" : "with " + counted(reach.gpus, "GPU");
}

void write_reach(JsonWriter& json, const ProbeReach& reach) {
  const Correction& time = reach.evidence.time;
  json.begin_object(JsonWriter::Layout::kOneLine);
  json.member("num_gpus", reach.gpus);
  json.member("relative_sigma", time.sigma);
  json.member("low", time.range.front() / time.factor);
  json.member("high", time.range.back() / time.factor);
  json.end_object();
}

}  // namespace

std::string probe_plan_table(const ProbePlan& plan, const std::string& folder) {
  const Scenario& target = plan.target;
  std::string text =
      wrap_text(target.model.name + " on " + devices_text(target.topology, target.num_gpus) + ": " +
                    expected_step_text(plan.before) + ".",
                0);
  text += "Probes on up to " + counted(plan.reach.gpus, "GPU") + "\n";
  for (const Probe& probe : plan.probes)
    text += probe_line(probe.name,
                       probe_description(probe.scenario) + "; " + whole_minutes(probe.duration));
  for (const ToolRun& tool : tool_runs(plan))
    text += probe_line(tool.name, tool.description + ", if installed");
  text += probe_line("in all", "about " + whole_minutes(total_duration(plan)));
  text += "\nLikely range of the step time (80 %)\n";
  text += probe_line("now", relative_interval(plan.before.evidence.time) + " around " +
                                to_text(plan.before.expected_step_time));
  text += probe_line("after the probes", relative_interval(plan.reach.evidence.time));
  for (const ProbeReach& reach : plan.larger)
    text += probe_line(larger_label(plan, reach), relative_interval(reach.evidence.time));
  text += "\nThese probes cannot measure\n";
  for (const std::string& subject : plan.unmeasured) text += "  " + wrap_text(subject, 2);
  return text + "\nRun " + folder + "/" + std::string(kProbeRunScript) +
         " where you train, then add --measured " + folder + " to predict or search.\n";
}

std::string probe_plan_json(const ProbePlan& plan) {
  JsonWriter json;
  json.begin_object();
  json.key("probes");
  json.begin_array();
  for (const Probe& probe : plan.probes) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("name", probe.name);
    json.member("num_gpus", probe.scenario.num_gpus);
    json.member("num_layers", probe.scenario.model.num_layers);
    json.member("expected_step_time_s", probe.report.expected_step_time.value());
    json.member("duration_s", probe.duration.value());
    json.end_object();
  }
  json.end_array();
  json.key("tools");
  json.begin_array(JsonWriter::Layout::kOneLine);
  for (const ToolRun& tool : tool_runs(plan)) json.value(tool.name);
  json.end_array();
  json.member("duration_s", total_duration(plan).value());
  json.key("before");
  write_reach(json, {.gpus = 0, .evidence = plan.before.evidence});
  json.key("after");
  write_reach(json, plan.reach);
  json.key("with_more_gpus");
  json.begin_array();
  for (const ProbeReach& reach : plan.larger) write_reach(json, reach);
  json.end_array();
  write_list(json, "unmeasured", plan.unmeasured);
  json.end_object();
  return json.text();
}

}  // namespace stepcast
