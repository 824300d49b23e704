#include "sim/apps/choose/study/tuning.h"

#include <algorithm>

#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/study/varied_networks.h"
#include "sim/base/csv/csv_line.h"
#include "sim/base/json_list.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"
#include "sim/report/answer_parts.h"
#include "sim/report/owned_cost.h"
#include "sim/scenario/draft/rules.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// Returns the reserved memory of the most loaded stage, minus the cached blocks that PyTorch's
/// allocator would release if memory ran short.
Bytes needed_bytes(const Report& report) {
  const StageMemory& stage = report.memory[report.fullest_stage];
  const bool holds_cache = report.fit != Fit::kDoesNotFit && !stage.releases_cache;
  return stage.reserved - (holds_cache ? stage.held - stage.peak.total : Bytes(0));
}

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

/// Predicts the scenario with one combination of the tuned settings' values. Stores the first error
/// in `first`, for the caller to throw if no combination can be predicted.
void predict_one(TunedPrediction& tuned, const Tuning& tuning, const Library& library,
                 std::optional<Error>& first, FabricCandidate& network) {
  try {
    if (!tuning.options.load) {
      VariedNetwork varied = varied_network({tuning.scenario, tuning.options.sets}, library,
                                            tuning.fields, tuned.values);
      tuned.changes = network.changes = std::move(varied.changes);
      network.notes = std::move(varied.notes);
    }
    const Draft job = tuning.options.job.value_or(Draft(tuning.scenario, library));
    const Scenario scenario = tuning.options.load
                                  ? tuning.options.load(tuned.values)
                                  : load_changed_scenario(tuning.scenario, library,
                                                          with_implied_values(job, tuned.changes));
    Report report = predict(scenario).report;
    if (report.fit == Fit::kDoesNotFit)
      throw Error(ErrorKind::kInfeasible,
                  "does not fit in memory: " + report.memory[report.fullest_stage].name +
                      " needs " + to_text(report.memory[report.fullest_stage].reserved) + " of " +
                      to_text(report.memory_capacity));
    if (const double headroom = tuning.options.headroom;
        headroom > 0 && needed_share(report) > 1 - headroom)
      throw Error(ErrorKind::kInfeasible,
                  printed("leaves less than %g %% of the memory free", 100 * headroom));
    tuned.figure = tuned_figure(report, tuning.options.goal);
    if (tuning.options.goal == Goal::kRent && tuned.figure <= 0)
      throw Error(ErrorKind::kInput,
                  scenario.file +
                      ": --goal rent needs prices.price_per_gpu_hour, which neither "
                      "the scenario nor its topology has");
    if (const auto owned = owned_cost(scenario, report))
      tuned.owned_cost = owned->per_step * report.steps_per_trillion_tokens;
    network.topology = scenario.topology;
    network.num_gpus = scenario.num_gpus;
    network.plan = scenario.plan;
    network.report = report;
    network.scenario = std::make_shared<const Scenario>(scenario);
    network.server_price_per_gpu = server_price_per_gpu(scenario.topology);
    tuned.report = std::move(report);
  } catch (const Error& error) {
    network.refused = tuned.refused = variant_refusal(error);
    if (!first) first = error;
  }
}

std::string row_name(std::size_t index) { return "Row " + std::to_string(index + 1); }

/// Adds the ownership cost of each cluster in `clusters` to `tuning`, with notes that name the
/// cheapest cluster and any network that cannot be built.
void add_owned_clusters(Tuning& tuning, FabricComparison clusters) {
  tuning.compares_clusters = true;
  if (clusters.cheapest_tokens)
    tuning.notes.push_back(assumption_note(
        "cheapest_cluster",
        row_name(*clusters.cheapest_tokens) +
            printed(
                " has the lowest owned cost: whole nodes, their network and electricity, over %g "
                "years.",
                kUsualOwnership.years)));
  for (std::size_t i = 0; i < clusters.fabrics.size(); ++i) {
    tuning.predictions[i].owned_cost = clusters.fabrics[i].owned_cost;
    for (const Note& warning : clusters.fabrics[i].gear.warnings)
      tuning.notes.push_back(prefixed_note(row_name(i) + kCannotBeBuilt, warning));
  }
  if (clusters.cheapest_tokens) tuning.fabrics = std::move(clusters);
}

/// Returns the last table cell of a combination, which lists its costs other than time: memory use,
/// traffic between sites, and the staleness or load imbalance of parameter servers.
std::string remark(const Report& report, bool shows_memory) {
  std::string text;
  const auto add = [&](const std::string& item) { text += (text.empty() ? "" : ", ") + item; };
  if (shows_memory) add(to_text(needed_bytes(report)));
  if (report.fit != Fit::kFits)
    add((shows_memory ? "" : "memory: ") + std::string(name_of(report.fit)));
  if (report.sites)
    add(to_text(report.sites->sent) + " sent by a site in " +
        counted(report.sites->period, "step"));
  if (report.servers && report.servers->updates_per_s > 0)
    add(printed("%.3g updates/s, staleness %.3g", report.servers->updates_per_s,
                report.servers->staleness));
  else if (report.servers && report.servers->fullest > 1)
    add(printed("most loaded server %.3g times the mean", report.servers->fullest));
  return text;
}

/// The number of significant digits with which the table prints the metric being minimized. The
/// table's percentages are computed from these rounded values.
constexpr int kTunedDigits = 4;

/// Returns a table with a row for each combination of the tuned settings' values, in the user's
/// order of preference.
Table tuning_table(const Tuning& tuning) {
  const Report& chosen = *tuning.predictions[*tuning.chosen].report;
  const bool counts_tokens = chosen.facts->counts_tokens();
  // Costs are shown per 10^12 tokens, or per 10^9 samples.
  const double share = counts_tokens ? 1 : 1e-3;
  const Goal goal = tuning.options.goal;
  const bool owns_all = goal == Goal::kTime && !tuning.compares_clusters &&
                        std::ranges::all_of(tuning.predictions, [](const TunedPrediction& tuned) {
                          return !tuned.report || tuned.owned_cost > Dollars(0);
                        });
  const auto cost_text = [&](Dollars cost) {
    return cost > Dollars(0) ? money_text(cost * share) : "no price";
  };
  const ShownUnit step = unit_of_step(chosen.expected_step_time);
  const ShownUnit run = unit_of_run(Seconds(tuned_figure(chosen, Goal::kTime) * share));
  const ShownUnit money{1, "USD"}, energy{3.6e6, "kWh"};
  const ShownUnit& ranked = goal == Goal::kTime ? run : goal == Goal::kRent ? money : energy;
  const auto shown = [&](double figure) {
    return as_shown(figure * share / ranked.size, kTunedDigits);
  };
  Table table{.columns = {"row", text_column("values"), "step",
                          count_text(1e12 * share) + " " + chosen.facts->unit,
                          goal == Goal::kEnergy ? "energy"
                          : owns_all            ? "owned cost"
                                                : "rent",
                          "vs best"},
              .wraps = true};
  if (tuning.compares_clusters) table.columns.emplace_back("owned cost");
  table.columns.push_back(
      text_column(tuning.options.shows_memory ? "memory without cache" : "remarks"));
  for (const TunedPrediction& tuned : tuning.predictions) {
    const bool is_chosen = table.rows.size() == *tuning.chosen;
    Table::Row& row = table.add_choice(table.rows.size() + 1, is_chosen,
                                       {tuned_text(tuning.fields, tuned.values)});
    row.need = is_chosen || tuned.figure == tuning.best ? Need::kEssential : Need::kMedium;
    if (!tuned.report) {
      row.cells.push_back(tuned.refused);
      continue;
    }
    const Report& report = *tuned.report;
    const std::string cost = tuned.owned_cost > Dollars(0) && !tuning.compares_clusters
                                 ? cost_text(tuned.owned_cost) + (owns_all ? "" : " owned")
                                 : cost_text(Dollars(tuned_figure(report, Goal::kRent)));
    row.cells.insert(row.cells.end(),
                     {step.text(report.expected_step_time.value()),
                      run.text(tuned_figure(report, Goal::kTime) * share, kTunedDigits),
                      goal == Goal::kTime ? cost : ranked.text(tuned.figure * share, kTunedDigits),
                      printed("%+.1f %%", 100 * (shown(tuned.figure) / shown(tuning.best) - 1))});
    if (tuning.compares_clusters) row.cells.push_back(cost_text(tuned.owned_cost));
    row.cells.push_back(remark(report, tuning.options.shows_memory));
  }
  return table;
}

void add_tuning_answer(Document& document, const Tuning& tuning) {
  const TunedPrediction& chosen = tuning.predictions[*tuning.chosen];
  document.title("Choose " + tuned_text(tuning.fields, chosen.values) + ": " +
                 expected_step_text(*chosen.report) + ".");
  document.gap();
  document.table(tuning_table(tuning));
  document.gap();
  document.paragraph(
      row_name(*tuning.chosen) +
      (chosen.figure == tuning.best
           ? " is the best."
           : printed(" is the first within %.3g %% of the best.", 100 * tuning.options.within)));
  for (const Note& note : tuning.notes) document.optional(Need::kHigh).paragraph(note.text);
  if (!tuning.fabrics && !tuning.compares_clusters)
    document.paragraph(std::string("Predictions do not cover the effect on the loss") +
                       (tuning.options.load ? "." : "; use --live to train with each value."));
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
    if (tuned.owned_cost > Dollars(0))
      json.member("owned_cost_per_trillion_tokens_usd", tuned.owned_cost.value());
    if (report.network_per_step > Dollars(0))
      json.member("network_per_trillion_tokens_usd", report.network_per_step.value() * steps);
    json.member("energy_per_trillion_tokens_j", report.energy_per_step.value() * steps);
    json.member("reserved_bytes", report.memory[report.fullest_stage].reserved.value());
    json.member("needed_bytes", needed_bytes(report).value());
    if (report.sites) json.member("sent_per_period_bytes", report.sites->sent.value());
    if (report.servers) json.member("staleness", report.servers->staleness);
  } else {
    json.member("refused", tuned.refused);
  }
  json.end_object();
}

}  // namespace

double tuned_figure(const Report& report, Goal goal) {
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

double needed_share(const Report& report) {
  return needed_bytes(report) / report.memory[report.fullest_stage].capacity;
}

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
  if (options.load) return tuning;
  if (differ_in_network_alone(networks)) {
    tuning.fabrics = compare_networks(std::move(networks), fields, all, std::nullopt);
    return tuning;
  }
  if (are_clusters_to_buy(networks))
    add_owned_clusters(tuning, compare_networks(networks, fields, all, std::nullopt));
  for (std::size_t i = 0; i < networks.size(); ++i)
    for (const Note& note : networks[i].notes)
      tuning.notes.push_back(
          assumption_note(note.code, row_name(i) + ": " + note.text + ".", note.fields));
  return tuning;
}

Document tuning_document(const Tuning& tuning, Detail detail) {
  Document document(detail);
  if (!tuning.chooses_network()) {
    add_tuning_answer(document, tuning);
    if (!tuning.fabrics || !document.shows(Detail::kVerbose)) return document;
    document.heading("By owned cost");
    add_fabrics_answer(document, *tuning.fabrics);
    add_fabric_details(document, *tuning.fabrics);
    return document;
  }
  document = fabrics_document(*tuning.fabrics, detail);
  if (!document.shows(Detail::kVerbose)) return document;
  document.heading("By " + std::string(name_of(tuning.options.goal)) + " alone");
  add_tuning_answer(document, tuning);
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
  write_list(json, "notes", note_texts(tuning.notes));
  json.end_object();
  return json.text();
}

}  // namespace stepcast
