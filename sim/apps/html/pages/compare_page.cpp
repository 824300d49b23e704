#include "sim/apps/html/pages/compare_page.h"

#include <algorithm>
#include <utility>
#include <vector>

#include "sim/apps/html/pages/page.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/version.h"

namespace stepcast {
namespace {

std::string difference_text(Seconds a, Seconds b) {
  return b > Seconds(0) ? printed("%+.1f %%", 100 * (a / b - 1)) : "-";
}

void add_parts(Page& page, const char* title, const std::vector<TracedPart>& parts) {
  if (parts.empty()) return;
  page.heading(title);
  std::vector<TableRow> rows;
  for (const TracedPart& part : parts)
    rows.push_back({part.name, to_text(part.a), to_text(part.b), to_text(part.off()),
                    difference_text(part.a, part.b)});
  page.table({"", "A", "B", "A - B", "A / B - 1"}, rows);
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

}  // namespace

std::string compare_page(const std::string& a, const std::string& b,
                         const TraceComparison& comparison) {
  Page page("Two steps, op by op");
  page.paragraph("A: " + a);
  page.paragraph("B: " + b);
  page.paragraph(counted(static_cast<std::int64_t>(comparison.ops), "op") + " on " +
                 counted(static_cast<std::int64_t>(comparison.ranks), "rank") +
                 "; times are means over the ranks");
  page.cards({{"step A", to_text(comparison.step_a), ""},
              {"step B", to_text(comparison.step_b), ""},
              {"A against B", difference_text(comparison.step_a, comparison.step_b), ""}});
  const Seconds longer = std::max(comparison.step_a, comparison.step_b);
  page.heading("Kernels");
  add_bars(page, comparison.classes, longer);
  page.heading("Waiting");
  add_bars(page, comparison.exposed, longer);
  add_parts(page, "Most of the difference", comparison.worst);
  add_parts(page, "Kernels by phase", comparison.phases);
  add_parts(page, "Kernels by class", comparison.classes);
  add_parts(page, "Waiting for", comparison.exposed);
  page.paragraph("stepcast " + std::string(stepcast_version()));
  return page.text();
}

}  // namespace stepcast
