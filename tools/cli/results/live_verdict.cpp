#include "tools/cli/results/live_verdict.h"

#include <algorithm>

#include "sim/apps/judge/verdict/assessment_report.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/printed.h"

namespace stepcast {
namespace {

/// Adds a line for the rank that waits least for the others, and one for the rank that waits most.
void add_extreme_ranks(LabeledLines& lines, const std::vector<RankTimeSplit>& ranks) {
  if (ranks.empty()) return;
  const auto add = [&](const char* label, auto rank) {
    lines.emplace_back(label, "rank " + std::to_string(rank - ranks.begin()) + ": " +
                                  to_text(rank->compute) + " compute, " +
                                  to_text(rank->communication) + " communication and waiting, " +
                                  to_text(rank->data_wait) + " data");
  };
  const auto [slowest, fastest] = std::ranges::minmax_element(
      ranks, std::ranges::greater(),
      [](const RankTimeSplit& rank) { return rank.compute + rank.data_wait; });
  add(ranks.size() > 1 ? "slowest" : "split", slowest);
  if (ranks.size() > 1) add("fastest", fastest);
}

/// Adds warnings if the ranks did not have the devices to themselves as the topology says.
void add_sharing_warnings(LabeledLines& lines, const LiveRun& run) {
  const std::vector<RankRecords>& ranks = run.outcome.ranks;
  const std::int32_t sharing = std::ranges::max_element(ranks, {}, &RankRecords::sharing)->sharing;
  if (sharing > run.scenario.topology.ranks_per_gpu)
    lines.emplace_back("warning", std::to_string(sharing) + " ranks shared a device, but the " +
                                      "prediction is for topology.ranks_per_gpu = " +
                                      std::to_string(run.scenario.topology.ranks_per_gpu));
  const LiveStepTimes times = live_step_times(run);
  if (2 * times.disturbed > times.timed)
    lines.emplace_back("warning", printed("other programs used a rank's core in %zu of %zu steps",
                                          times.disturbed, times.timed));
}

}  // namespace

Document live_verdict_document(const LiveRun& run, Detail detail) {
  // A check has a result even on a busy machine, and that result must head the answer.
  if (run.assessments.empty() || (run.was_too_busy() && !run.assessments.front().judgement)) {
    Document document(detail);
    document.title(run.was_too_busy() ? "Not measurable: " + run.comparison->not_measurable + "."
                                      : "No verdict: " + run.no_verdict + ".");
    return document;
  }
  LabeledLines lines;
  if (run.was_too_busy()) lines.emplace_back("warning", run.comparison->not_measurable);
  if (run.is_compared())
    lines.emplace_back(
        "simulated",
        printed("%s (error %+.1f %%) from the kernel times of this run; the "
                "prediction uses the device profile %s",
                to_text(run.comparison->predicted).c_str(), 100 * run.comparison->error,
                run.scenario.device_profile.name.c_str()));
  add_extreme_ranks(lines, run.assessments.front().run->split.ranks);
  add_sharing_warnings(lines, run);
  return verdict_document(run.assessments, detail, lines);
}

void write_live_verdict(JsonWriter& json, const LiveRun& run) {
  if (run.assessments.empty()) return json.member("no_verdict", run.no_verdict);
  write_members(json, assessment_figures(run.assessments));
  json.key("rank_times");
  json.begin_array();
  for (const RankTimeSplit& rank : run.assessments.front().run->split.ranks) {
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("compute_s", rank.compute.value());
    json.member("communication_s", rank.communication.value());
    json.member("data_s", rank.data_wait.value());
    json.end_object();
  }
  json.end_array();
}

}  // namespace stepcast
