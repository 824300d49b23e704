#include "sim/apps/choose/replicas/script_records.h"

#include <algorithm>
#include <bit>
#include <memory>

#include "sim/apps/choose/offers/compare_offers.h"
#include "sim/apps/choose/replicas/estimated_record.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/capture/other_replicas.h"
#include "sim/predict/load/load_capture.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/predict/stage_memory.h"
#include "sim/scenario/written_out.h"
#include "sim/stepcast.h"

namespace stepcast {
namespace {

/// How much faster than its estimate a capture for another GPU generation is assumed to be at most,
/// and how much less memory it may need. sim/apps/choose/offers/README.md has the measured
/// errors.
constexpr double kEstimateSpeedMargin = 1.03, kEstimateMemoryMargin = 1.1;
/// The margin on a newer GPU for a script that queries the compute capability. Such a script may
/// switch to FP8 or FlashAttention-3, each of which can at most double the speed of its kernels.
constexpr double kNewerKernelsMargin = 2;

std::string first_line_of(const Error& error) {
  Problem problem = error.problems().front();
  problem.file.clear();
  problem.message.resize(std::min(problem.message.size(), problem.message.find('\n')));
  return problem.text();
}

ScriptPrediction rejected_choice(const ScriptChoice& choice, std::string reason,
                                 ScriptBasis basis = ScriptBasis::kRecord) {
  return {basis, {.topology = choice.name, .num_gpus = choice.gpus, .refused = std::move(reason)}};
}

}  // namespace

ScriptRecords::ScriptRecords(const OfferQuestion& question, const ReplicaOptions& options,
                             const Library& library)
    : question_(question),
      options_(options),
      library_(library),
      base_(load_scenario(question.scenario, library)) {
  add_source(base_.recorded->origin.file);
  if (options.capture && !options.is_exhaustive && base_.recorded->origin.ranks == 1 &&
      !options.traits.may_be_distributed)
    single_gpu_reason_ = "the script does not use torch.distributed, so it trains on one GPU";
}

void ScriptRecords::add_source(const std::string& file) {
  Record record = load_record(file);
  const RankRecord& first = record.ranks.front();
  RecordOrigin origin{record.file, first.header.ranks, shards_state(first)};
  std::string generation = first.header.generation;
  sources_.push_back({std::move(origin), std::move(generation), std::move(record)});
}

ScriptChoice ScriptRecords::choice(const Offer& offer, std::int64_t gpus) {
  if (question_.keeps_topology) return {offer.topology, &base_.topology, gpus};
  if (!topologies_.contains(offer.topology))
    topologies_.emplace(offer.topology, load_topology(offer.topology, library_));
  return {offer.topology, &topologies_.at(offer.topology), gpus};
}

std::vector<const ScriptRecords::Source*> ScriptRecords::sources_near(
    const ScriptChoice& choice) const {
  std::vector<const Source*> sources;
  sources.reserve(sources_.size());
  for (const Source& source : sources_) sources.push_back(&source);
  // A record of the same generation comes first, since it shows how the script treats that GPU.
  std::ranges::stable_sort(sources, {}, [&](const Source* source) {
    return std::pair(source->generation != choice.topology->device.generation,
                     std::abs(source->origin.ranks - choice.gpus));
  });
  return sources;
}

std::optional<std::string> ScriptRecords::known_failure(const ScriptChoice& choice) const {
  const Device& device = choice.topology->device;
  if (options_.capture && !can_capture_for(device))
    return device.name + " is not a CUDA GPU, and capture supports no other";
  if (choice.gpus > 1 && single_gpu_reason_) return single_gpu_reason_;
  for (const auto& [failed, reason] : failures_)
    if ((failed.first.empty() || failed.first == device.generation) &&
        (failed.second == 0 || failed.second == choice.gpus))
      return reason;
  return std::nullopt;
}

ScriptPrediction ScriptRecords::predicted(const ScriptChoice& choice) {
  const Topology& topology = *choice.topology;
  const std::vector<const Source*> sources = sources_near(choice);
  const auto is_own = [&](const Source* source) {
    return source->generation == topology.device.generation;
  };
  const bool is_captured = is_own(sources.front()) && sources.front()->origin.ranks == choice.gpus;
  if (const auto failure = known_failure(choice); failure && !is_captured)
    return rejected_choice(choice, *failure);
  for (const Source* source : sources)
    if (is_own(source) && from_record(choice, *source).basis == ScriptBasis::kRecord)
      return from_record(choice, *source);
  const auto rejection = [&](ScriptBasis basis) {
    const ClusterAnswer nearest = from_record(choice, *sources.front()).answer;
    ScriptPrediction rejected = rejected_choice(choice, nearest.refused, basis);
    rejected.answer.refused_for_buyer = nearest.refused_for_buyer;
    return rejected;
  };
  if (!options_.capture || is_captured || choice.gpus > topology.num_gpus() ||
      !topology.has_one_device() || topology.ranks_per_gpu > 1)
    return rejection(ScriptBasis::kRecord);
  const ScriptPrediction* bound = nullptr;
  bool is_out_of_reach = false;
  for (const Source* source : sources) {
    const ScriptPrediction& estimate = from_estimate(choice, *source);
    if (estimate.basis <= ScriptBasis::kEstimate) return estimate;
    if (estimate.basis != ScriptBasis::kBound || bound) continue;
    if (estimate.answer.num_gpus == choice.gpus || may_scale(*source, choice.gpus))
      bound = &estimate;
    else
      is_out_of_reach = true;
  }
  if (bound) return *bound;
  const bool is_given_up = is_out_of_reach && has_failed_count_ && question_.searches_sizes;
  return rejection(is_given_up ? ScriptBasis::kRecord : ScriptBasis::kUnknown);
}

bool ScriptRecords::may_scale(const Source& source, std::int64_t gpus) const {
  const std::int64_t captured = source.origin.ranks;
  // After a count has failed, advance by one doubling at a time, since each may fail too.
  if (has_failed_count_) return gpus == 2 * captured || 2 * gpus == captured;
  // A script that derives its parallelism from the GPU count rarely accepts every count.
  const auto [fewer, more] = std::minmax(captured, gpus);
  return captured == 1 ||
         (more % fewer == 0 && std::has_single_bit(static_cast<std::uint64_t>(more / fewer)));
}

std::vector<std::string> ScriptRecords::changes_for(const ScriptChoice& choice,
                                                    const Source& source) const {
  std::vector<std::string> changes =
      changes_to_record(base_, source.origin.file, source.origin.ranks, choice.gpus);
  if (!question_.keeps_topology) changes.push_back("topology=" + choice.name);
  return changes;
}

ScriptPrediction ScriptRecords::simulated(const ScriptChoice& choice, Scenario scenario,
                                          ScriptBasis basis) const {
  if (question_.now) question_.now(choice.name + ", " + counted(choice.gpus, "GPU"));
  const bool is_estimate = basis != ScriptBasis::kRecord;
  const RecordOrigin& origin = scenario.recorded->origin;
  ClusterAnswer answer{.topology = choice.name, .num_gpus = choice.gpus};
  answer.origin = {
      {"record", origin.file}, {"captured_gpus", origin.ranks}, {kEstimatedKey, is_estimate}};
  const Report report = predict(scenario).report;
  const StageMemory& fullest = report.memory[report.fullest_stage];
  if (report.facts->tokens == 0)
    throw Error(ErrorKind::kInput, base_.file +
                                       ": the capture does not show the batch size, which a "
                                       "search needs; set capture.samples_per_step");
  const bool fits = report.fit != Fit::kDoesNotFit;
  const double limit =
      options_.headroom > 0 ? 1 - options_.headroom : kDoesNotFitFrom + kUncertainExcess;
  if (!fits || (options_.headroom > 0 && fullest.share() > limit)) {
    const std::string needs = std::string("the script needs ") +
                              (is_estimate ? "an estimated " : "") + to_text(fullest.reserved) +
                              " of " + to_text(report.memory_capacity);
    answer.refused = needs + (fits ? ", which leaves less than --headroom" : "") +
                     "; `stepcast tune --vary` tries its arguments";
    answer.refused_for_buyer = needs + (fits ? ", which leaves too little free memory" : "");
  }
  answer.best = FoundPlan{.plan = {},
                          .figure = report.expected_step_time.value(),
                          .step_time = report.step_time,
                          .expected_step_time = report.expected_step_time,
                          .memory_share = fullest.share(),
                          .bound = {},
                          .report = report};
  answer.scenario = std::move(scenario);
  return {.basis = basis,
          .answer = std::move(answer),
          .may_fit = is_estimate && fullest.share() <= limit * kEstimateMemoryMargin};
}

const ScriptPrediction& ScriptRecords::from_record(const ScriptChoice& choice,
                                                   const Source& source) {
  const Cache::key_type key{choice.name, choice.gpus, source.origin.file};
  if (const auto known = recorded_.find(key); known != recorded_.end()) return known->second;
  try {
    Scenario scenario =
        load_changed_scenario(question_.scenario, library_, changes_for(choice, source));
    return recorded_[key] = simulated(choice, std::move(scenario), ScriptBasis::kRecord);
  } catch (const Error& error) {
    const bool is_uncovered = error.kind() == ErrorKind::kInfeasible;
    // An error in the user's own record ends the search. One in a later record rejects its choice.
    if (!is_uncovered && &source == &sources_.front()) throw;
    return recorded_[key] =
               rejected_choice(choice, first_line_of(error),
                               is_uncovered ? ScriptBasis::kUnknown : ScriptBasis::kRecord);
  }
}

const ScriptPrediction& ScriptRecords::from_estimate(const ScriptChoice& choice,
                                                     const Source& source) {
  const Cache::key_type key{choice.name, choice.gpus, source.origin.file};
  if (const auto known = estimated_.find(key); known != estimated_.end()) return known->second;
  try {
    return estimated_[key] = estimated(choice, source);
  } catch (const Error& error) {
    return estimated_[key] = rejected_choice(choice, first_line_of(error), ScriptBasis::kUnknown);
  }
}

ScriptPrediction ScriptRecords::estimated(const ScriptChoice& choice, const Source& source) const {
  const Device& device = choice.topology->device;
  const bool is_other_gpu = source.generation != device.generation;
  if (is_other_gpu && !can_convert_record(source.record.ranks.front().header, device))
    return rejected_choice(choice, "", ScriptBasis::kUnknown);
  if (is_other_gpu && !options_.traits.may_change_dtype && !options_.is_exhaustive)
    if (const std::optional<Dtype> dtype = missing_dtype(source.record, device))
      return rejected_choice(choice, "the script computes in " + std::string(name_of(*dtype)) +
                                         ", which " + device.name + " lacks");
  Record record = source.record;
  const bool is_certain = !is_other_gpu || convert_record(record, device);
  const std::int64_t captured = source.origin.ranks;
  const bool has_count = captured == choice.gpus ||
                         (source.origin.is_sharded ? reshard_record(record, choice.gpus)
                                                   : change_replicas(record, choice.gpus).empty());
  // In the best case, more GPUs share the work and the training state without any loss.
  const double share = static_cast<double>(captured) / static_cast<double>(choice.gpus);
  if (!has_count && share < 1) scale_training_state(record, share);
  const ScriptChoice loaded{choice.name, choice.topology, has_count ? choice.gpus : captured};
  if (loaded.gpus > choice.topology->num_gpus())
    return rejected_choice(choice, "", ScriptBasis::kUnknown);

  const std::string text =
      write_out(question_.scenario, library_, changes_for(loaded, source)).text;
  Scenario scenario = read_scenario_files(parse_json(text, base_.file).root(), library_);
  scenario.recorded = std::make_shared<const RecordedStep>(
      RecordedStep{.job = {}, .facts = {}, .origin = source.origin});
  ScriptPrediction prediction =
      simulated(loaded, with_record(std::move(scenario), std::move(record)),
                is_certain && has_count ? ScriptBasis::kEstimate : ScriptBasis::kBound);
  // Fewer GPUs communicate less, so they are assumed to be slightly more efficient.
  if (Seconds& step = prediction.answer.best->expected_step_time; !has_count)
    step = step * share * (share > 1 ? 1 - kSearchMargin : 1);
  if (!is_other_gpu) return prediction;
  const bool is_newer = device.cuda_features().compute_capability >
                        find_generation(source.generation).highest_capability;
  prediction.possible_speedup =
      is_newer && options_.traits.queries_capability ? kNewerKernelsMargin : kEstimateSpeedMargin;
  prediction.may_fit |= options_.traits.queries_memory;
  return prediction;
}

std::optional<Error> ScriptRecords::try_capture(const ScriptChoice& choice,
                                                const std::string& label) {
  try {
    add_source(options_.capture(*choice.topology, choice.gpus, label));
    const Source& added = sources_.back();
    if (added.generation == choice.topology->device.generation && added.origin.ranks == choice.gpus)
      return std::nullopt;
    throw Error(ErrorKind::kInput, "the script chooses its own number of GPUs");
  } catch (const Error& error) {
    failures_[{choice.topology->device.generation, choice.gpus}] = first_line_of(error);
    return error;
  }
}

std::string ScriptRecords::next_label(std::size_t remaining) {
  ++captures_;
  return "capture " + std::to_string(captures_) + " of " +
         std::to_string(captures_ + remaining - 1);
}

void ScriptRecords::capture(const ScriptChoice& choice, std::size_t remaining) {
  const std::optional<Error> error = try_capture(choice, next_label(remaining));
  if (!error) return;
  const std::string reason = first_line_of(*error);
  if (error->problems().front().code == kNoProcessGroupCode && choice.gpus > 1) {
    single_gpu_reason_ = reason;
    return;
  }
  // Find out whether the generation or the count is the cause, so that neither is tried again. If
  // both are new, that takes a capture of the new generation with the original count.
  const std::string& generation = choice.topology->device.generation;
  const auto has_generation = [&] {
    return std::ranges::count(sources_, generation, &Source::generation) > 0;
  };
  const bool has_count = std::ranges::any_of(
      sources_, [&](const Source& source) { return source.origin.ranks == choice.gpus; });
  if (!has_generation() && !has_count) {
    const ScriptChoice original{choice.name, choice.topology, base_.recorded->origin.ranks};
    if (original.gpus > choice.topology->num_gpus()) return;
    try_capture(original, next_label(std::max<std::size_t>(remaining - 1, 1)));
  }
  if (!has_generation()) {
    failures_[{generation, 0}] = reason;
  } else if (!has_count) {
    failures_[{"", choice.gpus}] = reason;
    has_failed_count_ = true;
  }
}

}  // namespace stepcast
