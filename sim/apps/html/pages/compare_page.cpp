#include "sim/apps/html/pages/compare_page.h"

#include <fmt/format.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/apps/html/pages/document_page.h"
#include "sim/base/answer/plain_answer.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

std::string difference_text(Seconds a, Seconds b) {
  return b > Seconds(0) ? fmt::format("{:+.1f} %", 100 * (a / b - 1)) : "-";
}

Figures traced_part_figures(const TracedPart& part) {
  return {{"name", part.name},
          {"a_s", part.a},
          {"b_s", part.b},
          {"difference_s", part.off()},
          {"difference", part.b > Seconds(0) ? Datum(part.a / part.b - 1) : nullptr}};
}

void add_traced_parts(Document& document, const char* title, const std::vector<TracedPart>& parts) {
  if (parts.empty()) return;
  Table table{.columns = {number_column("A", 12), number_column("B", 11),
                          number_column("A - B", 11), "A / B - 1", text_column(title)},
              .indent = 0};
  for (const TracedPart& part : parts)
    table.add({to_text(part.a), to_text(part.b), to_text(part.off()),
               difference_text(part.a, part.b), part.name});
  document.gap();
  document.table(std::move(table));
}

/// Draws two stacked bars, the one for trace A above the one for trace B. `whole` is the time that
/// corresponds to the full width of the chart.
void add_bars(Page& page, const std::vector<TracedPart>& parts, Seconds whole) {
  std::vector<std::pair<std::string, std::vector<BarPart>>> bars{{"A", {}}, {"B", {}}};
  std::vector<std::pair<std::string, std::size_t>> colours;
  for (const TracedPart& part : parts) {
    const std::size_t colour = colours.size();
    bars[0].second.push_back({part.name, part.a / whole, colour});
    bars[1].second.push_back({part.name, part.b / whole, colour});
    colours.emplace_back(part.name, colour);
  }
  page.bars(bars, "share of the longer step");
  page.legend(colours);
}

void add_trace_charts(Page& page, const TraceComparison& comparison) {
  page.cards({{"step A", to_text(comparison.step_a), ""},
              {"step B", to_text(comparison.step_b), ""},
              {"A against B", difference_text(comparison.step_a, comparison.step_b), ""}});
  const Seconds longer = std::max(comparison.step_a, comparison.step_b);
  page.heading("Kernels");
  add_bars(page, comparison.classes, longer);
  page.heading("Waiting");
  add_bars(page, comparison.exposed, longer);
  page.heading("Times");
}

}  // namespace

Answer traces_answer(const std::string& a, const std::string& b,
                     const TraceComparison& comparison) {
  const TracedPart step{"step", comparison.step_a, comparison.step_b};
  const Figures parts = {{"phases", list_of(comparison.phases, traced_part_figures)},
                         {"classes", list_of(comparison.classes, traced_part_figures)},
                         {"exposed", list_of(comparison.exposed, traced_part_figures)},
                         {"worst", list_of(comparison.worst, traced_part_figures)}};
  const auto document = [&comparison, a, b, step](Detail detail) {
    Document text(detail);
    text.page_title("Two steps, op by op");
    text.verbatim(fmt::format("A  {}\nB  {}\n", a, b));
    text.subtitle(fmt::format("the same {} ops on {}; times are means over them", comparison.ops,
                              counted(static_cast<std::int64_t>(comparison.ranks), "rank")));
    text.figure("bars");
    if (!text.shows(Detail::kPage)) add_traced_parts(text, "", {step});
    add_traced_parts(text, "kernels by phase", comparison.phases);
    add_traced_parts(text, "kernels by class", comparison.classes);
    add_traced_parts(text, "waiting for", comparison.exposed);
    add_traced_parts(text, "most of the difference", comparison.worst);
    return text;
  };
  const Charts charts = {{"bars", [&](Page& page) { add_trace_charts(page, comparison); }}};
  const Figures of_step = traced_part_figures(step);
  return {.schema = "stepcast.compare/2",
          .figures = {{"a", a},
                      {"b", b},
                      {"ranks", comparison.ranks},
                      {"ops", comparison.ops},
                      {"step_time_a_s", step.a},
                      {"step_time_b_s", step.b},
                      {"difference_s", step.off()},
                      {"difference", of_step.at("difference")},
                      parts},
          .document = document,
          .page = [charts](const Document& text) { return document_page(text, charts); },
          .csv_rows =
              [=] {
                return rows_of_lists({{"step", std::vector{of_step}}, parts});
              }};
}

}  // namespace stepcast
