#include "sim/apps/judge/probe/probe_text.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "sim/apps/judge/probe/probe_folder.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/report/answer_parts.h"
#include "sim/report/evidence_report.h"
#include "sim/report/report_json.h"
#include "sim/report/weak_grounds.h"
#include "sim/workload/recorded_step.h"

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

std::string larger_label(const ProbePlan& plan, const ProbeReach& reach) {
  const std::int64_t node = plan.target.topology.node.gpus;
  return reach.gpus > node ? "with a second node" : "with " + counted(reach.gpus, "GPU");
}

Figures reach_figures(const ProbeReach& reach) {
  const Correction& time = reach.evidence.time;
  return {{"num_gpus", reach.gpus},
          {"relative_sigma", time.sigma},
          {"low", time.range.front() / time.factor},
          {"p10", time.at(-kLikelyScore) / time.factor},
          {"p90", time.at(kLikelyScore) / time.factor},
          {"high", time.range.back() / time.factor}};
}

Figures probe_figures(const Probe& probe) {
  return {{"name", probe.name},
          {"description", probe_description(probe.scenario)},
          {"num_gpus", probe.scenario.num_gpus},
          {"num_layers", probe.scenario.model.num_layers},
          {"expected_step_time_s", probe.report.expected_step_time},
          {"duration_s", probe.duration}};
}

void add_probe_ending(Document& document, const std::string& folder) {
  document.gap();
  document.verbatim(
      fmt::format("Run {0}/{1} where you train, then add --measured {0} to predict or search.\n",
                  folder, kProbeRunScript));
}

Document probe_plan_document(const ProbePlan& plan, const std::string& folder, Detail detail) {
  constexpr std::size_t kMargin = 23;
  const Scenario& target = plan.target;
  Document document(detail, kTextWidth, kMargin);
  document.title(fmt::format("{} on {}: {}.", target.model.name,
                             devices_text(target.topology, target.num_gpus),
                             expected_step_text(plan.before)));
  document.place_warnings();
  document.subtitle("Probes on up to " + counted(plan.reach.gpus, "GPU"));
  for (const Probe& probe : plan.probes)
    document.line(probe.name,
                  probe_description(probe.scenario) + "; " + whole_minutes(probe.duration));
  for (const ToolRun& tool : tool_runs(plan))
    document.line(tool.name, tool.description + ", if installed");
  document.line("in all", "about " + whole_minutes(total_duration(plan)));
  document.heading("Likely range of the step time (80 %)");
  document.line("now", relative_interval(plan.before.evidence.time) + " around " +
                           to_text(plan.before.expected_step_time));
  document.line("after the probes", relative_interval(plan.reach.evidence.time));
  for (const ProbeReach& reach : plan.larger)
    document.line(larger_label(plan, reach), relative_interval(reach.evidence.time));
  document.heading("These probes cannot measure");
  for (const std::string& subject : plan.unmeasured) document.paragraph(subject);
  add_probe_ending(document, folder);
  document.subtitle(own_runs_paragraph(target));
  return document;
}

}  // namespace

Answer probe_plan_answer(const ProbePlan& plan, const std::string& folder) {
  return {.schema = "stepcast.probe/2",
          .figures = {step_time_figures(plan.before),
                      own_run_figures(plan.target),
                      {"probes", list_of(plan.probes, probe_figures)},
                      {"tools", list_of(tool_runs(plan), &ToolRun::name)},
                      {"duration_s", total_duration(plan)},
                      {"before", reach_figures({.gpus = 0, .evidence = plan.before.evidence})},
                      {"after", reach_figures(plan.reach)},
                      {"with_more_gpus", list_of(plan.larger, reach_figures)},
                      {"unmeasured", plan.unmeasured},
                      noted(notes_of(plan.target, plan.before))},
          .rows = "probes",
          .document = [&](Detail detail) { return probe_plan_document(plan, folder, detail); }};
}

Answer capture_probe_answer(const Scenario& target, std::int64_t gpus, const std::string& folder) {
  const auto document = [&, gpus](Detail detail) {
    Document text(detail);
    text.title(fmt::format("Probes of {} on {} x {}", target.recorded->facts.model, target.num_gpus,
                           target.topology.device.name));
    text.line("probe-1",
              fmt::format("your script really trains on {} for a few steps", counted(gpus, "GPU")));
    text.line(std::string(kDeviceProfileName), "its operators on one GPU, with stepcast profile");
    if (target.num_gpus > target.topology.node.gpus)
      text.heading("These probes cannot measure the network between nodes.");
    add_probe_ending(text, folder);
    return text;
  };
  return {.schema = "stepcast.capture_probe/2",
          .figures = {{"num_gpus", gpus},
                      {"tools", std::vector{std::string(kDeviceProfileName)}},
                      noted(target.recorded->facts.coded_warnings)},
          .document = document};
}

}  // namespace stepcast
