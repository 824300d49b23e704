#include "sim/apps/fit/calibration/link_shortfall.h"

#include <algorithm>
#include <cmath>
#include <map>
#include <tuple>

#include "sim/base/numerics/statistics.h"
#include "sim/base/printed.h"
#include "sim/topology/device_labels.h"

namespace stepcast {
namespace {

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

}  // namespace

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

}  // namespace stepcast
