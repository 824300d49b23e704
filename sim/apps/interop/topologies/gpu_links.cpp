#include "sim/apps/interop/topologies/gpu_links.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "sim/apps/interop/topologies/disjoint_sets.h"
#include "sim/apps/interop/topologies/import_notes.h"

namespace stepcast {
namespace {

/// Adds warnings for GPUs that have fewer links than the others. `effect` is appended to the
/// warning about GPUs that lack only some links.
void warn_of_missing_links(const std::vector<std::int64_t>& links, const std::string& effect,
                           NodeSketch& sketch) {
  const std::string link = sketch.amd_target.empty() ? "NVLink" : "xGMI link";
  const std::int64_t most = std::ranges::max(links);
  std::vector<std::string> without, fewer;
  for (std::size_t gpu = 0; gpu < links.size(); ++gpu) {
    const std::string name = "GPU " + std::to_string(gpu);
    if (links[gpu] == 0 && most > 0)
      without.push_back(name);
    else if (links[gpu] < most)
      fewer.push_back(name + " has " + std::to_string(links[gpu]));
  }
  warn_of_names(sketch.warnings, "unlinked_gpus", "", without,
                (without.size() == 1 ? " has no " : " have no ") + link +
                    " to any other GPU, although other GPUs have some; that traffic "
                    "crosses PCIe, which slows every collective that includes it");
  warn_of_names(sketch.warnings, "missing_gpu_links", "links are missing: ", fewer,
                " of the " + std::to_string(most) + " " + link + "s that other GPUs have" + effect);
}

/// Returns text to append to the warning about missing links, such as "; there is none between GPUs
/// 0 and 3". Returns "" if all GPU pairs are directly linked, or if the node is far from a full
/// mesh (fewer than 75 % of the pairs are linked).
std::string unlinked_pairs(const NodeSketch& sketch) {
  if (4 * std::ssize(sketch.nvlinks) < 3 * sketch.gpus * (sketch.gpus - 1) / 2) return "";
  std::set<std::pair<std::int64_t, std::int64_t>> linked;
  for (const MeshLink& link : sketch.nvlinks) linked.emplace(link.a, link.b);
  std::vector<std::string> pairs;
  for (std::int64_t a = 0; a < sketch.gpus; ++a)
    for (std::int64_t b = a + 1; b < sketch.gpus; ++b)
      if (!linked.contains({a, b}))
        pairs.push_back("GPUs " + std::to_string(a) + " and " + std::to_string(b));
  return pairs.empty() ? "" : "; there is none between " + abridged_names(pairs);
}

/// groups[i] is the group ID of GPU i. Returns the group size if all groups are equally large and
/// consist of consecutive GPUs, and otherwise 0.
std::int64_t size_of_even_groups(const std::vector<std::size_t>& groups) {
  const auto size = static_cast<std::size_t>(std::ranges::count(groups, groups.front()));
  bool is_even = groups.size() % size == 0;
  for (std::size_t a = 0; a < groups.size(); ++a)
    for (std::size_t b = 0; b < a; ++b)
      is_even = is_even && (groups[a] == groups[b]) == (a / size == b / size);
  return is_even ? static_cast<std::int64_t>(size) : 0;
}

}  // namespace

std::vector<std::int64_t> links_of_gpus(const NodeSketch& sketch) {
  std::vector<std::int64_t> links(static_cast<std::size_t>(sketch.gpus));
  for (const MeshLink& link : sketch.nvlinks)
    for (const std::int64_t gpu : {link.a, link.b})
      links[static_cast<std::size_t>(gpu)] += link.count;
  return links;
}

void join_by_switches(const std::vector<std::int64_t>& links, NodeSketch& sketch) {
  std::vector<std::int64_t> joined;
  std::int64_t fewest = std::ranges::max(links);
  for (std::size_t gpu = 0; gpu < links.size(); ++gpu) {
    if (links[gpu] == 0) continue;
    joined.push_back(static_cast<std::int64_t>(gpu));
    fewest = std::min(fewest, links[gpu]);
  }
  warn_of_missing_links(links,
                        "; all GPUs are given " + std::to_string(fewest) +
                            ", because a collective runs at the pace of its slowest member",
                        sketch);
  sketch.nvlinks.clear();
  sketch.joints = joined.size() == links.size() ? Joints::kNvswitch : Joints::kPcie;
  if (sketch.joints == Joints::kNvswitch) {
    sketch.switch_nvlinks = fewest;
    return;
  }
  // Some GPUs are not attached to the switch, so model the attached ones as directly linked to each
  // other. If a GPU has more peers than links, connect it only to its nearest neighbors.
  const std::int64_t peers = std::max<std::int64_t>(std::ssize(joined) - 1, 1);
  const auto reach = static_cast<std::size_t>(peers <= fewest ? peers : fewest / 2);
  for (std::size_t a = 0; a < joined.size(); ++a)
    for (std::size_t b = a + 1; b < joined.size() && b <= a + reach; ++b)
      sketch.nvlinks.push_back({joined[a], joined[b], std::max<std::int64_t>(fewest / peers, 1)});
  sketch.notes.push_back(assumption_note(
      "nvswitch_as_bridges",
      "the NVSwitch is modeled as bridges between the GPUs that reach it, since an nvswitch node "
      "joins all GPUs"));
}

void join_by_pairs(NodeSketch& sketch) {
  const std::vector<std::int64_t> links = links_of_gpus(sketch);
  // Do not warn about unequal link counts on an MI250 (gfx90a). By design, one of its two dies may
  // have one more link than the other.
  const bool is_uneven_by_design = sketch.amd_target == "gfx90a" && std::ranges::min(links) > 0 &&
                                   2 * std::ranges::count(links, links.front()) == sketch.gpus;
  if (!is_uneven_by_design) warn_of_missing_links(links, unlinked_pairs(sketch), sketch);
  DisjointSets islands(links.size());
  for (const MeshLink& link : sketch.nvlinks)
    islands.union_set(static_cast<std::size_t>(link.a), static_cast<std::size_t>(link.b));
  sketch.joints = !sketch.nvlinks.empty() && is_one_set(islands) ? Joints::kPairs : Joints::kPcie;
}

void group_by_pcie(const std::vector<std::size_t>& switches,
                   const std::vector<std::size_t>& sockets, NodeSketch& sketch) {
  constexpr std::int64_t kMaxSockets = 8;
  sketch.gpus_per_pcie_switch = std::max<std::int64_t>(size_of_even_groups(switches), 1);
  if (size_of_even_groups(switches) == 0)
    sketch.notes.push_back(assumption_note(
        "no_pcie_switches",
        "the PCIe switches hold different numbers of GPUs, or GPUs out of order, so they are left "
        "out and no GPUs share an uplink"));
  const std::int64_t each = size_of_even_groups(sockets);
  if (each > 0 && sketch.gpus / each <= kMaxSockets)
    sketch.sockets = sketch.gpus / each;
  else
    sketch.notes.push_back(assumption_note(
        "no_socket_links",
        "the links between CPUs are left out, because the CPUs have different numbers of GPUs, "
        "have them out of order, or are more than 8"));
}

}  // namespace stepcast
