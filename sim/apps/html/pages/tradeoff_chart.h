// Draws a scatter plot of the duration and cost of candidate training configurations ("choices"),
// with lines for the deadline and the budget.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/apps/html/pages/page.h"

namespace stepcast {

/// The duration and the cost of a training run. Both must be finite and positive.
struct TimeAndCost {
  double seconds = 0, usd = 0;
};

struct ChartedChoice {
  std::size_t row = 0;  ///< the row number of this choice in the page's table
  std::string name;
  TimeAndCost expected;
  std::size_t colour = 0;
};

struct TradeoffChart {
  std::vector<ChartedChoice> choices = {};  ///< must not be empty; the best choice comes first
  TimeAndCost low, high;  ///< the uncertainty interval of choices[0], drawn as error bars
  std::optional<double> deadline_seconds = {}, budget_usd = {};
};

/// Adds the chart to the page, with logarithmic axes. A deadline or budget that is far from all
/// plotted points is not drawn. The page gets a wide and a narrow version of the chart, and CSS
/// displays the version that fits.
void add_tradeoff_chart(Page& page, const TradeoffChart& chart);

}  // namespace stepcast
