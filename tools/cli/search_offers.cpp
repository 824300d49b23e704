#include "tools/cli/search_offers.h"

#include <algorithm>
#include <charconv>
#include <cstdio>
#include <functional>
#include <utility>

#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/offers/offer_files.h"
#include "sim/offers/replica_search.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/rl/rl_offers.h"
#include "sim/rl/rl_scenario.h"
#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recapture.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/progress.h"

namespace stepcast::cli {
namespace {

/// Without any limit, the cheapest choice would be the fewest GPUs that fit, for years.
constexpr const char* kAssumedDeadline = "90d";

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
std::vector<Offer> named_offers(const OfferArguments& arguments, const std::string& prices,
                                const Library& library, std::vector<std::string>& warnings) {
  std::vector<Offer> offers;
  const auto warn = [&](const std::string& line) {
    std::fprintf(stderr, "%s\n", line.c_str());
    warnings.push_back(line);
  };
  for (const std::string& file : arguments.files)
    for (Offer& offer : load_offers(file, warn)) offers.push_back(std::move(offer));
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
    offer.market_low = offer.market_high = {};
    offer.valid_on = {};
    offer.file = offer.source = "--price";
  }
  return offers;
}

/// Sets the limits of `question`, and whether its GPU counts are searched.
void choose_limits(OfferQuestion& question, const OfferArguments& arguments, bool lacks_size) {
  RunLimits& limits = question.limits;
  if (!arguments.deadline.empty())
    limits.deadline = deadline_of(arguments.deadline, arguments.date());
  if (arguments.budget) limits.budget = Dollars(*arguments.budget);
  if (arguments.confidence) {
    if (!limits.any())
      throw Error(ErrorKind::kUsage, "--confidence applies to a limit; add --deadline or --budget");
    limits.confidence = *arguments.confidence / 100;
  }
  question.searches_sizes = question.gpus.empty() && (limits.any() || lacks_size);
  limits.is_assumed =
      question.searches_sizes && !limits.any() && question.value_per_day == Dollars(0);
  if (limits.is_assumed) limits.deadline = deadline_of(kAssumedDeadline, arguments.date());
}

/// A capture needs some cluster, so a current GPU at its list price is not yet the user's choice.
bool is_open_to_other_gpus(const Scenario& captured, const ScenarioArguments& arguments,
                           const Library& library) {
  const auto is_its_own = [&](const Offer& offer) {
    return offer.topology == captured.topology.name;
  };
  return !arguments.has_changes() && !captured.own_prices &&
         captured.device_profile.operators.empty() &&
         std::ranges::any_of(current_offers(library), is_its_own);
}

void capture_again_for(OfferQuestion& question, const Scenario& captured, const Library& library) {
  const std::string& file = captured.recorded->origin.file;
  warn_if_outdated(captured);
  if (const auto recipe = remembered_recipe(file))
    question.capture = [=](const Topology& topology, std::int64_t gpus) {
      return captured_again(file, *recipe, topology, gpus, {}, library);
    };
}

}  // namespace

std::vector<Option*> OfferArguments::declare(Options& options) {
  std::vector<Option*> comparing = {
      &options.add(
          "--deadline", deadline,
          "find the cheapest cluster, GPU count and plan that finish in this time, such as 60d, "
          "12h or a date; without a cluster, the current GPUs are compared"),
      &options
           .add("--budget", budget,
                "the most that the run may cost in USD, such as 500k; without --deadline, find the "
                "fastest choice within it")
           .number_in(0.01, 1e15),
      &options
           .add("--confidence", confidence,
                "probability in percent with which the deadline and the budget must hold (default: "
                "90)")
           .number_in(50, 99),
      &options
           .add("--offers", files,
                "compare the quotes in these JSON or CSV files, with the columns gpu (or topology) "
                "and "
                "price (per GPU hour), and optionally provider, name, term (on_demand, spot, "
                "reserved, block or owned), valid_on (such as 2026-06-01) and source")
           .separated_by(','),
      &options
           .add("--topologies", topologies,
                "compare these clusters at the prices in their topology files, such as h100,b200")
           .separated_by(',')};
  options.add("--today", today,
              "date from which deadlines and the age of prices are counted (default: today)");
  return comparing;
}

std::chrono::year_month_day OfferArguments::date() const {
  if (today.empty()) return std::chrono::floor<std::chrono::days>(std::chrono::system_clock::now());
  if (const auto day = parse_date(today)) return *day;
  throw Error(ErrorKind::kUsage, "--today " + today + ": expected a date such as 2026-06-01");
}

ScenarioSource complete_question(OfferQuestion& question, const OfferArguments& arguments,
                                 ScenarioArguments scenario, const Library& library) {
  choose_limits(question, arguments, scenario.leaves_open("num_gpus"));
  question.keeps_topology =
      arguments.files.empty() && arguments.topologies.empty() && !scenario.leaves_open("topology");
  std::optional<Scenario> captured;
  if (is_captured_scenario(scenario.name(), library)) {
    captured = load_scenario(scenario.name(), library);
    question.keeps_topology &= !is_open_to_other_gpus(*captured, scenario, library);
    capture_again_for(question, *captured, library);
  }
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
    scenario = scenario.with_default_topology(question.offers.front().topology);
    if (arguments.files.empty()) question.small_offers = small_gpu_offers(library);
  }
  if (std::ranges::adjacent_find(question.offers, std::not_equal_to(), &Offer::topology) !=
      question.offers.end())
    scenario.compare_several_clusters();
  if (question.searches_sizes || question.limits.any())
    scenario.leave_size_open({question.tokens.value_or(0)});
  const std::int64_t gpus = captured                  ? 0
                            : question.searches_sizes ? 1
                            : question.gpus.empty()   ? 0
                                                      : std::ranges::max(question.gpus);
  ScenarioSource source = scenario.source(library, gpus);
  for (std::string& warning : warnings) source.notes.warn(std::move(warning));
  for (const std::string& change : source.changes)
    if (!question.keeps_topology && change.starts_with("topology."))
      throw Error(
          ErrorKind::kUsage,
          "--set " + change +
              ": the compared clusters would ignore it; use --topology, or compare topology files");
  if (question.limits.is_assumed)
    std::fprintf(stderr, "assuming --deadline %s\n", kAssumedDeadline);
  // An RL scenario is loaded before its size is chosen.
  if (source.is_rl(library) && gpus > 0 && scenario.name().empty())
    source.changes.push_back("num_gpus=" +
                             std::to_string(std::max<std::int64_t>(
                                 gpus, 1 + number_set(source.changes, "rl.generation.gpus", 0))));
  question.scenario = source.as_argument(library);
  if (question.keeps_topology)
    question.offers = {offer_of_topology(
        captured ? load_scenario(question.scenario, library).topology
        : source.is_rl(library)
            ? load_rl_scenario(question.scenario, library).trainer.topology
            : load_open_scenario(question.scenario, library, 1).scenario.topology)};
  if (std::ranges::none_of(question.offers, &Offer::has_price))
    throw Error(ErrorKind::kInput,
                "topology \"" + question.offers.front().topology +
                    "\" has no price_per_gpu_hour; give one with --price or --offers");
  return source;
}

OfferComparison compare_aloud(OfferQuestion question, const Library& library) {
  Activity activity("searching", Activity::Start::kEarly);
  question.now = [&](const std::string& cluster) { activity.now("searching " + cluster); };
  question.found = [&](const std::string& choice) { activity.report("searched " + choice); };
  return (is_rl_scenario(question.scenario, library) ? compare_rl_offers : compare_offers)(question,
                                                                                           library);
}

Changes settings_of_choice(const OfferQuestion& question, const OfferComparison& comparison) {
  const PricedPlan& first = *comparison.first();
  const Offer& offer = comparison.offers[first.offer];
  Changes settings = comparison.answers[first.answer].economies;
  std::ranges::copy(comparison.answers[first.answer].settings, std::back_inserter(settings));
  if (!question.keeps_topology) settings.push_back("topology=" + offer.topology);
  if (!offer.file.empty())
    settings.push_back("prices.price_per_gpu_hour=" + number_text(first.bill.price.value()) +
                       " USD/h");
  return settings;
}

void save_captured_choice(const std::string& file, ScenarioSource source,
                          const OfferQuestion& question, const OfferComparison& comparison,
                          const Library& library) {
  if (file.empty()) return;
  const Scenario& chosen = *comparison.answers[comparison.first()->answer].scenario;
  const RecordOrigin& record = chosen.recorded->origin;
  for (const Changes& more : {changes_to_record(chosen, record.file, record.ranks, chosen.num_gpus),
                              settings_of_choice(question, comparison)})
    source.changes.insert(source.changes.end(), more.begin(), more.end());
  if (question.tokens) source.changes.push_back("run.tokens=" + number_text(*question.tokens, 17));
  write_output(file, source.as_argument(library));
}

}  // namespace stepcast::cli
