#include "sim/apps/html/pages/explain_page.h"

#include <algorithm>

#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/time_axis.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/xml_text.h"

namespace stepcast {
namespace {

constexpr int kNames = 210, kBarHeight = 22;

/// Draws the tornado chart. Each uncertain input, such as a link's bandwidth, gets a bar around the
/// predicted step time. The bar spans the step times at the two ends of that input's 90 % interval.
void add_tornado(Page& page, const Explanation& explanation) {
  double low = explanation.step_time.value(), high = low;
  const std::vector<ExplanationRow> rows = explanation_rows(explanation);
  for (const ExplanationRow& row : rows) {
    low = std::min(low, row.effect->fast.value());
    high = std::max(high, row.effect->slow.value());
  }
  const TimeAxis axis(low, high, kNames);
  const double middle = axis.x_of(explanation.step_time.value());
  std::string shapes;
  int y = 0;
  for (const ExplanationRow& row : rows) {
    const InputEffect& effect = *row.effect;
    const double fast = axis.x_of(effect.fast.value()), slow = axis.x_of(effect.slow.value());
    shapes += printed("<text x=\"%d\" y=\"%d\">", row.is_link ? 16 : 0, y + 15) +
              xml_escaped(row.label) + "</text>\n";
    for (const auto& [from, to, colour] : {std::tuple(fast, middle, 2), {middle, slow, 1}})
      if (to > from)
        shapes += printed(
            "<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"var(--c%d)\"/>\n", from,
            y + 3, to - from, kBarHeight - 6, colour);
    y += kBarHeight;
  }
  shapes += printed("<line class=\"limit\" x1=\"%.1f\" x2=\"%.1f\" y1=\"0\" y2=\"%d\"/>\n", middle,
                    middle, y) +
            axis.labels(y, "step time");
  page.drawing(kDrawingWidth, y + kAxisHeight,
               "step time at both ends of each factor's 90 % interval", shapes);
  page.legend({{"the factor at its best", 2}, {"at its worst", 1}});
}

}  // namespace

std::string explain_page(const Scenario& scenario, const Explanation& explanation) {
  return document_page(explanation_document(scenario, explanation, Detail::kPage),
                       {{"tornado", [&](Page& page) { add_tornado(page, explanation); }}});
}

}  // namespace stepcast
