#include "sim/apps/choose/advice/patch_check.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <tuple>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/quantity_text.h"
#include "sim/capture/other_replicas.h"
#include "sim/capture/sdpa_backend.h"
#include "sim/predict/load/load_capture.h"
#include "sim/workload/recorded_step.h"

namespace stepcast::advice {
namespace {

/// The recorder gives this warning if, for example, compiled code computes a size.
constexpr std::string_view kGuessedValueCode = "guessed_value";

/// Returns the message of `error` without the traceback that may follow it.
std::string first_line(const Error& error) {
  const std::string_view message = error.what();
  std::string line(message.substr(0, message.find('\n')));
  if (line.ends_with('.')) line.pop_back();
  return line;
}

std::string difference_between(const EditedScript& before, const EditedScript& after,
                               const Edit& edit) {
  if (before.ranks().size() != after.ranks().size()) return "it has other pipeline stages";
  for (std::size_t i = 0; i < before.ranks().size(); ++i)
    if (std::string difference = difference_in_training(
            before.ranks()[i].rank(), after.ranks()[i].rank(), edit.changes_collectives);
        !difference.empty())
      return difference;
  return "";
}

/// FSDP pads its shards and its buffers, so another wrapping changes their sizes slightly.
constexpr double kPaddingShare = 0.01;

bool differ(double a, double b, double tolerance) {
  return std::abs(a - b) > tolerance * std::max(a, b);
}

std::string instead_of(double after, double before, const std::string& unit) {
  return with_thousands(after) + " " + unit + " instead of " + with_thousands(before);
}

/// The search accepts further optimizers after the edit, since ZeRO creates one for its shard.
std::string difference_in_groups(const EditSites& before, const EditSites& after,
                                 double tolerance) {
  for (const RecordedOptimizer& optimizer : before.optimizers) {
    if (std::ranges::count(after.optimizers, optimizer.name, &RecordedOptimizer::name) == 0)
      return "no " + optimizer.name + " updates the weights";
    for (const OptimizerGroup& group : optimizer.groups) {
      const auto weights = static_cast<double>(group.weights);
      double nearest = 0;
      for (const RecordedOptimizer& other : after.optimizers)
        for (const OptimizerGroup& candidate : other.groups)
          if (const auto count = static_cast<double>(candidate.weights);
              candidate.settings == group.settings &&
              std::abs(count - weights) < std::abs(nearest - weights))
            nearest = count;
      if (differ(nearest, weights, tolerance))
        return "the parameter group with " + group.settings + " has " +
               instead_of(nearest, weights, "weights");
    }
  }
  return "";
}

using CollectiveKey = std::tuple<CollectiveKind, GroupRole, std::size_t>;

/// Returns the elements that the step's collectives carry, by kind and by the role and size of
/// their group. Elements do not depend on the precision, as bytes do.
std::map<CollectiveKey, double> collective_elements(const RankRecord& rank,
                                                    bool only_last_reduction) {
  std::map<CollectiveKey, double> elements;
  Phase phase = Phase::kForward;
  for (const StepEntry& entry : rank.step) {
    if (const auto* op = std::get_if<RecordedOperator>(&entry)) {
      if (only_last_reduction && phase == Phase::kForward && op->phase == Phase::kBackward)
        elements.clear();
      if (op->phase != Phase::kRecompute) phase = op->phase;
    }
    const auto* const transfer = std::get_if<RecordedTransfer>(&entry);
    if (!transfer) continue;
    const RecordedGroup& group = rank.groups[transfer->group];
    const bool is_reduction =
        group.role == GroupRole::kData && (transfer->kind == CollectiveKind::kAllReduce ||
                                           transfer->kind == CollectiveKind::kReduceScatter);
    if (is_reduction || !only_last_reduction)
      elements[{transfer->kind, group.role, group.ranks.size()}] +=
          static_cast<double>(transfer->size.value()) /
          static_cast<double>(size_of(transfer->dtype));
  }
  return elements;
}

std::string difference_in_collectives(const RankRecord& before, const RankRecord& after,
                                      bool only_last_reduction) {
  std::map<CollectiveKey, double> earlier = collective_elements(before, only_last_reduction),
                                  later = collective_elements(after, only_last_reduction);
  for (const auto& entry : later) earlier.try_emplace(entry.first, 0);
  for (const auto& [key, elements] : earlier) {
    const auto [kind, role, ranks] = key;
    // With samples of varying length, the two records may predict steps with other activations.
    if (role != GroupRole::kData && before.header.tokens != after.header.tokens) continue;
    if (differ(later[key], elements, kPaddingShare))
      return std::string(only_last_reduction ? "the last backward pass's " : "the step's ") +
             std::string(name_of(kind)) + " over " + std::to_string(ranks) + " ranks has " +
             instead_of(later[key], elements, "elements");
  }
  return "";
}

}  // namespace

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

CheckedEdit PatchCheck::check(const EditedScript& script, const Edit& edit) const {
  CheckedEdit checked;
  try {
    checked.patch = patcher_.add(patch_, edit);
  } catch (const Error& error) {
    return {.reason = first_line(error)};
  }
  try {
    ScriptPatch all = checked.patch;
    if (all.last.is_offered) {  // The patch is computed as the user would apply it.
      ScriptPatch alone = all;
      alone.unoffered = {};
      checked.patched.emplace(scenario_, patcher_.capture(alone));
      all.last = {};
    }
    if (checked.patched && all.unoffered.in_memory.empty() && all.unoffered.arguments.empty())
      checked.script = checked.patched;
    else
      checked.script.emplace(scenario_, patcher_.capture(all));
  } catch (const Error& error) {
    const std::string_view code = error.problems().front().code;
    if (code == kPatchDiffersCode)
      return {.reason = "it would change the training: " + first_line(error), .has_failed = true};
    if (code == kPatchNotComputedCode) return {.reason = first_line(error)};
    if (error.kind() == ErrorKind::kUnsupported)
      return {.reason = "the edited script cannot be captured: " + first_line(error)};
    return {.reason = "the edited script fails: " + first_line(error), .has_failed = true};
  }
  if (const std::string difference = difference_between(script, *checked.script, edit);
      !difference.empty())
    return {.reason = "it would change the training: " + difference, .has_failed = true};
  if (checked.script->first_rank().header().has_warning(kGuessedValueCode) &&
      !script.first_rank().header().has_warning(kGuessedValueCode))
    return {.reason = "the edited script acts on a value that its capture has to guess"};
  return checked;
}

const ScriptPatch& PatchCheck::accept(ScriptPatch patch, const std::string& name) {
  patch_ = std::move(patch);
  if (!patch_.last.comparing_hunks.empty()) {
    patcher_.save(patch_, name);
    offered_files_.push_back(patch_.file);
  }
  return patch_;
}

std::vector<std::string> PatchCheck::other_files() const {
  std::vector<std::string> files = patcher_.saved_files();
  std::erase_if(
      files, [&](const std::string& file) { return std::ranges::count(offered_files_, file) > 0; });
  return files;
}

Edit PatchCheck::in_users_lines(Edit edit) const {
  for (SourceLocation& source : edit.sources) source = patch_.original(std::move(source));
  return edit;
}

std::string difference_in_training(const RankRecord& before, const RankRecord& after,
                                   bool changes_collectives) {
  const FirstSteps earlier = before.sites.first_steps.value_or(FirstSteps{}),
                   later = after.sites.first_steps.value_or(FirstSteps{});
  const std::tuple<const char*, const char*, std::int64_t, std::int64_t> counts[] = {
      {"it trains ", "weights", before.header.trainable_parameters,
       after.header.trainable_parameters},
      {"the first steps have ", "tokens", earlier.tokens, later.tokens},
      {"the first steps have ", "samples", earlier.samples, later.samples},
      {"its work repeats after ", "steps", before.header.period, after.header.period}};
  for (const auto& [subject, unit, old_count, new_count] : counts)
    if (old_count != new_count)
      return subject +
             instead_of(static_cast<double>(new_count), static_cast<double>(old_count), unit);
  const bool changes_shards =
      changes_collectives ||
      std::ranges::any_of(before.sites.models, &ModelSite::has_flat_parameters);
  const std::string groups =
      difference_in_groups(before.sites, after.sites, changes_shards ? kPaddingShare : 0);
  return groups.empty() ? difference_in_collectives(before, after, changes_collectives) : groups;
}

}  // namespace stepcast::advice
