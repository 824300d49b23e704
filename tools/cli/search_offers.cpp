#include "tools/cli/search_offers.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "sim/html/pages/offers_page.h"
#include "sim/offers/offer_files.h"
#include "sim/offers/offers_text.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

std::chrono::year_month_day day_of(const std::string& text) {
  if (text.empty()) return std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now());
  if (const auto date = parse_date(text)) return *date;
  throw Error(ErrorKind::kUsage, "--today " + text + ": expected a date such as 2026-06-01");
}

}  // namespace

int search_offers(OfferQuestion question, const OfferArguments& arguments, bool json,
                  const std::string& csv, const std::string& page) {
  const auto today = day_of(arguments.today);
  const Library library = find_library();
  const auto warn = [](const std::string& line) { std::fprintf(stderr, "%s\n", line.c_str()); };
  for (const std::string& file : arguments.files)
    for (Offer& offer : load_offers(file, warn)) question.offers.push_back(std::move(offer));
  for (const std::string& topology : arguments.topologies)
    question.offers.push_back(offer_of_topology(topology, library));
  OfferComparison comparison;
  {
    Activity activity("searching");
    question.now = [&](const std::string& cluster) { activity.now("searching " + cluster); };
    comparison = compare_offers(question, library);
  }
  print(json ? offers_json(comparison) : offers_table(comparison, today));
  if (!csv.empty()) write_output(csv, offers_csv(comparison));
  if (!page.empty()) write_output(page, offers_page(comparison, today));
  const bool any = std::ranges::any_of(comparison.plans, &std::string::empty, &PricedPlan::refused);
  return any ? 0 : static_cast<int>(ErrorKind::kInfeasible);
}

}  // namespace stepcast::cli
