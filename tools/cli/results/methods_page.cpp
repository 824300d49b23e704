#include "tools/cli/results/methods_page.h"

#include "sim/apps/html/pages/page.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/human_text.h"
#include "sim/base/version.h"

namespace stepcast {

std::string methods_page(const MethodCurves& curves) {
  Page page(curves.name);
  page.paragraph("Losses and bytes are measured: " + curves.measured_on +
                 ". Times are simulated: " + curves.predicted_for +
                 ". The losses do not predict how the large model would converge.");
  const double common = common_loss(curves);
  std::vector<TableRow> rows;
  for (const MethodCurve& curve : curves.methods) {
    const std::int64_t steps = steps_to(curve, common);
    const double sent = curve.sent.back() / static_cast<double>(curve.sent.size());
    rows.push_back({curve.name, printed("%.4f", smoothed_loss(curve, std::ssize(curve.losses))),
                    std::to_string(steps), to_text(Bytes(static_cast<std::int64_t>(sent))),
                    to_text(curve.step), duration_text(curve.step * static_cast<double>(steps))});
  }
  page.table({"method", "last loss", printed("steps to loss %.4g", common), "sent per step",
              "step time", printed("time to loss %.4g", common)},
             rows);
  for (const ChartPanel& panel : methods_panels(curves))
    page.picture(chart_svg(curves.name, {panel}), "loss of each method by " + panel.x_label);
  page.paragraph("stepcast " + std::string(stepcast_version()));
  return page.text();
}

}  // namespace stepcast
