#include "sim/apps/choose/offers/estimated_rows.h"

#include <algorithm>
#include <vector>

#include "sim/apps/choose/offers/choice_notes.h"
#include "sim/base/text/english_list.h"

namespace stepcast {
namespace {

/// Formats ascending row numbers, as in "2, 4 to 6 and 9".
std::string row_numbers_text(const std::vector<std::size_t>& rows) {
  std::vector<std::string> items;
  for (std::size_t first = 0, last = 0; first < rows.size(); first = ++last) {
    while (last + 1 < rows.size() && rows[last + 1] == rows[last] + 1) ++last;
    if (last == first + 1) last = first;
    items.push_back(std::to_string(rows[first]) +
                    (last > first ? " to " + std::to_string(rows[last]) : ""));
  }
  return joined_with_and(items);
}

}  // namespace

bool is_estimated(const ClusterAnswer& answer) {
  const auto fact = std::ranges::find(answer.origin, kEstimatedKey, &Fact::key);
  return fact != answer.origin.end() && std::get<bool>(fact->value);
}

std::string estimated_rows_text(const OfferComparison& comparison) {
  std::vector<std::size_t> rows;
  for (const PricedPlan& plan : comparison.plans)
    if (plan.refused.empty() && is_estimated(comparison.answers[plan.answer]))
      rows.push_back(row_of(comparison, plan));
  if (rows.empty()) return "";
  return (rows.size() == 1 ? "Row " : "Rows ") + row_numbers_text(rows) +
         (rows.size() == 1 ? " is" : " are") +
         " estimated from a capture for other GPUs. Saving such a row captures it.";
}

}  // namespace stepcast
