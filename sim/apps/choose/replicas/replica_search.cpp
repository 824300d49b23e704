#include "sim/apps/choose/replicas/replica_search.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <set>
#include <utility>

#include "sim/apps/choose/offers/contenders.h"
#include "sim/apps/choose/offers/run_pricing.h"
#include "sim/apps/choose/offers/savings.h"
#include "sim/apps/choose/offers/size_search.h"
#include "sim/apps/choose/replicas/script_records.h"
#include "sim/topology/device_labels.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

/// If the best result was extrapolated from a capture with a different GPU count, it is confirmed
/// with a new capture at its actual count. Another choice may then become the best, so the
/// confirmation repeats up to this many times.
constexpr int kMaxConfirmations = 3;

/// Whether estimates count as they are, or as the best that a capture might make of them.
enum class Outlook : std::uint8_t { kExpected, kOptimistic };

/// A choice that a ranking has considered.
struct Visited {
  ScriptChoice choice;
  ScriptBasis basis{};
  /// The GPU count of the record that it was predicted from, or 0 if it has no prediction.
  std::int64_t captured_gpus = 0;
};

/// Searches the GPU counts of some offers with the existing records, and never captures.
class ReplicaSearch {
 public:
  /// Appends an element to `visited` for each answer that it appends to `comparison`.
  ReplicaSearch(const OfferQuestion& question, ScriptRecords& records, Outlook outlook,
                OfferComparison& comparison, std::vector<Visited>& visited)
      : question_(question),
        records_(records),
        outlook_(outlook),
        comparison_(comparison),
        visited_(visited),
        tried_(question.offers.size()) {}

  std::vector<PricedPlan> run() {
    for (std::size_t offer = 0; offer < tried_.size(); ++offer) {
      if (question_.searches_sizes) walk(offer);
      for (const std::int64_t gpus : question_.gpus) visit(offer, gpus);
      if (tried_[offer].empty()) visit(offer, records_.base().num_gpus);
    }
    return rows();
  }

 private:
  const Topology& topology_of(std::size_t offer) const {
    return *records_.choice(question_.offers[offer], 0).topology;
  }

  const ClusterAnswer& visit(std::size_t offer, std::int64_t gpus) {
    if (!tried_[offer].contains(gpus)) {
      const ScriptChoice choice = records_.choice(question_.offers[offer], gpus);
      ScriptPrediction prediction = records_.predicted(choice);
      ClusterAnswer& answer = prediction.answer;
      if (outlook_ == Outlook::kOptimistic && answer.best) {
        answer.best->expected_step_time =
            answer.best->expected_step_time / prediction.possible_speedup;
        if (prediction.may_fit) answer.refused.clear();
      }
      if (!answer.refused.empty()) answer.best.reset();
      visited_.push_back(
          {choice, question_.offers[offer].has_price() ? prediction.basis : ScriptBasis::kRecord,
           answer.best ? answer.scenario->recorded->origin.ranks : 0});
      comparison_.answers.push_back(std::move(answer));
      tried_[offer][gpus] = comparison_.answers.size() - 1;
    }
    return comparison_.answers[tried_[offer][gpus]];
  }

  PricedPlan priced(std::size_t offer, std::int64_t gpus) const {
    const std::size_t index = tried_[offer].at(gpus);
    const ClusterAnswer& answer = comparison_.answers[index];
    Offer terms = question_.offers[offer];
    if (answer.num_gpus == gpus || !answer.best || !terms.has_price())
      return priced_plan(comparison_, offer, index);
    // This answer is a bound, which was simulated with the GPU count of its record.
    terms.rented_in = billing_unit(terms, topology_of(offer), gpus);
    PricedPlan plan =
        priced_like(comparison_, terms, answer, gpus, answer.best->expected_step_time);
    plan.offer = offer;
    plan.answer = index;
    plan.refused = refusal(terms, plan.bill);
    return plan;
  }

  RankingKey key(std::size_t offer, std::int64_t gpus) {
    const auto [known, is_new] = keys_.try_emplace({offer, gpus});
    if (is_new) known->second = ranking_key(comparison_, priced(offer, gpus));
    return known->second;
  }

  std::int64_t best(std::size_t offer) {
    const auto key_of = [&](const auto& tried) { return key(offer, tried.first); };
    return std::ranges::min_element(tried_[offer], {}, key_of)->first;
  }

  /// Returns whether `gpus` GPUs might rank above the offer's best GPU count so far, assuming that
  /// throughput scales linearly with the GPU count.
  bool might_win(std::size_t offer, std::int64_t gpus) {
    const std::int64_t known = best(offer);
    const ClusterAnswer& answer = visit(offer, known);
    if (!answer.best) return gpus > known;
    const Seconds step =
        answer.best->expected_step_time * (static_cast<double>(known) / static_cast<double>(gpus));
    RankingKey hoped = ranking_key(
        comparison_, priced_like(comparison_, question_.offers[offer], answer, gpus, step));
    // Assume slightly better efficiency for fewer GPUs, which communicate less.
    if (gpus < known) hoped.objective *= 1 - kSearchMargin;
    return hoped < key(offer, known);
  }

  /// Returns whether a failed capture has ruled out `gpus` GPUs of an offer.
  bool has_failed(std::size_t offer, std::int64_t gpus) const {
    return records_.known_failure(records_.choice(question_.offers[offer], gpus)).has_value();
  }

  void walk(std::size_t offer) {
    const Offer& terms = question_.offers[offer];
    const std::int64_t node = topology_of(offer).node.installed_gpus();
    std::int64_t most = topology_of(offer).num_gpus();
    if (terms.max_gpus > 0)
      most = std::clamp<std::int64_t>(terms.max_gpus - node * comparison_.run.spare_nodes, 1, most);
    std::int64_t gpus = terms.has_fixed_size ? most : std::min(records_.base().num_gpus, most);
    const auto lacks_shards = [&](const ClusterAnswer& answer) {
      return !answer.best && answer.scenario &&
             (answer.scenario->recorded->origin.is_sharded || answer.num_gpus == 1);
    };
    while (lacks_shards(visit(offer, gpus)) && 2 * gpus <= most) gpus *= 2;
    if (!visit(offer, gpus).best || !terms.has_price()) return;
    // A count that the script rejects does not end the walk, since it may accept the next one.
    const auto goes_on = [&] { return best(offer) == gpus || has_failed(offer, gpus); };
    for (; 2 * gpus <= most && goes_on() && might_win(offer, 2 * gpus); gpus *= 2)
      visit(offer, 2 * gpus);
    for (gpus = best(offer); gpus % 2 == 0 && goes_on() && might_win(offer, gpus / 2); gpus /= 2)
      visit(offer, gpus / 2);
    gpus = best(offer);
    for (const std::int64_t between : gpu_counts(node, std::min(most, 2 * gpus), 1))
      if (2 * between > gpus && might_win(offer, between) && !tried_[offer].contains(between) &&
          !visit(offer, between).scenario) {
        // A count in between is not worth a capture unless a prediction shows that it can win.
        tried_[offer].erase(between);
        comparison_.answers.pop_back();
        visited_.pop_back();
      }
  }

  /// Returns the rows of the comparison. After a search over GPU counts, each offer has rows for
  /// its best count and, if they were tried, for half and twice that count. Otherwise it has a row
  /// for each count that the user listed.
  std::vector<PricedPlan> rows() {
    std::vector<PricedPlan> plans;
    for (std::size_t offer = 0; offer < tried_.size(); ++offer) {
      const std::int64_t chosen = best(offer);
      for (const auto& [gpus, answer] : tried_[offer])
        if (!question_.searches_sizes || gpus == chosen || gpus == 2 * chosen ||
            2 * gpus == chosen) {
          plans.push_back(priced(offer, gpus));
          plans.back().max_gpus = topology_of(offer).num_gpus();
        }
    }
    return plans;
  }

  const OfferQuestion& question_;
  ScriptRecords& records_;
  const Outlook outlook_;
  OfferComparison& comparison_;
  std::vector<Visited>& visited_;
  // tried_[offer][gpus] is the index in comparison_.answers of the prediction for that offer and
  // GPU count.
  std::vector<std::map<std::int64_t, std::size_t>> tried_;
  std::map<std::pair<std::size_t, std::int64_t>, RankingKey> keys_;  // by offer and GPU count
};

/// A comparison of all offers with the existing records.
struct ReplicaRanking {
  OfferComparison comparison;    ///< Its plans are sorted by their ranking keys.
  std::vector<Visited> visited;  ///< starts with one element for each of `comparison.answers`
  /// The index in `visited` of the single machine that `comparison.savings` suggests, if any.
  std::optional<std::size_t> suggested = {};

  const Visited& of(const PricedPlan& plan) const { return visited[plan.answer]; }
  /// Returns whether `plan` is the best row of its offer.
  bool leads_offer(const PricedPlan& plan) const {
    return &plan == &*std::ranges::find(comparison.plans, plan.offer, &PricedPlan::offer);
  }
};

ReplicaRanking rank_replicas(const OfferQuestion& question, const RunSettings& run,
                             ScriptRecords& records, Outlook outlook) {
  ReplicaRanking ranking{empty_comparison(question, run), {}};
  OfferComparison& comparison = ranking.comparison;
  comparison.workload = {.trial_nodes = 1,
                         .how_to_time = {" with stepcast capture --measure.", " with your script."},
                         .has_fixed_batch = false};
  std::size_t last_best = 0;
  add_choices(question, comparison, [&](const OfferQuestion& asked, OfferComparison& part) {
    const std::size_t first = ranking.visited.size();
    part.plans = ReplicaSearch(asked, records, outlook, part, ranking.visited).run();
    last_best = first + best_choice_of(part).answer;
  });
  // The search for a cheaper machine is the last one that add_choices() starts.
  if (!comparison.savings.empty()) ranking.suggested = last_best;
  std::ranges::stable_sort(comparison.plans, {},
                           [&](const PricedPlan& plan) { return ranking_key(comparison, plan); });
  return ranking;
}

/// Collects the choices that need a capture, the most urgent first. It keeps one choice for each
/// GPU generation, since that capture may answer the others.
class WantedCaptures {
 public:
  void add(const Visited& visited) {
    if (generations_.insert(visited.choice.topology->device.generation).second)
      choices_.push_back(visited);
  }
  void add_unless_recorded(const Visited& visited) {
    if (visited.basis != ScriptBasis::kRecord) add(visited);
  }
  /// Adds the choices of `ranking` that lack a record, and rank at least as well as `rival`.
  void add_contenders(const ReplicaRanking& ranking, const RankingKey& rival) {
    for (const PricedPlan& plan : ranking.comparison.plans)
      if (plan.refused.empty() && ranking_key(ranking.comparison, plan) <= rival)
        add_unless_recorded(ranking.of(plan));
    if (ranking.suggested) add_unless_recorded(ranking.visited[*ranking.suggested]);
  }

  const std::vector<Visited>& choices() const { return choices_; }

 private:
  std::set<std::string> generations_;
  std::vector<Visited> choices_;
};

/// Returns the captures that must be made before `expected` can be reported.
WantedCaptures wanted_captures(const OfferQuestion& question, const ReplicaOptions& options,
                               ScriptRecords& records, const ReplicaRanking& expected) {
  const OfferComparison& comparison = expected.comparison;
  WantedCaptures wanted;
  if (options.is_exhaustive) {
    for (const Visited& visited : expected.visited) wanted.add_unless_recorded(visited);
    return wanted;
  }
  const RankingKey best =
      comparison.first() ? ranking_key(comparison, *comparison.first()) : RankingKey{};
  wanted.add_contenders(expected, best);
  for (const Visited& visited : expected.visited)
    if (visited.basis == ScriptBasis::kUnknown) wanted.add(visited);
  // A bound cannot be reported, but the user expects a row for each named offer and GPU count.
  for (const PricedPlan& plan : comparison.plans)
    if (expected.of(plan).basis == ScriptBasis::kBound && !question.offers.empty() &&
        (!question.searches_sizes || expected.leads_offer(plan)))
      wanted.add(expected.of(plan));
  wanted.add_contenders(rank_replicas(question, comparison.run, records, Outlook::kOptimistic),
                        best);
  return wanted;
}

/// Removes the rows that rest on a bound. If that includes the best row of an offer, the offer is
/// listed as one that cannot win instead.
void remove_bounds(ReplicaRanking& ranking) {
  OfferComparison& comparison = ranking.comparison;
  const auto is_bound = [&](const PricedPlan& plan) {
    return ranking.of(plan).basis == ScriptBasis::kBound;
  };
  std::set<std::size_t> losers;
  for (const PricedPlan& plan : comparison.plans) {
    if (!is_bound(plan) || !ranking.leads_offer(plan)) continue;
    losers.insert(plan.offer);
    const ScriptChoice& choice = ranking.of(plan).choice;
    if (std::ranges::count(comparison.left_out, choice.name, &LeftOut::topology) == 0)
      comparison.left_out.push_back({.topology = choice.name,
                                     .gpu = gpu_label(choice.topology->device.name),
                                     .reason = LeftOut::Reason::kCannotWin,
                                     .rented_up_to = comparison.offers[plan.offer].max_gpus});
  }
  std::ranges::stable_sort(comparison.left_out, {}, &LeftOut::reason);
  std::erase_if(comparison.plans, [&](const PricedPlan& plan) {
    return is_bound(plan) || losers.contains(plan.offer);
  });
}

}  // namespace

std::vector<std::string> changes_to_record(const Scenario& base, const std::string& file,
                                           std::int64_t captured, std::int64_t gpus) {
  std::vector<std::string> changes = {"capture.file=" + std::filesystem::absolute(file).string(),
                                      "num_gpus=" + std::to_string(gpus)};
  for (const auto& [key, stated] : {std::pair{"tokens_per_step", base.capture.tokens_per_step},
                                    {"samples_per_step", base.capture.samples_per_step}})
    if (stated > 0)
      changes.push_back(std::string("capture.") + key + "=" +
                        std::to_string(stated * captured / base.recorded->origin.ranks));
  return changes;
}

OfferComparison compare_replica_offers(const OfferQuestion& question, const ReplicaOptions& options,
                                       const Library& library) {
  const RunSettings run = run_of(question, library);
  ScriptRecords records(question, options, library);
  ReplicaRanking ranking = rank_replicas(question, run, records, Outlook::kExpected);
  for (int confirmations = 0; options.capture;) {
    WantedCaptures wanted = wanted_captures(question, options, records, ranking);
    if (const PricedPlan* const first = ranking.comparison.first();
        first && confirmations < kMaxConfirmations &&
        ranking.of(*first).captured_gpus != ranking.of(*first).choice.gpus) {
      // The confirmation comes last, since another capture may find a better choice.
      if (wanted.choices().empty()) ++confirmations;
      wanted.add(ranking.of(*first));
    }
    if (wanted.choices().empty()) break;
    records.capture(wanted.choices().front().choice, wanted.choices().size());
    ranking = rank_replicas(question, run, records, Outlook::kExpected);
  }
  remove_bounds(ranking);
  add_cheapest_answer(ranking.comparison, [&](std::size_t answer) {
    return ranking.visited[answer].basis != ScriptBasis::kBound;
  });
  rank_by_money(ranking.comparison);
  add_saving_of_edits(ranking.comparison);
  return std::move(ranking.comparison);
}

std::size_t capture_estimated_row(const OfferQuestion& question, const ReplicaOptions& options,
                                  const Library& library, std::size_t row,
                                  OfferComparison& comparison) {
  const std::size_t offer = comparison.plans[row].offer, index = comparison.plans[row].answer;
  const std::string number = std::to_string(row + 1);
  ScriptRecords records(question, options, library);
  const ScriptChoice choice =
      records.choice(comparison.offers[offer], comparison.answers[index].num_gpus);
  records.try_capture(choice, "capture for row " + number);
  ClusterAnswer answer = records.predicted(choice).answer;
  if (!answer.refused.empty()) answer.best.reset();
  answer.settings = std::move(comparison.answers[index].settings);
  comparison.answers[index] = std::move(answer);
  if (const std::string refused = priced_plan(comparison, offer, index).refused; !refused.empty())
    throw Error(ErrorKind::kInfeasible, "--row " + number + ": " + refused);

  OfferComparison ranked = repriced(comparison, comparison.offers);
  ranked.left_out = std::move(comparison.left_out);
  // The savings are relative to the first row.
  if (ranked.plans.front().answer == comparison.plans.front().answer)
    ranked.savings = std::move(comparison.savings);
  comparison = std::move(ranked);
  return static_cast<std::size_t>(std::ranges::find(comparison.plans, index, &PricedPlan::answer) -
                                  comparison.plans.begin());
}

}  // namespace stepcast
