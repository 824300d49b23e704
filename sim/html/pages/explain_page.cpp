#include "sim/html/pages/explain_page.h"

#include <algorithm>

#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/version.h"
#include "sim/base/xml_text.h"
#include "sim/html/pages/page.h"
#include "sim/html/pages/time_axis.h"

namespace stepcast {
namespace {

constexpr int kNames = 210, kBarHeight = 26;

/// For each rate a bar from the step with the best value that it may have to the worst, around the
/// step as it is.
void add_tornado(Page& page, const Explanation& explanation) {
  double low = explanation.step_time.value(), high = low;
  for (const InputEffect& effect : explanation.inputs) {
    low = std::min(low, effect.fast.value());
    high = std::max(high, effect.slow.value());
  }
  const TimeAxis axis(low, high, kNames);
  const double middle = axis.x_of(explanation.step_time.value());
  std::string shapes;
  int y = 0;
  for (const InputEffect& effect : explanation.inputs) {
    const double fast = axis.x_of(effect.fast.value()), slow = axis.x_of(effect.slow.value());
    shapes += printed("<text x=\"0\" y=\"%d\">", y + 17) + xml_escaped(std::string(effect.name)) +
              "</text>\n";
    for (const auto& [from, to, colour] : {std::tuple(fast, middle, 2), {middle, slow, 1}})
      if (to > from)
        shapes += printed(
            "<rect x=\"%.1f\" y=\"%d\" width=\"%.1f\" height=\"%d\" fill=\"var(--c%d)\"/>\n", from,
            y + 3, to - from, kBarHeight - 6, colour);
    y += kBarHeight;
  }
  shapes += printed("<line class=\"limit\" x1=\"%.1f\" x2=\"%.1f\" y1=\"0\" y2=\"%d\"/>\n", middle,
                    middle, y) +
            axis.labels(y + 18);
  page.drawing(kDrawingWidth, y + 26, "step time at both ends of each factor's 90 % interval",
               shapes);
  page.legend({{"the factor at its best", 2}, {"at its worst", 1}});
}

}  // namespace

std::string explain_page(const Scenario& scenario, const Explanation& explanation) {
  Page page(scenario.name);
  page.paragraph(to_text(scenario.plan));
  page.cards({{"step time", to_text(explanation.step_time), bound_by_text(explanation)}});
  page.heading("What the step is bound by");
  add_tornado(page, explanation);
  std::vector<TableRow> rows;
  for (const InputEffect& effect : explanation.inputs)
    rows.push_back({std::string(effect.name), printed("%.1f %%", gain_of(effect.elasticity)),
                    to_text(effect.fast), to_text(effect.slow)});
  rows.push_back({"none of these", printed("%.1f %%", gain_of(explanation.other)), "", ""});
  page.table({"factor, varied alone", "step if 10 % faster", "at its best", "at its worst"}, rows);
  page.paragraph("Best and worst are the ends of each factor's 90 % interval. stepcast " +
                 std::string(stepcast_version()));
  return page.text();
}

}  // namespace stepcast
