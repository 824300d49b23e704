// stepcast search with limits or offers: the cluster and the number of its GPUs.
#include <algorithm>
#include <charconv>
#include <cstdio>
#include <functional>
#include <utility>

#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/base/text/text_wrap.h"
#include "sim/html/pages/offers_page.h"
#include "sim/offers/offer_files.h"
#include "sim/offers/offer_networks.h"
#include "sim/offers/offers_text.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/topology/device_labels.h"
#include "tools/cli/capture/recapture.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {
namespace {

/// Without any limit, the cheapest choice would be the fewest GPUs that fit, for years.
constexpr const char* kAssumedDeadline = "90d";

/// Returns --today, or the system's date.
std::chrono::year_month_day date_of(const SearchArguments& arguments) {
  const std::string& today = arguments.today;
  if (today.empty()) return std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now());
  if (const auto day = parse_date(today)) return *day;
  throw Error(ErrorKind::kUsage, "--today " + today + ": expected a date such as 2026-06-01");
}

/// Reads a duration such as "60d" or "2 weeks", or a date after `today`.
Seconds deadline_of(const std::string& text, std::chrono::year_month_day today) {
  constexpr double kSecondsPerDay = 86400;
  constexpr std::pair<std::string_view, double> kDaysPerUnit[] = {
      {"min minute minutes", 1.0 / 1440},
      {"h hr hrs hour hours", 1.0 / 24},
      {"d day days", 1},
      {"w week weeks", 7},
      {"mo month months", 30},
      {"y year years", 365}};
  double days = 0;
  if (const auto date = parse_date(text)) {
    days =
        static_cast<double>((std::chrono::sys_days(*date) - std::chrono::sys_days(today)).count());
  } else {
    double number = 0;
    std::string_view unit = std::from_chars(text.data(), text.data() + text.size(), number).ptr;
    if (unit.starts_with(' ')) unit.remove_prefix(1);
    for (const auto& [names, size] : kDaysPerUnit)
      if (is_listed(unit, names)) days = number * size;
  }
  if (days * kSecondsPerDay >= 1 && days <= 36500) return Seconds(days * kSecondsPerDay);
  throw Error(ErrorKind::kUsage,
              "--deadline " + text +
                  ": expected a duration with a unit, such as 90min, 12h, 60d, 8w or 3mo, "
                  "of at most 100 years, or a date after " +
                  stepcast::to_text(today));
}

/// `prices` is the text of --price, which has a price for each of --topologies or is empty.
std::vector<Offer> named_offers(const SearchArguments& arguments, const std::string& prices,
                                const Library& library, std::vector<std::string>& warnings) {
  std::vector<Offer> offers;
  const auto warn = [&](const std::string& line) {
    std::fputs(wrap_text(line, 0).c_str(), stderr);
    warnings.push_back(line);
  };
  for (const std::string& file : arguments.offers)
    for (Offer& offer : load_offers(file, library, warn)) {
      require_topology_of(offer, library);
      apply_stated_network(offer, library, warn);
      offers.push_back(std::move(offer));
    }
  std::vector<double> quotes;
  for (const std::string& price : split_at(prices, ","))
    quotes.push_back(hourly_price(price).value_or(0));
  if (!prices.empty() &&
      (quotes.size() != arguments.topologies.size() ||
       !std::ranges::all_of(quotes, [](double quote) { return quote > 0 && quote < 1e6; })))
    throw Error(ErrorKind::kUsage,
                "--price " + prices +
                    ": a comparison needs a positive price for each of its topologies, as in "
                    "--topologies h100,b200 --price 2.10,4.80");
  for (std::size_t i = 0; i < arguments.topologies.size(); ++i) {
    Offer& offer = offers.emplace_back(named_by(
        "--topologies", [&] { return offer_of_topology(arguments.topologies[i], library); }));
    if (quotes.empty()) continue;
    offer.price = DollarsPerHour(quotes[i]);
    offer.term = Term::kOnDemand;
    offer.ownership = {};
    offer.market_low = offer.market_high = {};
    offer.valid_on = {};
    offer.file = offer.source = "--price";
  }
  return offers;
}

void keep_vendor(std::vector<Offer>& offers, const std::string& vendor, const Library& library) {
  std::erase_if(offers, [&](const Offer& offer) {
    return !vendor.empty() && vendor_of(load_topology(offer.topology, library).device) != vendor;
  });
}

/// Sets the limits of `question`, and whether its GPU counts are searched.
void choose_limits(OfferQuestion& question, const SearchArguments& arguments, bool lacks_size) {
  RunLimits& limits = question.limits;
  if (!arguments.deadline.empty())
    limits.deadline = deadline_of(arguments.deadline, date_of(arguments));
  if (arguments.budget) limits.budget = Dollars(*arguments.budget);
  if (arguments.confidence) {
    if (!limits.any())
      throw Error(ErrorKind::kUsage, "--confidence applies to a limit; add --deadline or --budget");
    limits.confidence = *arguments.confidence / 100;
  }
  question.searches_sizes = question.gpus.empty() && (limits.any() || lacks_size);
  limits.is_assumed =
      question.searches_sizes && !limits.any() && question.value_per_day == Dollars(0);
  if (limits.is_assumed) limits.deadline = deadline_of(kAssumedDeadline, date_of(arguments));
}

/// Gives `question` its scenario, offers and limits, and returns its workload. Unless
/// `names_cluster` is set, a scenario's own cluster does not keep the current GPUs from being
/// compared.
Workload complete_question(OfferQuestion& question, const SearchArguments& arguments,
                           bool names_cluster, const Library& library) {
  ScenarioArguments scenario = arguments.scenario;
  choose_limits(question, arguments, scenario.leaves_open("num_gpus"));
  question.keeps_topology =
      arguments.offers.empty() && arguments.topologies.empty() && names_cluster;
  std::vector<std::string> warnings;
  if (!question.keeps_topology)
    question.offers = named_offers(arguments, scenario.take_flag("--price"), library, warnings);
  if (!question.keeps_topology && question.offers.empty()) {
    if (!question.tokens && scenario.leaves_open("run.tokens") &&
        scenario.leaves_open("rl.steps") && scenario.leaves_open("run.samples") &&
        scenario.leaves_open("training.lengths"))
      throw Error(ErrorKind::kUsage,
                  "to compare clusters, give the length of the run with --tokens 3T, --samples 50k "
                  "or --rl-steps 500; "
                  "to find a plan for one cluster, give --topology and --gpus");
    question.offers = current_offers(library);
    question.admits_small = true;
    if (question.offers.empty())
      throw Error(ErrorKind::kInput,
                  "no topology is marked \"current\"; name some with --topologies");
  }
  if (!question.keeps_topology) {
    keep_vendor(question.offers, arguments.vendor, library);
    if (question.offers.empty())
      throw Error(ErrorKind::kUsage,
                  "--vendor " + arguments.vendor +
                      ": none of the compared clusters has its GPUs; remove the flag");
    scenario = scenario.with_default_topology(question.offers.front().topology);
    if (arguments.offers.empty()) question.small_offers = small_gpu_offers(library);
    keep_vendor(question.small_offers, arguments.vendor, library);
  } else if (!arguments.vendor.empty()) {
    throw Error(ErrorKind::kUsage,
                "--vendor limits a comparison of several GPUs, but the question names "
                "its cluster; remove one of them, or add --topologies");
  }
  if (std::ranges::adjacent_find(question.offers, std::not_equal_to(), &Offer::topology) !=
      question.offers.end())
    scenario.compare_several_clusters();
  if (question.searches_sizes || question.limits.any())
    scenario.leave_size_open({question.tokens.value_or(0)});
  const std::int64_t gpus = question.searches_sizes ? 1 : arguments.most_gpus();
  ScenarioSource source = scenario.source(library, gpus);
  for (std::string& warning : warnings) source.notes.warn(std::move(warning));
  for (const std::string& change : source.changes)
    if (!question.keeps_topology && change.starts_with("topology."))
      throw Error(
          ErrorKind::kUsage,
          "--set " + change +
              ": the compared clusters would ignore it; use --topology, or compare topology files");
  if (question.limits.is_assumed)
    assume_aloud(source, std::string("assuming --deadline ") + kAssumedDeadline);
  Workload workload(std::move(source), library);
  if (gpus > 0 && scenario.name().empty()) workload = workload.loadable_on(gpus);
  question.scenario = workload.source().as_argument(library);
  if (question.keeps_topology) question.offers = {offer_of_topology(workload.trainer(1).topology)};
  if (std::ranges::none_of(question.offers, &Offer::has_price))
    throw Error(ErrorKind::kInput,
                "topology \"" + question.offers.front().topology +
                    "\" has no price_per_gpu_hour; give one with --price or --offers");
  return workload;
}

OfferComparison compare_aloud(const Workload& workload, OfferQuestion question,
                              const WorkloadOptions& options) {
  Activity activity("searching", Activity::Start::kEarly);
  question.now = [&](const std::string& cluster) {
    // The topology of an offer with its own network is JSON text.
    activity.now("searching " + (cluster.starts_with('{')
                                     ? "an offer" + cluster.substr(cluster.rfind('}') + 1)
                                     : cluster));
  };
  question.found = [&](const std::string& choice) { activity.report("searched " + choice); };
  return workload.compare_offers(question, options);
}

/// Returns the workload with the cluster, the price and the plan of `choice`.
Workload job_of_choice(const Workload& workload, const OfferQuestion& question,
                       const OfferComparison& comparison, const PricedPlan& choice) {
  const Offer& offer = comparison.offers[choice.offer];
  Changes changes = workload.changes_to(comparison.answers[choice.answer]);
  if (!question.keeps_topology) changes.push_back("topology=" + offer.topology);
  if (!offer.file.empty())
    changes.push_back("prices.price_per_gpu_hour=" + number_text(choice.bill.price.value()) +
                      " USD/h");
  return workload.with(changes);
}

/// A saved scenario has the hourly price of its offer, but not the other terms.
void warn_of_unsaved_terms(const OfferComparison& comparison, const PricedPlan& choice) {
  const Offer& offer = comparison.offers[choice.offer];
  const Bill& bill = choice.bill;
  const double paid_share = 3600 * bill.paid_hours / bill.run.time.value();
  const char* const term = offer.interruptions_per_node_day > 0                     ? "preemptions"
                           : paid_share > 1.01 || offer.has_fixed_size              ? "commitment"
                           : bill.upfront + bill.storage + bill.egress > Dollars(0) ? "fees"
                                                                                    : nullptr;
  if (term)
    std::fprintf(
        stderr,
        "warning: the saved scenario omits this offer's %s, so `predict` can show a lower cost\n",
        term);
}

int choose_cluster(const SearchArguments& arguments, bool names_cluster,
                   const WorkloadOptions& options, const Library& library) {
  if (arguments.goal != "time")
    throw Error(ErrorKind::kUsage, "--goal compares plans on one cluster; add --topology");
  const auto today = date_of(arguments);
  OfferQuestion question = arguments.offer_question();
  const Workload workload = complete_question(question, arguments, names_cluster, library);
  const LaunchOptions launch = arguments.launch_options(workload, 1);
  OfferComparison comparison = compare_aloud(workload, question, options);
  comparison.warnings = workload.source().notes.warnings();
  const PricedPlan* const first = comparison.first();
  const auto rows = std::ranges::count(comparison.plans, "", &PricedPlan::refused);
  const std::size_t row = arguments.selected_row(0, static_cast<std::size_t>(rows));
  if (arguments.json)
    arguments.print_result(offers_json(comparison, today));
  else
    arguments.print_answer(offers_document(comparison, today, arguments.detail()),
                           first ? std::optional(row) : std::nullopt, workload);
  if (!arguments.page.empty()) write_output(arguments.page, offers_page(comparison, today));
  if (!arguments.csv.empty()) write_output(arguments.csv, offers_csv(comparison));
  if (first)
    arguments.write_selected(job_of_choice(workload, question, comparison, comparison.plans[row]),
                             launch);
  if (first && !(arguments.output.empty() && arguments.quote.empty()))
    warn_of_unsaved_terms(comparison, comparison.plans[row]);
  const bool is_met = first && (first->meets_limits() || question.limits.is_assumed);
  return is_met ? 0 : static_cast<int>(ErrorKind::kInfeasible);
}

/// A capture needs some cluster, so a current GPU at its list price is not yet the user's choice.
bool is_open_to_other_gpus(const Scenario& captured, const ScenarioArguments& arguments,
                           const Library& library) {
  const auto is_its_own = [&](const Offer& offer) {
    return offer.topology == captured.topology.name;
  };
  return !arguments.changes_cluster() && !captured.own_prices &&
         captured.device_profile.operators.empty() &&
         std::ranges::any_of(current_offers(library), is_its_own);
}

}  // namespace

int search_clusters(const SearchArguments& arguments, const Library& library) {
  return choose_cluster(arguments, !arguments.scenario.leaves_open("topology"),
                        arguments.workload_options(), library);
}

int search_replicas(const SearchArguments& arguments, const Library& library) {
  const Scenario captured = load_scenario(arguments.scenario.name(), library);
  warn_if_outdated(captured);
  WorkloadOptions options = arguments.workload_options();
  options.replicas.capture = capture_again_for(captured, library);
  return choose_cluster(arguments, !is_open_to_other_gpus(captured, arguments.scenario, library),
                        options, library);
}

}  // namespace stepcast::cli
