#include "sim/question/card_machines.h"

#include <algorithm>

#include "sim/scenario/spellings.h"

namespace stepcast {
namespace {

/// Returns the num_gpus that the scenario overrides in `changes` set. If they do not set it,
/// returns the GPU count that their parallelism degrees require.
std::int64_t cards_needed(const Changes& changes) {
  // Cap each parallel size so that their product cannot overflow.
  constexpr std::int64_t kLargestDegree = 1024;
  const auto degree = [&](const std::string& key) {
    return std::clamp<std::int64_t>(number_set(changes, "plan." + key, 1), 1, kLargestDegree);
  };
  const std::int64_t trainers =
      degree("pp") * std::max(degree("tp") * degree("cp") * degree("dp"), degree("ep"));
  return number_set(changes, "num_gpus",
                    std::max(trainers, number_set(changes, "rl.generation.tp", 1)) +
                        number_set(changes, "rl.generation.gpus", 0));
}

}  // namespace

void resolve_card(Changes& changes, const Question& question, const Library& library) {
  const std::string name = value_set(changes, "topology").value_or("");
  if (name.empty() || question.has_several_clusters) return;
  const auto [cluster, count] = counted_cluster(name, library);
  if (count > 0 && library_name(name, library, &Library::topology_file) == cluster) {
    replace_value(changes, "topology", cluster);
    if (question.num_gpus == 0 && !question.open_size && !value_set(changes, "num_gpus"))
      changes.push_back("num_gpus=" + std::to_string(count));
    return;
  }
  const std::int64_t gpus = question.num_gpus > 0 ? question.num_gpus : cards_needed(changes);
  // Do not switch to the single-GPU topology if a scenario file or a search determines the GPU
  // count, which may then be larger than `gpus`.
  if (gpus == 1 && (question.open_size || !question.scenario.empty())) return;
  // Do not switch to the single-GPU topology if the user overrides node or network fields, because
  // those imply a multi-GPU server or a cluster.
  if (gpus == 1 &&
      overrides_any(changes,
                    "topology.node.gpus topology.node.nic* topology.num_nodes topology.fabric*"))
    return;
  replace_value(changes, "topology", machine_for(name, gpus, library));
}

}  // namespace stepcast
