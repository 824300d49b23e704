#include "sim/apps/choose/advice/edited_script.h"

#include <utility>

#include "sim/base/error.h"
#include "sim/capture/other_replicas.h"
#include "sim/capture/sdpa_backend.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"

namespace stepcast::advice {

EditedScript::EditedScript(const Scenario& scenario, const std::string& file)
    : scenario_(&scenario), file_(file) {
  Record record = load_record(file);
  if (record.ranks.front().header.ranks != scenario.num_gpus)
    if (const std::string reason = change_replicas(record, scenario.num_gpus); !reason.empty())
      throw Error(ErrorKind::kInfeasible, file + " is of another number of GPUs, and " + reason);
  for (RankRecord& rank : record.ranks) ranks_.emplace_back(std::move(rank));
}

std::optional<Finding> EditedScript::find(const Rule& rule, const Report& report) const {
  if (rule.needs_gpu && capability_of(first_rank().header()) == 0) return {};
  if (rule.stage == Stage::kCompiler && !compilers_.empty())
    return compiled(report).find(rule, report);
  for (const EditableStep& rank : ranks_)
    if (std::optional<Finding> finding = rule.find(rank, report)) {
      finding->edit.rule = rule.name;
      std::erase_if(finding->edit.sources,
                    [](const SourceLocation& source) { return source.text.empty(); });
      return finding;
    }
  return {};
}

bool EditedScript::apply(const Rule& rule, const Report& report) {
  if (rule.stage != Stage::kCompiler) return rewrite(rule, report);
  compilers_.push_back(&rule);
  return true;
}

bool EditedScript::rewrite(const Rule& rule, const Report& report) {
  bool is_found = false;
  for (EditableStep& rank : ranks_)
    if (const std::optional<Finding> finding = rule.find(rank, report);
        finding && finding->rewrite) {
      finding->rewrite(rank);
      rank.commit();
      is_rewritten_ = is_found = true;
    }
  return is_found;
}

EditedScript EditedScript::compiled(const Report& report) const {
  EditedScript script = *this;
  for (const Rule* rule : std::exchange(script.compilers_, {})) script.rewrite(*rule, report);
  return script;
}

Record EditedScript::record(const Report& report, bool has_memory) const {
  if (!compilers_.empty()) return compiled(report).record(report, has_memory);
  Record record{file_, {}};
  for (const EditableStep& rank : ranks_)
    record.ranks.push_back(!has_memory     ? rank.record_for_timing()
                           : is_rewritten_ ? rank.record()
                                           : RankRecord(rank.rank()));
  return record;
}

Scenario EditedScript::scenario(const Report& report) const {
  return with_record(*scenario_, record(report, true));
}

Seconds EditedScript::busy_time(const Report& report) const {
  const Scenario scenario = with_record(*scenario_, record(report, false));
  return simulate_busy_time(scenario, scenario.recorded->job);
}

}  // namespace stepcast::advice
