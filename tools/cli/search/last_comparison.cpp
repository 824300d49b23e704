#include "tools/cli/search/last_comparison.h"

#include <optional>
#include <utility>

#include "sim/apps/choose/offers/offer_files.h"
#include "sim/apps/choose/offers/offers_answer.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/html/pages/offers_page.h"
#include "sim/base/copy_json.h"
#include "tools/cli/common/output_arguments.h"
#include "tools/cli/serve/page_arguments.h"

namespace stepcast::cli {
namespace {

struct DatedComparison {
  OfferComparison comparison;
  std::chrono::year_month_day today;
};

std::optional<DatedComparison> g_kept_comparison;
std::vector<ScenarioSource> g_kept_rows;

Offer offer_at_price(Offer offer, const JsonValue& price) {
  if (price.is_null()) {
    Offer listed = offer_of_topology(offer.topology, find_library());
    listed.name = offer.name;
    listed.max_gpus = offer.max_gpus;
    return listed;
  }
  // Record quotes.csv as the price's source, so that the result matches a new search from the web
  // page, which passes its prices in a file of that name.
  set_quoted_price(offer, DollarsPerHour(quoted_price(offer.name, json_or_text(price))),
                   "quotes.csv");
  return offer;
}

}  // namespace

void keep_rows(std::vector<ScenarioSource> rows) { g_kept_rows = std::move(rows); }

std::string scenario_of_kept_row(std::int64_t row) {
  if (row < 1 || row > std::ssize(g_kept_rows)) return "";
  return saved_scenario(g_kept_rows[static_cast<std::size_t>(row - 1)], find_library());
}

void keep_comparison(OfferComparison comparison, std::chrono::year_month_day today) {
  g_kept_comparison = {std::move(comparison), today};
}

std::string reprice_kept_comparison(const JsonValue& prices) {
  if (!g_kept_comparison)
    throw Error(ErrorKind::kUsage, "prices need an earlier comparison of clusters");
  const auto& [searched, today] = *g_kept_comparison;
  std::vector<Offer> offers = searched.offers;
  for (Offer& offer : offers)
    if (const auto price = prices.member(offer.topology)) offer = offer_at_price(offer, *price);
  const OfferComparison comparison = repriced(searched, std::move(offers));
  return json_text(Figures{{"output", to_json(offers_answer(comparison, today))},
                           {"report", offers_page(comparison, today, {})}});
}

}  // namespace stepcast::cli
