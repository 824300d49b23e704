#include "sim/apps/fit/calibration/collective_calibration.h"

#include <algorithm>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/fit/calibration/collective_model.h"
#include "sim/apps/fit/calibration/link_shortfall.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/cost/network_fields.h"

namespace stepcast {
namespace {

/// More than in the fit of shared profiles: what one sweep shows at a size says little of the next
/// sweep, and what is left at its own sizes goes into corrections. (`calibrate-network --one-sweep`
/// with 0.03 to 1: the same sweep wants less, a system's other sweeps 0.2 to 0.3.)
constexpr double kSweepNoise = 0.22;
/// Bounds of a correction, as the profile's format has them.
constexpr double kLeastFactor = 0.1, kMostFactor = 10;
constexpr double kReportedError = 0.05;  ///< a larger error after the correction gets a note
constexpr double kLeastSigma = 0.02;

using SweepKey = std::tuple<CollectiveKind, std::int64_t, std::int64_t>;  ///< op, ranks, nodes

SweepKey key_of(const CollectiveSample& sample) {
  return {sample.row.op, sample.row.ranks, sample.row.nodes};
}

/// Returns why a sample gives no correction for collectives in training, or nothing if it gives
/// one.
std::string_view why_uncorrected(const CollectiveSample& sample, const NetworkProfile& profile) {
  if (sample.together != nullptr) return "their groups (NCCL_TESTS_SPLIT) shared links";
  if (sample.row.settings.launch == BenchLaunch::kPython)
    return "they include the time of a call from Python";
  CollectiveSample in_training = sample;
  in_training.row.settings.launch = BenchLaunch::kProcessPerGpu;
  if (in_training.predicted_s(profile) < sample.predicted_s(profile))
    return "they measure how fast one process launches on several GPUs; run nccl-tests with -g 1";
  return {};
}

/// Measured over fitted, by sweep and size; the median where a size was timed more than once.
std::vector<CollectiveCorrection> corrections_of(const std::vector<CalibratedSample>& samples,
                                                 const NetworkProfile& profile) {
  std::map<SweepKey, std::map<std::int64_t, std::vector<double>>> ratios;
  for (const CalibratedSample& fitted : samples)
    if (why_uncorrected(*fitted.sample, profile).empty())
      ratios[key_of(*fitted.sample)][fitted.sample->row.size].push_back(
          fitted.sample->measured_s() / fitted.fitted_s);
  std::vector<CollectiveCorrection> corrections;
  for (const auto& [sweep, by_size] : ratios) {
    CollectiveCorrection correction{.op = std::string(name_of(std::get<0>(sweep))),
                                    .ranks = std::get<1>(sweep),
                                    .nodes = std::get<2>(sweep),
                                    .sizes = {},
                                    .factors = {}};
    for (const auto& [size, factors] : by_size) {
      correction.sizes.push_back(size);
      correction.factors.push_back(std::clamp(median(factors), kLeastFactor, kMostFactor));
    }
    corrections.push_back(std::move(correction));
  }
  return corrections;
}

/// Returns a note for each reason why the corrected `profile` misses timings.
std::vector<Note> notes_of(const std::vector<CalibratedSample>& samples,
                           const NetworkProfile& profile) {
  std::map<std::string_view, std::int64_t> counts;
  for (const CalibratedSample& fitted : samples) {
    const double measured = fitted.sample->measured_s();
    if (std::abs(fitted.corrected_s / measured - 1) <= kReportedError) continue;
    std::string_view why = why_uncorrected(*fitted.sample, profile);
    if (const double factor = measured / fitted.fitted_s;
        why.empty() && (factor < kLeastFactor || factor > kMostFactor))
      why = "a correction is at most tenfold; check --topology";
    ++counts[why.empty()
                 ? "repeated timings disagree, or they are faster than the fitted links allow"
                 : why];
  }
  std::vector<Note> notes;
  notes.reserve(counts.size());
  for (const auto& [why, count] : counts)
    notes.push_back(warning_note("missed_timings", "the profile misses " +
                                                       counted(count, "timing") +
                                                       " by more than 5 %: " + std::string(why)));
  return notes;
}

CollectiveDomain domain_of(const std::vector<const CollectiveSample*>& samples) {
  CollectiveDomain domain;
  domain.min_size = samples.front()->row.size;
  for (const CollectiveSample* sample : samples) {
    const std::string op(name_of(sample->row.op));
    if (std::find(domain.ops.begin(), domain.ops.end(), op) == domain.ops.end())
      domain.ops.push_back(op);
    domain.min_size = std::min(domain.min_size, sample->row.size);
    domain.max_size = std::max(domain.max_size, sample->row.size);
    domain.max_ranks = std::max(domain.max_ranks, sample->row.ranks);
    domain.max_nodes = std::max(domain.max_nodes, sample->row.nodes);
  }
  return domain;
}

/// Of the closed forms: two thirds of the samples are nearer than this.
double sigma_of(const std::vector<CalibratedSample>& samples) {
  std::vector<double> errors;
  for (const CalibratedSample& fitted : samples)
    errors.push_back(std::abs(fitted.fitted_s / fitted.sample->measured_s() - 1));
  return std::max(kLeastSigma, percentile(errors, 0.68));
}

/// A line of a table as a run of one point. Throws Error(kInput), without the place.
NcclTestsRun run_of(const std::string& file, int line, const CsvCells& cells, const Node& node) {
  const std::int64_t ranks = std::max<std::int64_t>(cells.integer("n_gpus").value_or(0), 0);
  NcclTestsRun run{.file = file,
                   .op = find_bench_op(cells.text("collective")),
                   .ranks = ranks,
                   .hosts = cells.integer("nodes").value_or(divided_up(ranks, node.gpus)),
                   .points = {{.line = line,
                               .size = cells.integer("size_bytes").value_or(0),
                               .time_us = cells.number("time_us").value_or(0)}}};
  const NcclTestsPoint& point = run.points.front();
  if (run.ranks < 1 || run.hosts < 1 || run.hosts > run.ranks || point.size < 1 ||
      !(point.time_us > 0))
    throw Error(ErrorKind::kInput,
                "n_gpus, nodes, size_bytes and time_us must be above 0, and nodes at most n_gpus");
  if (run.ranks == 1)
    throw Error(ErrorKind::kInput, "n_gpus = 1 sends nothing over a link; remove the row");
  return run;
}

}  // namespace

Calibration calibrate(const std::vector<const CollectiveSample*>& samples,
                      const NetworkProfile& base, const std::string& name) {
  if (samples.empty()) throw Error(ErrorKind::kUnsupported, "no timings remain for calibration");
  Calibration result;
  result.profile = base;
  result.profile.corrections.clear();
  result.warnings = learn_shortfalls(samples, result.profile);
  const std::vector<CollectiveParameter> parameters = calibration_parameters(result.profile);
  const std::vector<CollectiveParameter> shipped = calibration_parameters(base);
  FitData data{.measured = {}, .weights = {}, .noise = kSweepNoise};
  ProfilesByUse bases;
  for (const CollectiveSample* sample : samples) {
    data.measured.push_back(sample->measured_s());
    bases.emplace(std::pair(sample->network, sample->generation), result.profile);
  }
  CollectiveModel model(samples, parameters, bases);
  const FitResult fit = fit_logs(model, priors_of(parameters), data);

  result.profile.name = name;
  result.profile.grade = Grade::kFitted;
  result.profile.generations.clear();
  set_parameters(parameters, fit.at.values, "", "", result.profile);
  for (std::size_t i = 0; i < parameters.size(); ++i)
    result.parameters.push_back({.name = parameters[i].prior.name,
                                 .before = shipped[i].prior.centre,
                                 .value = fit.at.values[i],
                                 .sigma = fit.sigma[i]});
  for (std::size_t i = 0; i < samples.size(); ++i)
    result.samples.push_back({.sample = samples[i],
                              .before_s = samples[i]->predicted_s(base),
                              .fitted_s = fit.at.predicted[i],
                              .corrected_s = 0});
  result.profile.relative_sigma = sigma_of(result.samples);
  result.profile.domain = domain_of(samples);
  std::erase_if(result.profile.sigmas, [&](const OperationSigma& row) {
    return std::ranges::find(result.profile.domain->ops, row.op) !=
           result.profile.domain->ops.end();
  });
  result.profile.corrections = corrections_of(result.samples, result.profile);
  for (CalibratedSample& sample : result.samples)
    sample.corrected_s = sample.sample->predicted_s(result.profile);
  result.notes = notes_of(result.samples, result.profile);
  return result;
}

void add_table(const std::string& file, const Topology& topology, CollectiveSamples& set) {
  const CsvTable table = read_csv_file(file);
  require_collective_columns(table, {});
  std::vector<Problem> problems;
  for (const CsvRecord& record : table.records) {
    const CsvCells cells(table, record);
    if (const std::string quality = cells.text("quality"); !quality.empty() && quality != "ok") {
      set.skipped.emplace_back(file + ":" + std::to_string(record.line),
                               "its quality is \"" + quality + "\", not \"ok\"");
      continue;
    }
    try {
      add_run(run_of(file, record.line, cells, topology.node), topology, set, cells.text("notes"));
    } catch (const Error& error) {
      problems.push_back(
          {.file = file, .line = record.line, .column = 0, .path = {}, .message = error.what()});
    }
  }
  if (!problems.empty()) throw Error(ErrorKind::kInput, std::move(problems));
}

void add_run(const NcclTestsRun& run, const Topology& topology, CollectiveSamples& set,
             const std::string& notes) {
  CollectiveSystem system;
  system.name = topology.name;
  system.network_profile = topology.network_profile;
  system.topology = topology;
  TimedCollective row;
  row.op = run.op;
  row.ranks = run.ranks;
  row.nodes = spans_hosts(topology.node) ? (run.ranks + topology.node.gpus - 1) / topology.node.gpus
                                         : run.hosts;
  row.per_node = (run.ranks + row.nodes - 1) / row.nodes;
  row.nic_bandwidth = topology.node.nic_bandwidth;
  row.settings.launch = run.launch;
  if (!notes.empty()) read_collective_notes(notes, row);
  if (row.nodes > topology.num_nodes || row.per_node > topology.node.gpus)
    throw Error(ErrorKind::kInput, run.file + ": " + counted(run.ranks, "rank") + " on " +
                                       counted(row.nodes, "node") + " are more than topology \"" +
                                       topology.name + "\" has (" +
                                       std::to_string(topology.num_nodes) + " of " +
                                       counted(topology.node.gpus, "GPU") +
                                       "); pass the machine's own topology, or --nodes if several "
                                       "nodes have the same host name");
  const ConcurrentBench* together = nullptr;
  if (!run.groups.empty()) {
    together = &set.benches.bench(topology, run.op, row.per_node, run.groups);
    std::set<std::int64_t> nodes;
    for (const std::int64_t rank : run.groups.front()) nodes.insert(rank / row.per_node);
    row.ranks = std::ssize(run.groups.front());
    row.nodes = std::ssize(nodes);
    row.per_node = (row.ranks + row.nodes - 1) / row.nodes;
  }
  const CollectiveBench& bench = set.benches.bench(system, row);
  for (const NcclTestsPoint& point : run.points) {
    row.size = point.size;
    row.time_us = point.time_us;
    set.samples.push_back({.id = run.file + ":" + std::to_string(point.line),
                           .system = system.name,
                           .sweep = run.file,
                           .network = topology.network_profile,
                           .generation = topology.device.generation,
                           .row = row,
                           .bench = &bench,
                           .together = together});
  }
}

}  // namespace stepcast
