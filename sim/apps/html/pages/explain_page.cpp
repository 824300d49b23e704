#include "sim/apps/html/pages/explain_page.h"

#include <algorithm>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/apps/html/pages/plot.h"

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
    shapes += svg_text(row.is_link ? 16 : 0, y + 15, row.label);
    for (const auto& [from, to, colour] : {std::tuple(fast, middle, 2U), {middle, slow, 1U}})
      if (to > from) shapes += svg_bar(from, y + 3, to - from, kBarHeight - 6, colour, row.label);
    y += kBarHeight;
  }
  shapes += svg_line(middle, 0, middle, y, "class=\"limit\"") + axis.labels(y, "step time");
  page.drawing(kDrawingWidth, y + kAxisHeight,
               "step time at both ends of each factor's 90 % interval", shapes);
  page.legend({{"the factor at its best", 2}, {"at its worst", 1}});
}

}  // namespace

std::string explain_page(const Document& document, const Explanation& explanation) {
  return document_page(document,
                       {{"tornado", [&](Page& page) { add_tornado(page, explanation); }}});
}

}  // namespace stepcast
