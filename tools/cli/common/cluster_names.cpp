#include "tools/cli/common/cluster_names.h"

#include <algorithm>

#include "sim/base/plain_text.h"
#include "sim/scenario/draft/draft.h"
#include "sim/scenario/spellings.h"
#include "tools/cli/common/output.h"

namespace stepcast::cli {
namespace {

/// Looks up and edits options in a command line that has not been parsed yet. Arguments after "--"
/// are ignored.
class TypedWords {
 public:
  TypedWords(std::vector<std::string>& words, const Command& command)
      : words_(words), command_(command) {}

  bool takes(std::string_view flag) const { return option_named(command_, flag) != nullptr; }

  /// Returns a mutable pointer to the value given for any of the space-separated `flags`, or null
  /// if there is none. Splits "--flag=value" into two arguments, so that the value is a separate
  /// string.
  std::string* value_of(std::string_view flags) {
    for (auto word = words_.begin() + 2; word != end(); ++word) {
      const std::size_t equals = word->find('=');
      if (!is_listed(word->substr(0, equals), flags)) continue;
      if (equals == std::string::npos) return word + 1 != end() ? &word[1] : nullptr;
      std::string value = word->substr(equals + 1);
      word->erase(equals);
      return &*words_.insert(word + 1, std::move(value));
    }
    return nullptr;
  }

  /// Returns the argument that names the cluster, or null. It is the value of --topology, or the
  /// first positional argument of the subcommands `topology` and `collective`.
  std::string* cluster() {
    if (takes("--topology")) return value_of("--topology --cluster");
    if (!is_listed(command_.name, "topology collective")) return nullptr;
    for (auto word = words_.begin() + 2; word != end(); ++word) {
      if (!word->starts_with('-')) return &*word;
      const Option* const option = option_named(command_, *word);
      if (option != nullptr && !option->is_flag() && word + 1 != end()) ++word;
    }
    return nullptr;
  }

  void add(const std::string& flag, std::int64_t value) {
    if (takes(flag) && word_after(words_, flag).empty())
      words_.insert(end(), {flag, std::to_string(value)});
  }

 private:
  std::vector<std::string>::iterator end() const { return std::ranges::find(words_, "--"); }

  std::vector<std::string>& words_;
  const Command& command_;
};

/// The values of --set with which the user decides the size of the cluster.
constexpr std::string_view kSizeOverrides =
    "topology=* --set=topology=* *num_gpus=* *num_nodes=* *node=* *node.gpus=* *node_groups* "
    "*data_centers* *ranks_per_gpu=*";

/// Returns the largest number in a value of --gpus such as "4,8", or 0.
std::int64_t largest_count(const std::string& text) {
  std::int64_t largest = 0;
  for (const std::string& count : split_at(text, ","))
    largest = std::max(largest, gpu_count_in(count));
  return largest;
}

/// Returns the overrides of the cluster and of the GPU count among the values of --set.
Changes size_overrides_in(const std::vector<std::string>& words) {
  Changes changes;
  for (std::string_view word : words) {
    if (word == "--") break;
    if (word.starts_with("--set=")) word.remove_prefix(word.find('=') + 1);
    if (is_listed(word, "topology=* num_gpus=* gpus=*")) changes.emplace_back(word);
  }
  return changes;
}

/// Returns the GPUs of the usual server of the card `name` if `gpus` need several of them, or 0.
std::int64_t repeated_server_gpus(const std::string& name, std::int64_t gpus,
                                  const Library& library) {
  const std::string machine = machine_for(name, gpus, library);
  if (gpus <= 1 || machine == name) return 0;
  const Topology server = load_topology(machine, library);
  return server.num_nodes == 1 && gpus > server.node.gpus ? server.node.gpus : 0;
}

}  // namespace

void spell_out_cluster(std::vector<std::string>& words, const Command& command) {
  constexpr std::int64_t kUsualNodeGpus = 8;
  TypedWords typed(words, command);
  if (!typed.takes("--gpus")) return;
  const bool has_gpus = !word_after(words, "--gpus").empty();
  const bool has_nodes = !word_after(words, "--nodes --nnodes --num-nodes").empty();
  const bool has_changes = !word_after(words, "--set --gpus-per-node").empty();
  const std::int64_t gpus = largest_count(word_after(words, "--gpus"));
  if (std::string* const list = typed.value_of("--topologies");
      list != nullptr && gpus > 1 && !list->starts_with('{')) {
    std::string names;
    for (const std::string& name : split_at(*list, ","))
      names += (names.empty() ? "" : ",") + cluster_with_room(name, gpus, find_library());
    *list = names;
  }
  const Draft sets(typed.takes("--tp") && command.name != "import" ? size_overrides_in(words)
                                                                   : Changes());
  const std::int64_t job_gpus = sets.count("num_gpus", gpus);
  // With --nodes, or in a larger job, the count in a name such as "4x3090" means GPUs per node.
  const auto node_size = [&](std::int64_t count) {
    return count <= kUsualNodeGpus && (has_nodes || job_gpus > count) ? count : 0;
  };
  if (const auto stated = sets.get("topology"))
    if (const auto [cluster, count] = counted_cluster(*stated, find_library());
        node_size(count) > 0)
      typed.add("--gpus-per-node", count);
  std::string* const name = typed.cluster();
  if (name == nullptr) return;
  const Library library = find_library();
  const auto [cluster, count] = counted_cluster(*name, library);
  const bool keeps_servers = has_listed_word(words, kSizeOverrides) ||
                             word_after(words, "--gpus").find(',') != std::string::npos;
  std::int64_t per_node =
      keeps_servers ? 0 : repeated_server_gpus(*name, count > 0 ? count : gpus, library);
  if (count == 0) {
    // Resolve a GPU name such as "4090" to a single-GPU machine only for the `topology` subcommand.
    // Subcommands that load a scenario choose the machine later, once they know the parallelism
    // plan.
    const bool shows_one = command.name == "topology" && gpus <= 1 && !has_changes && !has_nodes;
    *name = shows_one ? machine_for(*name, 1, library) : cluster_with_room(*name, gpus, library);
  } else if (!has_gpus && !has_nodes && node_size(count) == 0) {
    *name = cluster;
    typed.add("--gpus", count);
  } else {
    const std::string server = machine_for(*name, std::max<std::int64_t>(count, 2), library);
    *name = server == *name ? cluster : server;
    if (count > kUsualNodeGpus && gpus != count)
      print_note(
          warning_note("ignored_option",
                       "the count in the cluster's name has no effect beside --gpus or --nodes",
                       {{"option", "--topology"}}));
    per_node = node_size(count);
  }
  if (per_node > 0) typed.add("--gpus-per-node", per_node);
}

}  // namespace stepcast::cli
