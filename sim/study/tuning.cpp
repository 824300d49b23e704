#include "sim/study/tuning.h"

#include <algorithm>

#include "sim/base/csv/csv_line.h"
#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/offers/fabric_text.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"
#include "sim/study/varied_networks.h"

namespace stepcast {
namespace {

void check_fields(const std::vector<TunedField>& fields) {
  if (fields.empty()) throw Error(ErrorKind::kUsage, "nothing is tuned: give --vary FIELD=VALUES");
  for (const TunedField& field : fields) {
    if (field.name == "learning_rate")
      throw Error(ErrorKind::kUsage,
                  "--vary learning_rate: step time does not depend on the learning rate; use "
                  "--live to train with each value");
    if (field.is_range())
      throw Error(ErrorKind::kUsage,
                  "--vary " + field.name +
                      ": a range works only with --live; list the values, as in " + field.name +
                      "=10,50,500, in order of preference");
  }
}

double figure_of(const Report& report, Goal goal) {
  const double steps = report.steps_per_trillion_tokens;
  switch (goal) {
    case Goal::kTime:
      return report.expected_step_time.value() * steps;
    case Goal::kRent:
      return (report.rent_per_step + report.network_per_step).value() * steps;
    case Goal::kEnergy:
      return report.energy_per_step.value() * steps;
  }
  return 0;
}

/// Keeps the error of the first combination, which is thrown where none can be predicted.
void predict_one(TunedPrediction& tuned, const Tuning& tuning, const Library& library,
                 std::optional<Error>& first, FabricCandidate& network) {
  try {
    const Scenario scenario =
        tuning.options.load ? tuning.options.load(tuned.values)
                            : load_changed_scenario(tuning.scenario, library,
                                                    varied_changes(tuning.scenario, library,
                                                                   tuning.fields, tuned.values));
    Report report = predict(scenario).report;
    if (report.fit == Fit::kDoesNotFit)
      throw Error(ErrorKind::kInfeasible,
                  "does not fit in memory: " + report.memory[report.fullest_stage].name +
                      " needs " + to_text(report.memory[report.fullest_stage].reserved) + " of " +
                      to_text(report.memory_capacity));
    tuned.figure = figure_of(report, tuning.options.goal);
    if (tuning.options.goal == Goal::kRent && tuned.figure <= 0)
      throw Error(ErrorKind::kInput,
                  scenario.file +
                      ": --goal rent needs prices.price_per_gpu_hour, which neither "
                      "the scenario nor its topology has");
    network.topology = scenario.topology;
    network.num_gpus = scenario.num_gpus;
    network.plan = scenario.plan;
    network.report = report;
    tuned.report = std::move(report);
  } catch (const Error& error) {
    const Problem& problem = error.problems().front();
    tuned.refused = problem.path + (problem.path.empty() ? "" : " ") + problem.message;
    network.refused = tuned.refused;
    if (!first) first = error;
  }
}

/// What the other side of the bargain is: bytes between sites, age of what servers hand out.
std::string remark(const Report& report, bool shows_memory) {
  std::string text;
  if (shows_memory) text = to_text(report.memory[report.fullest_stage].reserved);
  if (report.sites)
    text +=
        to_text(report.sites->sent) + " sent by a site in " + counted(report.sites->period, "step");
  if (report.servers && report.servers->updates_per_s > 0)
    text += printed("%s%.3g updates/s, staleness %.3g", text.empty() ? "" : ", ",
                    report.servers->updates_per_s, report.servers->staleness);
  else if (report.servers && report.servers->fullest > 1)
    text += printed("%smost loaded server %.3g times the mean", text.empty() ? "" : ", ",
                    report.servers->fullest);
  return text;
}

void write_prediction(JsonWriter& json, const Tuning& tuning, const TunedPrediction& tuned) {
  json.begin_object();
  json.key("values");
  json.begin_object(JsonWriter::Layout::kOneLine);
  for (std::size_t f = 0; f < tuning.fields.size(); ++f)
    json.member(tuning.fields[f].name, tuned.values[f]);
  json.end_object();
  if (tuned.report) {
    const Report& report = *tuned.report;
    const double steps = report.steps_per_trillion_tokens;
    json.member("step_time_s", report.step_time.value());
    json.member("expected_step_time_s", report.expected_step_time.value());
    json.member("relative_to_best", tuned.figure / tuning.best);
    json.member("time_per_trillion_tokens_s", report.expected_step_time.value() * steps);
    json.member("rent_per_trillion_tokens_usd", report.rent_per_step.value() * steps);
    if (report.network_per_step > Dollars(0))
      json.member("network_per_trillion_tokens_usd", report.network_per_step.value() * steps);
    json.member("energy_per_trillion_tokens_j", report.energy_per_step.value() * steps);
    json.member("reserved_bytes", report.memory[report.fullest_stage].reserved.value());
    if (report.sites) json.member("sent_per_period_bytes", report.sites->sent.value());
    if (report.servers) json.member("staleness", report.servers->staleness);
  } else {
    json.member("refused", tuned.refused);
  }
  json.end_object();
}

}  // namespace

Tuning tune(const std::string& scenario, const std::vector<TunedField>& fields,
            const TuningOptions& options, const Library& library) {
  if (options.combinations.empty()) check_fields(fields);
  Tuning tuning{
      .scenario = scenario, .fields = fields, .options = options, .predictions = {}, .chosen = {}};
  std::optional<Error> first;
  std::vector<FabricCandidate> networks;
  const std::vector<TunedValues> all =
      options.combinations.empty() ? all_combinations(fields) : options.combinations;
  for (const TunedValues& values : all) {
    if (options.progress) options.progress(tuning.predictions.size(), all.size());
    predict_one(tuning.predictions.emplace_back(TunedPrediction{.values = values}), tuning, library,
                first, networks.emplace_back());
  }
  for (const TunedPrediction& tuned : tuning.predictions)
    if (tuned.report && (tuning.best == 0 || tuned.figure < tuning.best))
      tuning.best = tuned.figure;
  for (std::size_t i = 0; i < all.size() && !tuning.chosen; ++i)
    if (tuning.predictions[i].report &&
        tuning.predictions[i].figure <= tuning.best * (1 + options.within))
      tuning.chosen = i;
  if (!tuning.chosen) throw Error(*first);
  if (options.load || !differ_in_network_alone(networks)) return tuning;
  tuning.fabrics =
      compare_networks(std::move(networks), scenario, library, fields, all, options.within);
  return tuning;
}

Document tuning_document(const Tuning& tuning, Detail detail) {
  Document document(detail);
  document.title(tuning.scenario + ", predicted");
  document.gap();
  Table table{{text_column("values"), "step", "days/1e12",
               "by " + std::string(name_of(tuning.options.goal)), "rent/1e12",
               text_column(tuning.options.shows_memory ? "memory" : "")}};
  for (const TunedPrediction& tuned : tuning.predictions) {
    Table::Row& row = table.add({tuned_text(tuning.fields, tuned.values), tuned.refused});
    if (!tuned.report) continue;
    const Report& report = *tuned.report;
    const double steps = report.steps_per_trillion_tokens;
    row.cells = {row.cells.front(),
                 to_text(report.expected_step_time),
                 printed("%.3g", report.expected_step_time.value() * steps / 86400),
                 printed("%+.1f %%", 100 * (tuned.figure / tuning.best - 1)),
                 to_text((report.rent_per_step + report.network_per_step) * steps),
                 remark(report, tuning.options.shows_memory)};
  }
  document.table(std::move(table));
  document.gap();
  document.list(tuning.notes);
  document.paragraph(
      tuned_text(tuning.fields, tuning.predictions[*tuning.chosen].values) +
      printed(" is the first within %.3g %% of the best.", 100 * tuning.options.within));
  if (tuning.fabrics) {
    document.heading(fabrics_title(*tuning.fabrics));
    add_fabrics(document, *tuning.fabrics);
  } else {
    document.paragraph(std::string("Predictions do not cover the effect on the loss") +
                       (tuning.options.load ? "." : "; use --live to train with each value."));
  }
  return document;
}

std::string tuning_csv(const Tuning& tuning) {
  std::vector<std::string> cells;
  for (const TunedField& field : tuning.fields) cells.push_back(field.name);
  cells.insert(cells.end(),
               {"expected_step_time_s", "relative_to_best", "reserved_bytes", "refused"});
  std::string text = csv_line(cells);
  for (const TunedPrediction& tuned : tuning.predictions) {
    cells = tuned.values;
    if (const std::optional<Report>& report = tuned.report)
      cells.insert(cells.end(),
                   {number_text(report->expected_step_time.value(), 9),
                    number_text(tuned.figure / tuning.best, 9),
                    std::to_string(report->memory[report->fullest_stage].reserved.value()), ""});
    else
      cells.insert(cells.end(), {"", "", "", tuned.refused});
    text += csv_line(cells);
  }
  return text;
}

std::string tuning_json(const Tuning& tuning) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.tuning/1");
  json.member("scenario", tuning.scenario);
  json.member("goal", name_of(tuning.options.goal));
  json.member("within", tuning.options.within);
  json.key("predictions");
  json.begin_array();
  for (const TunedPrediction& tuned : tuning.predictions) write_prediction(json, tuning, tuned);
  json.end_array();
  json.member("chosen", *tuning.chosen);
  if (tuning.fabrics) write_fabrics(json, *tuning.fabrics);
  write_list(json, "notes", tuning.notes);
  json.end_object();
  return json.text();
}

}  // namespace stepcast
