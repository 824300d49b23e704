#include "sim/question/replica_search.h"

#include <algorithm>
#include <filesystem>
#include <map>
#include <numeric>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/offers/contenders.h"
#include "sim/offers/run_pricing.h"
#include "sim/offers/savings.h"
#include "sim/offers/size_search.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/stepcast.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

/// If the best result was extrapolated from a capture with a different GPU count, it is confirmed
/// with a new capture at its actual count. Another offer may then become the best, so the
/// confirmation repeats up to this many times.
constexpr int kMaxConfirmations = 3;

class ReplicaSearch {
 public:
  ReplicaSearch(const OfferQuestion& question, const ReplicaOptions& options,
                const Library& library, OfferComparison& comparison)
      : question_(question),
        options_(options),
        library_(library),
        comparison_(comparison),
        base_(load_scenario(question.scenario, library)),
        tried_(question.offers.size()) {
    records_[base_.topology.device.generation].push_back(base_.recorded->origin);
    for (const Offer& offer : question.offers)
      topologies_.push_back(question.keeps_topology ? base_.topology
                                                    : load_topology(offer.topology, library));
  }

  std::vector<PricedPlan> run() {
    std::vector<std::size_t> all(tried_.size());
    std::iota(all.begin(), all.end(), 0);
    for (const std::size_t offer : all) {
      if (question_.searches_sizes) walk(offer);
      for (const std::int64_t gpus : question_.gpus) visit(offer, gpus);
      if (tried_[offer].empty()) visit(offer, base_.num_gpus);
    }
    for (int round = 0; round < kMaxConfirmations && options_.capture; ++round) {
      const auto winner = std::ranges::min(all, {}, [&](std::size_t o) { return key(o, best(o)); });
      const std::int64_t gpus = best(winner);
      ClusterAnswer& answer = comparison_.answers[tried_[winner].at(gpus)];
      if (!answer.best || answer.scenario->recorded->origin.ranks == gpus) break;
      answer = newly_captured(winner, gpus);
    }
    return rows();
  }

 private:
  /// Predicts the script on `gpus` GPUs of an offer, using the capture `record`. Throws
  /// Error(kInfeasible) if the capture cannot be extrapolated to that GPU type and count.
  ClusterAnswer predicted(std::size_t offer, std::int64_t gpus, const RecordOrigin& record) const {
    std::vector<std::string> changes = changes_to_record(base_, record.file, record.ranks, gpus);
    ClusterAnswer answer{.topology = question_.offers[offer].topology, .num_gpus = gpus};
    if (!question_.keeps_topology) changes.push_back("topology=" + answer.topology);
    if (question_.now) question_.now(answer.topology + ", " + counted(gpus, "GPU"));
    answer.scenario = load_changed_scenario(question_.scenario, library_, changes);
    const RecordOrigin& origin = answer.scenario->recorded->origin;
    answer.origin = {{"record", origin.file}, {"captured_gpus", origin.ranks}};
    const Report report = predict(*answer.scenario).report;
    const StageMemory& fullest = report.memory[report.fullest_stage];
    if (report.facts->tokens == 0)
      throw Error(ErrorKind::kInput, base_.file +
                                         ": the capture does not show the batch size, which a "
                                         "search needs; set capture.samples_per_step");
    const bool fits = report.fit != Fit::kDoesNotFit;
    if (!fits || (options_.headroom > 0 && fullest.share() > 1 - options_.headroom))
      answer.refused = "the script needs " + to_text(fullest.reserved) + " of " +
                       to_text(report.memory_capacity) +
                       (fits ? ", which leaves less than --headroom" : "") +
                       "; `stepcast tune --vary` tries its arguments";
    else
      answer.best = FoundPlan{.plan = {},
                              .figure = report.expected_step_time.value(),
                              .step_time = report.step_time,
                              .expected_step_time = report.expected_step_time,
                              .memory_share = fullest.share(),
                              .bound = {},
                              .report = report};
    return answer;
  }

  ClusterAnswer refused(std::size_t offer, std::int64_t gpus, const Error& error) const {
    Problem problem = error.problems().front();
    problem.file.clear();
    problem.message.resize(std::min(problem.message.size(), problem.message.find('\n')));
    return {
        .topology = question_.offers[offer].topology, .num_gpus = gpus, .refused = problem.text()};
  }

  ClusterAnswer newly_captured(std::size_t offer, std::int64_t gpus) {
    try {
      auto& records = records_[topologies_[offer].device.generation];
      RecordOrigin record{options_.capture(topologies_[offer], gpus), gpus};
      ClusterAnswer answer = predicted(offer, gpus, record);
      records.push_back(answer.scenario->recorded->origin);
      return answer;
    } catch (const Error& error) {
      return refused(offer, gpus, error);
    }
  }

  /// Predicts the script on `gpus` GPUs of an offer, using the usable capture with the nearest GPU
  /// count. If no capture is usable and `may_capture` is set, captures the script again.
  ClusterAnswer answer_for(std::size_t offer, std::int64_t gpus, bool may_capture) {
    std::vector<RecordOrigin> records = records_[topologies_[offer].device.generation];
    std::ranges::stable_sort(records, {},
                             [&](const RecordOrigin& one) { return std::abs(one.ranks - gpus); });
    if (records.empty()) records.push_back(base_.recorded->origin);
    std::optional<ClusterAnswer> refusal;
    for (const RecordOrigin& record : records) try {
        return predicted(offer, gpus, record);
      } catch (const Error& error) {
        if (error.kind() != ErrorKind::kInfeasible) throw;
        if (!refusal) refusal = refused(offer, gpus, error);
      }
    may_capture &= options_.capture && gpus <= topologies_[offer].num_gpus();
    return may_capture ? newly_captured(offer, gpus) : *refusal;
  }

  const ClusterAnswer& visit(std::size_t offer, std::int64_t gpus, bool may_capture = true) {
    if (!tried_[offer].contains(gpus)) {
      comparison_.answers.push_back(answer_for(offer, gpus, may_capture));
      tried_[offer][gpus] = comparison_.answers.size() - 1;
    }
    return comparison_.answers[tried_[offer][gpus]];
  }

  RankingKey key(std::size_t offer, std::int64_t gpus) const {
    const PricedPlan plan = priced_plan(comparison_, offer, tried_[offer].at(gpus));
    return plan.refused.empty() ? ranking_key(comparison_, plan) : RankingKey{};
  }

  std::int64_t best(std::size_t offer) const {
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

  void walk(std::size_t offer) {
    const Offer& terms = question_.offers[offer];
    const std::int64_t node = topologies_[offer].node.installed_gpus();
    std::int64_t most = topologies_[offer].num_gpus();
    if (terms.max_gpus > 0)
      most = std::clamp<std::int64_t>(terms.max_gpus - node * comparison_.run.spare_nodes, 1, most);
    std::int64_t gpus = terms.has_fixed_size ? most : std::min(base_.num_gpus, most);
    const auto lacks_shards = [&](const ClusterAnswer& answer) {
      return !answer.best && answer.scenario &&
             (answer.scenario->recorded->origin.is_sharded || answer.num_gpus == 1);
    };
    while (lacks_shards(visit(offer, gpus, terms.has_price())) && 2 * gpus <= most) gpus *= 2;
    if (!visit(offer, gpus).best || !terms.has_price()) return;
    for (; 2 * gpus <= most && best(offer) == gpus && might_win(offer, 2 * gpus); gpus *= 2)
      visit(offer, 2 * gpus);
    for (gpus = best(offer); gpus % 2 == 0 && best(offer) == gpus && might_win(offer, gpus / 2);
         gpus /= 2)
      visit(offer, gpus / 2);
    gpus = best(offer);
    for (const std::int64_t between : gpu_counts(node, std::min(most, 2 * gpus), 1))
      if (2 * between > gpus && might_win(offer, between) && !tried_[offer].contains(between) &&
          !visit(offer, between, false).scenario)
        tried_[offer].erase(between);
  }

  /// Returns the rows of the comparison. After a search over GPU counts, each offer has rows for
  /// its best count and, if they were tried, for half and twice that count. Otherwise it has a row
  /// for each count that the user listed.
  std::vector<PricedPlan> rows() const {
    std::vector<PricedPlan> plans;
    for (std::size_t offer = 0; offer < tried_.size(); ++offer) {
      const std::int64_t chosen = best(offer);
      for (const auto& [gpus, answer] : tried_[offer])
        if (!question_.searches_sizes || gpus == chosen || gpus == 2 * chosen ||
            2 * gpus == chosen) {
          plans.push_back(priced_plan(comparison_, offer, answer));
          plans.back().max_gpus = topologies_[offer].num_gpus();
        }
    }
    return plans;
  }

  const OfferQuestion& question_;
  const ReplicaOptions& options_;
  const Library& library_;
  OfferComparison& comparison_;
  const Scenario base_;
  std::vector<Topology> topologies_;  // indexed by offer
  // tried_[offer][gpus] is the index in comparison_.answers of the prediction for that offer and
  // GPU count.
  std::vector<std::map<std::int64_t, std::size_t>> tried_;
  std::map<std::string, std::vector<RecordOrigin>> records_;  // the captures of each GPU generation
};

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
  OfferComparison comparison = empty_comparison(question, run_of(question, library));
  comparison.workload = {.trial_nodes = 1,
                         .how_to_time = " with stepcast capture --measure.",
                         .has_fixed_batch = false};
  add_choices(question, comparison, [&](const OfferQuestion& asked, OfferComparison& part) {
    part.plans = ReplicaSearch(asked, options, library, part).run();
  });
  rank_by_money(comparison);
  add_saving_of_edits(comparison);
  return comparison;
}

}  // namespace stepcast
