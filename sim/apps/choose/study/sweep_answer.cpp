// The answer of a sweep: its table, its sentences, and the three layouts of its JSON.
#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <set>

#include "sim/apps/choose/offers/fabric_text.h"
#include "sim/apps/choose/search/economies.h"
#include "sim/apps/choose/study/sweep.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/text/shown_unit.h"

namespace stepcast {
namespace {

/// The significant digits of the goal's column. Its percentages follow from the rounded values.
constexpr int kGoalDigits = 4;

Figures value_figures(const JobSweep& sweep, const SweepRow& row) {
  Figures values;
  for (std::size_t f = 0; f < row.values.size(); ++f)
    values.add(sweep.fields[f].name, row.values[f]);
  return {{"values", values}};
}

/// Returns each row's values and answer. A study has the answer in an object, unless `is_flat`.
std::vector<Figures> rows_figures(const JobSweep& sweep, bool is_flat) {
  const std::string key = sweep.compared_keys().of(sweep.goal);
  std::vector<Figures> rows;
  for (const SweepRow& row : sweep.rows) {
    const std::string name = tuned_text(sweep.fields, row.values);
    const std::optional<double> figure = row.number(key);
    Figures& figures = rows.emplace_back(Figures{
        value_figures(sweep, row),
        {"row", rows.size() + 1},
        {sweep.study ? "question" : "label", name},
        {"refused", when(!row.answer, row.failure.empty() ? "not answered yet" : row.failure)},
        row_name(name),
        noted(row.notes)});
    if (!is_flat) figures.add("answer", row.answer ? Datum(*row.answer) : nullptr);
    if (is_flat) figures.add({Datum(row.answer)});
    if (sweep.best && figure)
      figures.add("relative_to_best", *figure / *sweep.rows[*sweep.best].number(key));
  }
  return rows;
}

/// Returns a row for the CSV, which begins with a column for each varied field. A varied model
/// keeps the user's name for it, which a refused row has too.
Figures flat_row(const Figures& row) {
  Figures flat = {row.at("values")};
  for (const Figure& figure : row.all())
    if (figure.key != "values") flat.add({figure.key == "answer" ? Figure(figure.value) : figure});
  if (const Datum model = row.at("values.model"); !model.is_absent()) flat.add("model", model);
  return flat;
}

/// Returns the row whose figures decide the units of the table, or null if no row has figures.
const SweepRow* typical_row(const JobSweep& sweep) {
  const auto row = std::ranges::find_if(sweep.rows, [](const SweepRow& one) {
    return one.number("expected_step_time_s").has_value();
  });
  return sweep.chosen ? &sweep.rows[*sweep.chosen] : row != sweep.rows.end() ? &*row : nullptr;
}

/// Returns the columns after the rows' values. The first two are the step and the time to train.
std::vector<FigureColumn> figure_columns(const JobSweep& sweep, const SweepRow& typical) {
  const ComparedKeys keys = sweep.compared_keys();
  std::set<std::string> units;
  for (const SweepRow& row : sweep.rows)
    if (row.number(keys.time))
      units.insert(row.answer->at("unit").is_absent() ? "tokens" : row.answer->at("unit").text());
  // Without a run, costs are shown per 10^12 tokens, or per 10^9 samples.
  const double share = keys.is_of_run || units.contains("tokens") ? 1 : 1e-3;
  const ShownUnit step = unit_of_step(Seconds(*typical.number("expected_step_time_s")));
  const ShownUnit time = unit_of_run(Seconds(*typical.number(keys.time) * share));
  const ShownUnit ranked = sweep.goal == Goal::kTime   ? time
                           : sweep.goal == Goal::kRent ? ShownUnit{1, "USD"}
                                                       : ShownUnit{3.6e6, "kWh"};
  const auto in = [=](const ShownUnit& unit) {
    return [=](double value) { return unit.text(value * share, kGoalDigits); };
  };
  const auto money = [=](double usd) { return money_text(Dollars(usd * share)); };
  std::vector<FigureColumn> columns = {
      {"expected_step_time_s", "step", [=](double seconds) { return step.text(seconds); }},
      {keys.time,
       keys.is_of_run
           ? "whole run"
           : fmt::format("per {} {}", count_text(1e12 * share), fmt::join(units, " or ")),
       in(time)},
      sweep.goal == Goal::kTime
          ? FigureColumn{keys.rent, "rent", money}
          : FigureColumn{keys.of(sweep.goal), std::string(name_of(sweep.goal)), in(ranked)}};
  if (sweep.best) {
    const auto shown = [=](double value) {
      return as_shown(value * share / ranked.size, kGoalDigits);
    };
    const double best = shown(*sweep.rows[*sweep.best].number(keys.of(sweep.goal)));
    columns.push_back({keys.of(sweep.goal), "vs best",
                       [=](double value) { return signed_percent(shown(value) / best - 1); }});
  }
  columns.push_back(sweep.compares_clusters && keys.is_of_run
                        ? FigureColumn{"owned_cost_per_trillion_tokens_usd", "owned, 1 T", money}
                        : FigureColumn{keys.owned_cost, "owned cost", money});
  columns.push_back(
      {"network_price_usd", "network", [](double usd) { return money_text(Dollars(usd)); }});
  if (sweep.capture) columns.push_back({"needed_bytes", "memory without cache"});
  const auto has_other_batch = [&](const SweepRow& row) {
    const std::optional<double> batch = row.number("global_batch_size");
    return batch && batch != typical.number("global_batch_size");
  };
  if (sweep.chosen && !sweep.capture && std::ranges::any_of(sweep.rows, has_other_batch) &&
      std::ranges::count(sweep.fields, "training.global_batch_size", &TunedField::name) == 0)
    columns.push_back({"global_batch_size", "batch"});
  return columns;
}

Table sweep_table(const JobSweep& sweep, const Document& document) {
  const SweepRow* const typical = typical_row(sweep);
  std::vector<FigureColumn> columns;
  if (typical != nullptr) columns = figure_columns(sweep, *typical);
  columns.insert(columns.begin(), {sweep.study ? "question" : "label", "values"});
  const std::vector<Figures> rows = rows_figures(sweep, true);
  const char* const plan = document.shows(Detail::kVerbose) ? "plan_text" : "plan_summary";
  Table table = variant_table(
      rows, columns, sweep.chosen,
      sweep.is_plan_searched ? FigureColumn{plan, "plan"} : FigureColumn{"remarks", "remarks"});
  table.wraps = !sweep.study;
  table.notes_title = "settings";
  for (std::size_t i = 0; i < rows.size(); ++i) {
    if (!sweep.best || i == sweep.best) table.rows[i].need = Need::kEssential;
    if (const Datum settings = rows[i].at("settings"); settings.list() != nullptr)
      table.rows[i].notes = {"with" + set_options(list_of(*settings.list(), &Datum::text))};
  }
  return table;
}

std::string sweep_title(const JobSweep& sweep) {
  if (sweep.study)
    return fmt::format("{}: {}", *sweep.study, counted(std::ssize(sweep.rows), "variant"));
  if (!sweep.chosen) return "The rows are different jobs, so none is chosen.";
  const SweepRow& row = sweep.rows[*sweep.chosen];
  const double step = *row.number("expected_step_time_s");
  const ShownUnit unit = unit_of_step(Seconds(step));
  return fmt::format("Choose {}: {} per step {}.", tuned_text(sweep.fields, row.values),
                     unit.text(step),
                     unit.likely(*row.number("step_time_p10_s"), *row.number("step_time_p90_s")));
}

void add_rows(Document& document, const JobSweep& sweep) {
  document.title(sweep_title(sweep));
  document.gap();
  document.table(sweep_table(sweep, document));
  document.gap();
  if (sweep.chosen)
    document.paragraph(sweep.chosen == sweep.best
                           ? fmt::format("Row {} is the best.", *sweep.chosen + 1)
                           : fmt::format("Row {} is the first within {:.3g} % of the best that no "
                                         "other row clearly beats.",
                                         *sweep.chosen + 1, 100 * sweep.within));
  for (const Note& note : sweep.notes)
    if (note.kind != Note::Kind::kWarning) document.optional(Need::kHigh).paragraph(note.text);
  for (std::size_t i = 0; i < sweep.rows.size() && !sweep.chooses_network(); ++i)
    for (const Note& note : sweep.rows[i].notes)
      document.optional(Need::kHigh).paragraph(fmt::format("Row {}: {}.", i + 1, note.text));
  if (sweep.chosen && !sweep.fabrics && !sweep.compares_clusters)
    document.paragraph(fmt::format(
        "Predictions do not cover the effect on the loss{}.",
        sweep.capture || sweep.is_plan_searched ? "" : "; use --live to train with each value"));
}

Document sweep_document(const JobSweep& sweep, Detail detail) {
  Document document(detail);
  if (!sweep.chooses_network())
    add_rows(document, sweep);
  else if (sweep.compared_keys().is_of_run)
    add_fabrics_answer(document, *sweep.fabrics, {figure_columns(sweep, *typical_row(sweep))[1]});
  else
    add_fabrics_answer(document, *sweep.fabrics);
  const auto has_searched_plan = [](const SweepRow& row) {
    return std::ranges::contains(row.notes, "searched_plan", &Note::code);
  };
  document.paragraph(sweep.is_plan_searched ? "The plan was searched for each row."
                     : sweep.capture        ? "The script's plan was kept."
                     : sweep.job_of || std::ranges::any_of(sweep.rows, has_searched_plan)
                         ? "Each row has its default plan; stepcast search --vary finds the best."
                         : "The plan was kept; stepcast search --vary searches it for each row.");
  if (!sweep.fabrics || !document.shows(Detail::kVerbose)) return document;
  document.begin_details();
  if (sweep.compares_clusters) {
    document.heading("By owned cost");
    add_fabrics_answer(document, *sweep.fabrics);
  } else {
    const std::string title = fabrics_title(*sweep.fabrics);
    document.shows(Detail::kPage) ? document.heading(title) : document.title(title);
  }
  add_fabric_details(document, *sweep.fabrics);
  if (sweep.compares_clusters || sweep.is_plan_searched) return document;
  document.heading(fmt::format("By {} alone", name_of(sweep.goal)));
  add_rows(document, sweep);
  return document;
}

}  // namespace

Answer sweep_answer(const JobSweep& sweep) {
  Answer answer{.schema = "stepcast.networks/2",
                .figures = {{"is_plan_searched", sweep.is_plan_searched},
                            {"has_different_jobs", sweep.has_different_jobs},
                            noted(sweep.notes)},
                .rows = "networks.candidates",
                .document = [&](Detail detail) { return sweep_document(sweep, detail); },
                .csv_row = fabric_csv_row};
  if (sweep.study) {
    answer.schema = "stepcast.study/2";
    answer.rows = "answers";
    answer.csv_row = flat_row;
    answer.figures.add({{"name", *sweep.study}, {"answers", rows_figures(sweep, false)}});
  } else if (!sweep.fabrics || !sweep.is_plan_searched) {
    answer.schema = "stepcast.tuning/2";
    answer.rows = "predictions";
    answer.csv_row = flat_row;
    answer.figures.add({{"scenario", when(sweep.jobs.size() == 1, sweep.jobs.front().scenario)},
                        {"goal", name_of(sweep.goal)},
                        {"within", sweep.within},
                        {"predictions", rows_figures(sweep, true)},
                        {"chosen", sweep.chosen},
                        {"chooses_network", sweep.chooses_network()}});
  }
  if (!sweep.fabrics) return answer;
  const auto further = [&](const SweepRow& row) {
    return Figures{value_figures(sweep, row), {"settings", row.answer->at("settings")}};
  };
  answer.figures.add("networks", fabrics_figures(*sweep.fabrics, list_of(sweep.rows, further)));
  return answer;
}

}  // namespace stepcast
