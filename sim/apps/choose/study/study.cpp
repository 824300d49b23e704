#include "sim/apps/choose/study/study.h"

#include <algorithm>
#include <utility>

#include "sim/apps/choose/search/plan_pattern.h"
#include "sim/apps/choose/study/tuned_fields.h"
#include "sim/base/fingerprint.h"
#include "sim/base/json_writer.h"
#include "sim/base/printed.h"
#include "sim/base/version.h"
#include "sim/base/worker_pool.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/predict/result/money.h"
#include "sim/report/owned_cost.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/draft/rules.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

/// One configuration of a sweep, with all inputs that determine its result.
struct Question {
  std::size_t number = 0;
  std::string scenario;  ///< JSON text, with the files that it refers to inlined
  Changes changes;
};

OpenScenario open(const Question& question, const Library& library) {
  OpenScenario open =
      read_open_scenario(parse_json(question.scenario, "the study's scenario").root(), library);
  // Ignore the scenario's parallelism plan, because one plan cannot suit all configurations of the
  // sweep. search_with_varied_values() keeps the fields that the sweep itself sets.
  open.has_plan = false;
  return open;
}

/// Searches for the best plan that keeps the values which `changes` have set in `scenario`.
SearchResult search_with_varied_values(const OpenScenario& scenario, const Changes& changes,
                                       SearchOptions options) {
  const Plan& own = scenario.scenario.plan;
  const Draft given(changes);
  std::erase_if(options.economies,
                [&](const Economy& economy) { return given.touches(economy.field); });
  Plan searched = own;
  searched.stages = for_any_stages(own.stages);
  std::vector<const FieldRow<Plan>*> varied;
  for (const FieldRow<Plan>& row : plan_fields()) {
    const std::string path = "plan." + std::string(row.spec.key);
    if (!row.get || !given.gives(path)) continue;
    if (row.spec.pinnable)
      options.pattern.pin(row.spec.key);
    else if (row.get(searched) != row.get(own))
      throw Error(ErrorKind::kUnsupported, path +
                                               " is not supported in a study, whose search chooses "
                                               "the stages; vary it with stepcast tune");
    varied.push_back(&row);
  }
  if (varied.empty()) return search({scenario}, options);
  for (const FieldRow<Plan>* const row : varied)
    if (row->spec.pinnable) row->set(options.pattern.values, row->get(own));
  options.techniques.add(options.pattern.applied_to({}));
  // A fixed value also matches the plans in which it has no effect, such as ZeRO with one replica.
  // These are a last resort, for combinations such as sequence parallelism with tp = 1.
  SearchOptions in_effect = options;
  in_effect.admits = [&](const Plan& plan) {
    const auto is_kept = [&](const FieldRow<Plan>* row) { return row->get(plan) == row->get(own); };
    return std::ranges::all_of(varied, is_kept) && (!options.admits || options.admits(plan));
  };
  try {
    return search({scenario}, in_effect);
  } catch (const Error& error) {
    if (error.kind() != ErrorKind::kInfeasible) throw;
    return search({scenario}, options);
  }
}

std::string refused(const std::string& why) {
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  json.member("refused", why);
  json.end_object();
  std::string text = json.text();
  text.pop_back();
  return text;
}

std::string answer_of(const SearchResult& result) {
  if (result.plans.empty())
    return refused(result.counts.failed > 0 ? result.failure : "no plan fits in memory");
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  const FoundPlan& best = result.plans.front();
  const Report& report = *best.report;
  json.member("num_gpus", result.questions.front().num_gpus);
  json.key("plan");
  write_plan(json, best.plan);
  json.member("plan_text", to_text(best.plan) + set_options(result.economies.front()));
  write_economies(json, result.economies.front());
  if (!report.facts->counts_tokens()) json.member("unit", report.facts->unit);
  json.member("step_time_s", best.step_time.value());
  json.member("expected_step_time_s", best.expected_step_time.value());
  json.member("relative_sigma", report.relative_sigma);
  json.member("reserved_memory_bytes", report.memory[report.fullest_stage].reserved.value());
  json.member("time_per_trillion_tokens_s",
              (report.expected_step_time * report.steps_per_trillion_tokens).value());
  json.member("rent_per_trillion_tokens_usd",
              (report.rent_per_step * report.steps_per_trillion_tokens).value());
  const bool bills_network = billed_network_price(result.questions.front()) > DollarsPerHour{};
  if (bills_network)
    json.member("network_per_trillion_tokens_usd",
                (report.network_per_step * report.steps_per_trillion_tokens).value());
  const auto owned = owned_cost(result.questions.front(), report);
  if (owned)
    json.member("owned_cost_per_trillion_tokens_usd",
                (owned->per_step * report.steps_per_trillion_tokens).value());
  json.member("energy_per_trillion_tokens_j",
              (report.energy_per_step * report.steps_per_trillion_tokens).value());
  if (report.run && report.run->ends) {
    json.member("run_time_s", report.run->time.value());
    json.member("run_rent_usd", report.run->rent.value());
    if (bills_network) json.member("run_network_usd", report.run->network.value());
    if (owned) json.member("run_owned_cost_usd", owned->run.value());
  }
  json.end_object();
  std::string text = json.text();
  text.pop_back();
  return text;
}

std::string answer_to(const Question& question, const Library& library,
                      const StudyOptions& options) {
  try {
    const OpenScenario scenario = open(question, library);
    if (scenario.scenario.num_gpus > scenario.scenario.topology.num_gpus())
      return refused("the cluster has fewer GPUs");
    SearchOptions search_options =
        options.options_for ? options.options_for(scenario.scenario) : SearchOptions{};
    search_options.within = 0;
    search_options.top = 1;
    return answer_of(search_with_varied_values(scenario, question.changes, search_options));
  } catch (const Error& error) {
    return refused(variant_refusal(error));
  }
}

Question study_question(const Study& study, const Library& library, std::size_t number) {
  const Changes changes = study.changes(number);
  Draft job(study.scenario, library, changes);
  add_implied_values(job);
  return {number, write_out(job, library).text, changes};
}

/// Throws the first error if no configuration of any shard can be loaded with the search options.
/// An unknown field is thus reported once, whereas an invalid value only rejects its rows.
void require_valid_question(const Study& study, const Library& library,
                            const StudyOptions& options) {
  std::optional<Error> first;
  for (std::size_t i = 0; i < study.num_questions(); ++i) {
    try {
      const OpenScenario loaded = open(study_question(study, library, i), library);
      if (options.options_for) options.options_for(loaded.scenario);
      return;
    } catch (const Error& error) {
      if (!first) first = error;
    }
  }
  if (first) throw Error(*first);
}

std::vector<Question> questions_of(const Study& study, const Library& library,
                                   const StudyOptions& options) {
  std::vector<Question> questions;
  for (std::size_t i = options.shard.index; i < study.num_questions(); i += options.shard.count)
    questions.push_back(study_question(study, library, i));
  return questions;
}

/// Returns the key under which stepcast `version` stores the result of a configuration: the
/// overrides, followed by a hash of the search options, the version and the scenario.
std::string key_of(const Question& question, const StudyOptions& options,
                   std::string_view version = stepcast_version()) {
  const std::uint64_t print =
      fingerprint(options.options_text + "\n" + std::string(version) + "\n" + question.scenario);
  std::string key;
  for (const std::string& change : question.changes) key += change + "; ";
  return key + printed("%016llx", static_cast<unsigned long long>(print));
}

/// Returns `question` as the keys of stepcast 0.7.0 and earlier have it.
Question without_schedule_rows(Question question) {
  std::string& text = question.scenario;
  if (const std::size_t rows = text.find("\"schedule_rows\": "); rows != std::string::npos) {
    const std::size_t comma = text.rfind(',', rows);
    text.erase(comma, text.find(']', rows) + 1 - comma);
  }
  return question;
}

std::vector<StudyAnswer> matched(const std::vector<Question>& questions,
                                 const StudyOptions& options,
                                 const std::map<std::string, std::string>& known) {
  std::vector<StudyAnswer> answers;
  for (const Question& question : questions) {
    StudyAnswer& answer = answers.emplace_back(StudyAnswer{.number = question.number});
    const auto find = [&](std::string_view version) {
      const auto entry = known.find(key_of(question, options, version));
      return entry != known.end()
                 ? entry
                 : known.find(key_of(without_schedule_rows(question), options, version));
    };
    auto found = find(stepcast_version());
    for (const std::string_view version : kEarlierVersions) {
      if (found != known.end()) break;
      found = find(version);
      if (found != known.end()) answer.earlier_version = version;
    }
    if (found != known.end()) answer.answer = found->second;
  }
  return answers;
}

}  // namespace

std::vector<StudyAnswer> known_answers(const Study& study, const Library& library,
                                       const StudyOptions& options, AnswerStore& store) {
  return matched(questions_of(study, library, options), options, store.all());
}

std::vector<StudyAnswer> run_study(const Study& study, const Library& library,
                                   const StudyOptions& options, AnswerStore* store) {
  const std::vector<Question> questions = questions_of(study, library, options);
  require_valid_question(study, library, options);
  std::vector<StudyAnswer> answers =
      matched(questions, options, store ? store->all() : std::map<std::string, std::string>{});
  // Retry failed configurations once, since a worker may be killed for an unrelated reason.
  for (int attempt = 0; attempt < 2; ++attempt) {
    std::vector<std::size_t> open_ones;
    for (std::size_t i = 0; i < answers.size(); ++i)
      if (!answers[i].answer) open_ones.push_back(i);
    if (open_ones.empty()) break;
    WorkerPoolOptions pool{.workers = options.workers, .progress = options.progress};
    pool.finished = [&](std::size_t piece, const WorkResult& result) {
      const std::size_t i = open_ones[piece];
      answers[i].failure = result.failure;
      if (!result.ok()) return;
      if (store) store->keep(key_of(questions[i], options), result.bytes);
      answers[i].answer = result.bytes;
    };
    map_in_workers(
        open_ones.size(),
        [&](std::size_t piece) { return answer_to(questions[open_ones[piece]], library, options); },
        pool);
  }
  return answers;
}

}  // namespace stepcast
