#include "tools/cli/results/method_curves.h"

#include <fmt/format.h>

#include <algorithm>
#include <cmath>

#include "sim/apps/html/drawing/chart.h"
#include "sim/apps/html/pages/document_page.h"
#include "sim/base/answer/plain_answer.h"

namespace stepcast {
namespace {

std::int64_t smoothing_window(const MethodCurve& curve) {
  return std::max<std::int64_t>(1, std::ssize(curve.losses) / 20);
}

ChartPanel panel_of(const MethodCurves& curves, const std::string& x_label,
                    double (*x)(const MethodCurve& curve, std::size_t index)) {
  ChartPanel panel{.x_label = x_label, .y_label = "loss, measured", .curves = {}};
  for (const MethodCurve& method : curves.methods) {
    Curve& curve = panel.curves.emplace_back(Curve{.name = method.name, .points = {}});
    for (std::size_t i = 0; i < method.losses.size(); ++i)
      curve.points.emplace_back(x(method, i),
                                smoothed_loss(method, static_cast<std::int64_t>(i) + 1));
  }
  return panel;
}

Figures method_figures(const MethodCurve& curve, double common) {
  const std::int64_t steps = steps_to(curve, common);
  const double sent = curve.sent.back() / static_cast<double>(curve.sent.size());
  return {{"name", curve.name},
          {"measured_last_loss", finite_or_null(smoothed_loss(curve, std::ssize(curve.losses)))},
          {"measured_steps_to_common_loss", steps},
          {"measured_sent_per_step_bytes", Bytes(static_cast<std::int64_t>(sent))},
          {"expected_step_time_s", curve.step},
          curve.prediction,
          {"predicted_time_to_common_loss_s", curve.step * static_cast<double>(steps)},
          {"measured_losses", list_of(curve.losses, finite_or_null)},
          {"measured_sent_bytes_per_rank", curve.sent},
          row_name(curve.name)};
}

Document methods_document(const MethodCurves& curves, const std::vector<Figures>& rows,
                          Detail detail) {
  const double common = common_loss(curves);
  const std::string target = fmt::format("to {:.4g}", common);
  const auto line = [](const auto&... cells) {
    return fmt::format("{:24} {:>10} {:>10} {:>12} | {:>12} {:>12}\n", cells...);
  };
  std::string text = fmt::format("# {}\nmeasured:  {}\nsimulated: {}\n\n", curves.name,
                                 curves.measured_on, curves.predicted_for);
  text += line("", "measured", "measured", "measured", "simulated", "simulated");
  text += line("method", "last loss", target, "sent/step", "step", target);
  for (const Figures& row : rows)
    text +=
        line(row.name, fmt::format("{:.4f}", row.at("measured_last_loss").number().value_or(NAN)),
             row.at("measured_steps_to_common_loss").text() + " steps",
             row.at("measured_sent_per_step_bytes").text(), row.at("expected_step_time_s").text(),
             row.at("predicted_time_to_common_loss_s").text());
  text += fmt::format(
      "\nLosses are means over {} steps; all methods reach {:.4g}. They are the small model's "
      "losses: the "
      "simulation\npredicts step times on the cluster, not how the large model would converge.\n",
      smoothing_window(curves.methods.front()), common);
  Document document = verbatim_document(curves.name, text)(detail);
  document.figure("losses");
  return document;
}

std::vector<Figures> method_step_rows(const MethodCurves& curves) {
  std::vector<Figures> rows;
  for (const MethodCurve& curve : curves.methods)
    for (std::size_t i = 0; i < curve.losses.size(); ++i)
      rows.push_back({{"method", curve.name},
                      {"step", i + 1},
                      {"measured_loss", finite_or_null(curve.losses[i])},
                      {"measured_bytes_sent_per_rank", curve.sent[i]},
                      {"predicted_s", curve.step * static_cast<double>(i + 1)},
                      row_name(curve.name)});
  return rows;
}

}  // namespace

double smoothed_loss(const MethodCurve& curve, std::int64_t step) {
  const std::int64_t first = std::max<std::int64_t>(0, step - smoothing_window(curve));
  double sum = 0;
  for (std::int64_t i = first; i < step; ++i) sum += curve.losses[static_cast<std::size_t>(i)];
  return sum / static_cast<double>(step - first);
}

double common_loss(const MethodCurves& curves) {
  double highest = 0;
  for (const MethodCurve& curve : curves.methods) {
    double lowest = smoothed_loss(curve, 1);
    for (std::int64_t step = 2; step <= std::ssize(curve.losses); ++step)
      lowest = std::min(lowest, smoothed_loss(curve, step));
    highest = std::max(highest, lowest);
  }
  return highest;
}

std::int64_t steps_to(const MethodCurve& curve, double loss) {
  for (std::int64_t step = 1; step <= std::ssize(curve.losses); ++step)
    if (smoothed_loss(curve, step) <= loss) return step;
  return 0;
}

Answer methods_answer(const MethodCurves& curves) {
  const double common = common_loss(curves);
  const std::vector<Figures> rows = list_of(
      curves.methods, [&](const MethodCurve& curve) { return method_figures(curve, common); });
  const auto add_losses = [&](Page& page) {
    for (const ChartPanel& panel : methods_panels(curves))
      page.picture(chart_svg(curves.name, {panel}), "loss of each method by " + panel.x_label);
  };
  return {
      .schema = "stepcast.methods/2",
      .figures = {{"name", curves.name},
                  {"measured_on", curves.measured_on},
                  {"predicted_for", curves.predicted_for},
                  {"common_loss", finite_or_null(common)},
                  {"methods", rows}},
      .document = [&curves, rows](Detail detail) { return methods_document(curves, rows, detail); },
      .page =
          [=](const Document& text) {
            return document_page(text, {{"losses", add_losses}});
          },
      .csv_rows = [&] { return method_step_rows(curves); }};
}

std::vector<ChartPanel> methods_panels(const MethodCurves& curves) {
  return {panel_of(curves, "steps, measured",
                   [](const MethodCurve&, std::size_t i) { return static_cast<double>(i + 1); }),
          panel_of(curves, "bytes that a rank sent, measured",
                   [](const MethodCurve& curve, std::size_t i) { return curve.sent[i]; }),
          panel_of(curves, "seconds, simulated for " + curves.predicted_for,
                   [](const MethodCurve& curve, std::size_t i) {
                     return curve.step.value() * static_cast<double>(i + 1);
                   })};
}

std::string methods_svg(const MethodCurves& curves) {
  return chart_svg(curves.name + ": losses of " + curves.measured_on, methods_panels(curves));
}

}  // namespace stepcast
