// A chart of choices by their duration and cost, against a deadline and a budget.
#pragma once

#include <optional>
#include <string>
#include <vector>

#include "sim/html/pages/page.h"

namespace stepcast {

/// The duration and the cost of a training run. Both must be finite and positive.
struct TimeAndCost {
  double seconds = 0, usd = 0;
};

struct ChartedChoice {
  std::size_t row = 0;  ///< its number in the page's table
  std::string name;
  TimeAndCost expected;
  std::size_t colour = 0;
};

struct TradeoffChart {
  std::vector<ChartedChoice> choices = {};  ///< the best one first; at least one
  TimeAndCost low, high;                    ///< the range of the first choice
  std::optional<double> deadline_seconds = {}, budget_usd = {};
};

/// Adds the chart, with logarithmic axes. A limit far from all choices is not drawn. The chart is
/// laid out for a wide and for a narrow column, and its style shows the one that fits.
void add_tradeoff_chart(Page& page, const TradeoffChart& chart);

}  // namespace stepcast
