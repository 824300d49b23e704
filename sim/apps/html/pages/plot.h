// A plot with seconds or steps on the x axis and any quantity on the y axis.
#pragma once

#include <functional>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "sim/apps/html/pages/page.h"
#include "sim/base/text/shown_unit.h"

namespace stepcast {

// The horizontal time axis of a drawing: maps seconds to x coordinates and draws tick labels.

/// Returns a convenient unit, from microseconds to days, for displaying a duration of `seconds`.
ShownUnit time_unit_for(double seconds);

class TimeAxis {
 public:
  /// Maps the time interval [low, high], in seconds, onto the x coordinates from `left` to the
  /// right edge of the drawing. With `unit`, the axis shows another quantity, such as steps.
  TimeAxis(double low, double high, int left, const std::optional<ShownUnit>& unit = {});

  double x_of(double seconds) const;
  /// Returns the SVG of the tick labels and the axis title, which occupy kAxisHeight pixels below
  /// `y`.
  std::string labels(int y, const std::string& title) const;

 private:
  int left_;
  ShownUnit unit_;
  std::vector<double> ticks_;  ///< the tick values, in multiples of `unit_`
};

class Plot {
 public:
  struct Range {
    double low = 0, high = 0;
  };
  struct Titles {
    std::string x, y;
    std::optional<ShownUnit> x_unit = {};  ///< set if the x values are not seconds
  };
  /// Creates an empty plot with the x range `seconds` and the y range `figures`. Both axes end at
  /// round numbers; `label` formats a y value.
  Plot(Range seconds, Range figures, const std::function<std::string(double)>& label,
       const Titles& titles);

  /// Draws a dot at x = `seconds` and y = `figure`, with the tooltip `name`. `mark` is a short
  /// label next to the dot. The label is moved to the right if it would overlap an earlier one.
  void dot(double seconds, double figure, std::size_t colour, const std::string& name,
           const std::string& mark = "");
  /// Draws a curve through (seconds, y value) points.
  void curve(const std::vector<std::pair<double, double>>& points);
  void limit(double figure);
  /// Shades the y range `figures` over the whole width.
  void band(Range figures, std::size_t colour);
  /// Draws a small dot with the tooltip `name`. A value above the y axis becomes a triangle at the
  /// top edge.
  void marker(double x, double figure, std::size_t colour, const std::string& name);
  /// Draws a vertical line at `x`, with `label` beside its lower end.
  void event(double x, std::size_t colour, const std::string& label = "");
  /// Returns the value at the upper end of the y axis.
  double top() const { return ticks_.back(); }
  void add_to(Page& page, const std::string& title) const;

 private:
  double y_of(double figure) const;
  void across(const char* style, double figure);

  TimeAxis axis_;
  std::vector<double> ticks_;
  std::string shapes_, mark_shapes_;
  struct Mark {
    double left = 0, right = 0, y = 0;
  };
  std::vector<Mark> marks_;
};

/// Returns an axis range that covers `values` with a margin, so that dots are spread out and none
/// lies on an edge. There must be at least one value, and none may be negative.
Plot::Range range_around(const std::vector<double>& values);

/// Formats a fraction as an axis label: "25 %".
std::string share_label(double share);
/// Formats an amount of money as an axis label without a unit: "704,000", "12.5 M".
std::string money_label(double dollars);

}  // namespace stepcast
