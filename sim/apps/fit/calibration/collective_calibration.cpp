#include "sim/apps/fit/calibration/collective_calibration.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <set>
#include <tuple>

#include "sim/apps/fit/calibration/collective_fit.h"
#include "sim/base/numerics/arithmetic.h"
#include "sim/base/numerics/statistics.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/cost/network_fields.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

// Detects a network whose measured bandwidth is far below that in its topology description. The
// calibration's priors allow only small corrections, so the bandwidth of such a network is scaled
// down for all collectives before the fit.

using Samples = std::vector<const CollectiveSample*>;

/// A network counts as faulty if measured time / predicted time exceeds this ratio. For comparison,
/// the 90 % prediction intervals of the built-in network profiles reach a ratio of about 1.5 for
/// large messages.
constexpr double kSickFrom = 1.6;
/// Only messages of at least this many bytes show the bandwidth; latency can dominate smaller ones.
constexpr std::int64_t kLargeMessage = 16 << 20;

constexpr std::string_view kSlowNetworkCauses =
    "Usual causes: NCCL uses sockets or too few NICs (see NET/ with NCCL_DEBUG=INFO), GPUDirect "
    "RDMA is off, or a link runs below its rate (ibstat)";

std::string slow_node_causes(const CollectiveSample& sample) {
  Device device;
  device.generation = sample.generation;
  const SmiCommands smi = smi_commands(device);
  return "Usual causes: peer-to-peer access is off (NCCL_P2P_DISABLE, ACS or an IOMMU), or "
         "links are down or narrow (" +
         smi.topology + ", " + smi.link_state + ")";
}

/// Selects the large-message measurements among the inter-node samples if `between_nodes`, or else
/// among the intra-node ones. A large message has at least kLargeMessage bytes, and at least 1/8 of
/// the largest size in the same benchmark run.
Samples largest_messages(const Samples& samples, bool between_nodes) {
  // One file may hold several runs.
  const auto run_key = [](const CollectiveSample* sample) {
    return std::tuple(sample->sweep, sample->row.op, sample->row.ranks, sample->row.nodes);
  };
  std::map<decltype(run_key(nullptr)), std::int64_t> largest;
  for (const CollectiveSample* sample : samples)
    largest[run_key(sample)] = std::max(largest[run_key(sample)], sample->row.size);
  Samples chosen = samples;
  std::erase_if(chosen, [&](const CollectiveSample* sample) {
    return (sample->row.nodes > 1) != between_nodes || sample->row.ranks < 2 ||
           sample->row.size < std::max(kLargeMessage, largest[run_key(sample)] / 8);
  });
  return chosen;
}

double slowdown_of(const Samples& samples, const NetworkProfile& profile) {
  std::vector<double> ratios;
  ratios.reserve(samples.size());
  for (const CollectiveSample* sample : samples)
    ratios.push_back(sample->measured_s() / sample->predicted_s(profile));
  return ratios.empty() ? 1 : median(ratios);
}

/// Returns the samples that show the links' bandwidth. All-to-all and sends have their own
/// protocol, and can be slow on healthy links, so they count only if no other collective was timed.
Samples samples_of_links(const Samples& samples) {
  Samples chosen = samples;
  std::erase_if(chosen, [](const CollectiveSample* sample) {
    return sample->row.op == CollectiveKind::kAllToAll ||
           sample->row.op == CollectiveKind::kSendRecv;
  });
  return chosen.empty() ? samples : chosen;
}

NetworkProfile with_bandwidth(NetworkProfile profile, bool between_nodes, double share) {
  if (between_nodes) {
    for (double* const efficiency :
         {&profile.inter_efficiency, &profile.all_to_all_inter_efficiency, &profile.p2p_efficiency,
          &profile.by_node_efficiency, &profile.sharp_efficiency, &profile.sharp_gather_efficiency})
      *efficiency *= share;
  } else {
    profile.intra_efficiency *= share;
    profile.nvls_efficiency *= share;
  }
  return profile;
}

/// Returns the factor by which the profile's link bandwidth must be scaled so that its predictions
/// match `samples`. Uses bisection.
double delivered_share(const Samples& samples, const NetworkProfile& profile, bool between_nodes) {
  double low = 1e-4, high = 1;
  for (int halving = 0; halving < 16; ++halving) {
    const double middle = std::sqrt(low * high);
    (slowdown_of(samples, with_bandwidth(profile, between_nodes, middle)) > 1 ? high : low) =
        middle;
  }
  return high;
}

/// Formats a slowdown, such as "4.2 times slower". Every slowdown warning must use this wording:
/// the profile loader detects a slow network by searching the profile's note for "times slower"
/// (kSlowFabricMark).
std::string marked_slowdown(double slowdown) {
  return printed("%.1f ", slowdown) + kSlowFabricMark;
}

MessageField slowdown_field(double slowdown) { return {"slowdown", printed("%.1f", slowdown)}; }

/// Returns a warning for each type of collective that was measured to be much slower than the other
/// types imply.
std::vector<Note> slow_collectives(const Samples& samples, const NetworkProfile& profile) {
  std::vector<Note> warnings;
  std::map<CollectiveKind, Samples> by_op;
  for (const CollectiveSample* sample : samples) by_op[sample->row.op].push_back(sample);
  for (const auto& [op, own] : by_op)
    if (const double slowdown = slowdown_of(own, profile); slowdown > kSickFrom)
      warnings.push_back({.code = "slow_collective",
                          .text = std::string(name_of(op)) + " is " + marked_slowdown(slowdown) +
                                  " than the other collectives imply; check NCCL_ALGO, NCCL_PROTO "
                                  "and the number of channels",
                          .fields = {{"op", std::string(name_of(op))}, slowdown_field(slowdown)}});
  return warnings;
}

/// Returns a warning for each slow nccl-tests log, provided that another log of the same collective
/// has the expected speed.
std::vector<Note> slow_logs(const Samples& samples, const NetworkProfile& profile) {
  std::vector<Note> warnings;
  std::map<CollectiveKind, std::map<std::string, Samples>> logs;
  for (const CollectiveSample* sample : samples)
    logs[sample->row.op][sample->sweep].push_back(sample);
  for (const auto& [op, by_log] : logs) {
    const auto is_healthy = [&](const auto& log) {
      return slowdown_of(log.second, profile) <= kSickFrom;
    };
    const auto healthy = std::ranges::find_if(by_log, is_healthy);
    if (healthy == by_log.end()) continue;
    for (const auto& [file, own] : by_log)
      if (const double slowdown = slowdown_of(own, profile); slowdown > kSickFrom)
        warnings.push_back({.code = "slow_log",
                            .text = file + " is " + marked_slowdown(slowdown) +
                                    " than the topology describes, but " + healthy->first +
                                    " is not; compare their nodes and settings, because one "
                                    "profile cannot describe both",
                            .fields = {{"file", file}, slowdown_field(slowdown)}});
  }
  return warnings;
}

/// Lowers the intra-node or inter-node bandwidth of `profile` if the large messages in `samples`
/// are much slower than a healthy network would deliver them. Returns a warning for each slowdown
/// found, and appends its text to `profile.note`.
std::vector<Note> learn_shortfalls(const Samples& samples, NetworkProfile& profile) {
  std::vector<Note> warnings;
  const auto report = [&](Note finding, std::string_view causes = {}) {
    profile.note += (profile.note.empty() ? "" : "; ") + finding.text;
    profile.has_slow_fabric = true;
    if (!causes.empty()) finding.text += ". " + std::string(causes);
    warnings.push_back(std::move(finding));
  };
  // Inter-node collectives also use intra-node links, so the intra-node bandwidth is corrected
  // first.
  for (const bool between_nodes : {false, true}) {
    const Samples large = largest_messages(samples, between_nodes);
    for (const Note& finding : slow_logs(large, profile)) report(finding);
    const Samples links = samples_of_links(large);
    if (const double slowdown = slowdown_of(links, profile); slowdown > kSickFrom) {
      const double share = delivered_share(links, profile, between_nodes);
      profile = with_bandwidth(profile, between_nodes, share);
      report({.code = "slow_fabric",
              .text = printed("large collectives %s are %s than the topology describes, as if the "
                              "links had %.2g %% of their bandwidth",
                              between_nodes ? "between nodes" : "inside a node",
                              marked_slowdown(slowdown).c_str(), 100 * share),
              .fields = {{"links", between_nodes ? "inter_node" : "intra_node"},
                         slowdown_field(slowdown)}},
             between_nodes ? std::string(kSlowNetworkCauses) : slow_node_causes(*links.front()));
    }
    for (const Note& finding : slow_collectives(large, profile)) report(finding);
  }
  return warnings;
}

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
