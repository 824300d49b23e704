// Reads Slurm's topology.conf [topology.conf(5)]. The file gives the tree of switches but no
// bandwidths; size_uplinks() derives them once the nodes are selected.
#include <algorithm>
#include <map>
#include <set>
#include <sstream>
#include <utility>

#include "sim/apps/interop/topologies/fabric_sketch.h"
#include "sim/apps/interop/topologies/hostlist.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

struct SlurmSwitch {
  int line = 0;
  std::vector<std::string> nodes = {}, child_names = {};
  double link_speed = 0;  ///< speed of the downlinks, in any unit; 0: not given
  std::vector<std::size_t> children = {};
  int height = -1;  ///< 0 for a leaf; -1: not yet known
};

/// Splits a line into "Key=value" settings. Slurm allows spaces around "=", which are removed. It
/// also allows spaces as list separators inside a quoted value, which are converted to commas
/// [src/common/parse_config.c].
std::vector<std::string> slurm_settings(const std::string& line) {
  std::vector<std::string> settings;
  bool is_quoted = false, follows_space = true;
  for (const char c : line) {
    if (c == '"') {
      is_quoted = !is_quoted;
    } else if (!is_quoted && (c == ' ' || c == '\t')) {
      follows_space = true;
    } else {
      if (settings.empty() || (follows_space && c != '=' && !settings.back().ends_with('=')))
        settings.emplace_back();
      settings.back() += c == ' ' || c == '\t' ? ',' : c;
      follows_space = false;
    }
  }
  return settings;
}

/// Returns whether a line that begins with `word` is a shell's prompt, copied from a terminal.
bool is_shell_prompt(const std::string& word) {
  return word.find('=') == std::string::npos &&
         (word.find('@') != std::string::npos ||
          is_listed(word, "[* (* *$ *% *> *:~ bash-* -bash-*"));
}

class SlurmReader {
 public:
  explicit SlurmReader(const std::string& file) {
    sketch_.file = file;
    sketch_.kind = "Slurm's topology.conf";
    sketch_.has_speeds = false;
  }

  FabricSketch read(const std::string& text) {
    std::istringstream lines(text);
    std::string joined;
    int number = 0;
    for (std::string line; std::getline(lines, line);) {
      ++number;
      line.resize(std::min(line.find('#'), line.size()));
      line.resize(line.find_last_not_of(" \t\r") + 1);
      joined += line;
      if (line.ends_with('\\'))
        joined.pop_back();
      else
        read_line(std::exchange(joined, ""), number);
    }
    read_line(joined, number);
    find_children();
    for (std::size_t i = 0; i < switches_.size(); ++i) find_height(i, 0);
    add_hosts();
    if (sketch_.hosts.empty())
      reject(0, "names no nodes; expected lines such as SwitchName=leaf0 Nodes=gpu[01-16]");
    add_cables();
    return std::move(sketch_);
  }

 private:
  [[noreturn]] void reject(int line, const std::string& message,
                           ErrorKind kind = ErrorKind::kInput) const {
    throw Error(kind, {{.file = sketch_.file,
                        .line = line,
                        .message = message,
                        .unsupported = kind == ErrorKind::kUnsupported}});
  }

  std::vector<std::string> names_of(const std::string& key, const std::string& list, int line) {
    constexpr std::size_t kMaxNames = 32 * kMaxFabricHosts;
    std::vector<std::string> names;
    try {
      names = expand_hostlist(list, kMaxFabricHosts);
    } catch (const Error& error) {
      reject(line, key + ": " + error.what());
    }
    if ((listed_names_ += names.size()) > kMaxNames)
      reject(line, "brings the file to more than 2,097,152 names, the limit");
    return names;
  }

  double link_speed_of(const std::string& value, int line) {
    const auto speed = number_of<std::uint32_t>(value);
    if (!speed && !std::exchange(has_unknown_speed_, true))
      sketch_.warnings.push_back(
          warning_note("invalid_link_speed",
                       "LinkSpeed=" + value.substr(0, 40) + " on line " + std::to_string(line) +
                           " is not an integer, so such links have the usual speed",
                       {{"line", std::to_string(line)}}));
    return speed.value_or(0);
  }

  void read_line(const std::string& text, int line) {
    const std::vector<std::string> words = slurm_settings(text);
    if (words.empty() || is_shell_prompt(words[0])) return;
    if (is_listed(lower_case(words[0]), "blocksizes=* aggregatedblock=*")) return;
    if (is_listed(lower_case(words[0]), "- --- include ringname=*"))
      reject(
          line,
          "is not supported: only the switches and blocks of one topology.conf are read, and no "
          "rings, included files or topology.yaml; import the output of `scontrol show topology`",
          ErrorKind::kUnsupported);
    SlurmSwitch entry{.line = line};
    std::string name;
    bool is_from_scontrol = false;
    for (const std::string& word : words) {
      const std::size_t equals = std::min(word.find('='), word.size());
      const std::string key = word.substr(0, equals), known = lower_case(key);
      const std::string value = word.substr(std::min(equals + 1, word.size()));
      if (equals == word.size() ||
          !is_listed(known,
                     "switchname blockname nodes switches linkspeed level blockindex blocksize"))
        reject(line, "has \"" + word.substr(0, 40) +
                         "\"; expected SwitchName=, BlockName=, Nodes=, Switches= or LinkSpeed=");
      if (known.ends_with("name")) name = value;
      if (known == "blockname") sketch_.has_blocks = true;
      if (known == "nodes" && value != "(null)") entry.nodes = names_of(key, value, line);
      if (known == "switches") entry.child_names = names_of(key, value, line);
      if (known == "linkspeed") entry.link_speed = link_speed_of(value, line);
      if (known == "level") is_from_scontrol = true;
    }
    // Treat LinkSpeed=1 in `scontrol` output as not given, because scontrol prints 1 for a switch
    // without a LinkSpeed.
    if (is_from_scontrol && entry.link_speed == 1) entry.link_speed = 0;
    if (name.empty() || has_control_characters(name))
      reject(line, "must name its switch or block, with SwitchName= or BlockName=");
    add_switch(name, std::move(entry));
  }

  void add_switch(const std::string& name, SlurmSwitch entry) {
    if (switches_.size() == kMaxFabricSwitches)
      reject(entry.line, "brings the file to more than 16,384 switches, the limit");
    if (const auto [known, is_new] = indices_.emplace(name, switches_.size()); !is_new)
      reject(entry.line, "defines " + name + " again, after line " +
                             std::to_string(switches_[known->second].line) +
                             "; rename one of them");
    sketch_.switches.push_back({name});
    switches_.push_back(std::move(entry));
  }

  void find_children() {
    // Slurm's block topology gives blocks no parent switch, so add one spine that has all blocks as
    // its leaves.
    if (sketch_.has_blocks) {
      SlurmSwitch spine;
      for (const SwitchSketch& block : sketch_.switches) spine.child_names.push_back(block.name);
      add_switch("spine of all blocks", std::move(spine));
    }
    for (SlurmSwitch& parent : switches_)
      for (const std::string& name :
           std::set(parent.child_names.begin(), parent.child_names.end())) {
        const auto child = indices_.find(name);
        if (child == indices_.end())
          reject(parent.line,
                 "Switches names " + name + ", which no SwitchName defines; add its line");
        parent.children.push_back(child->second);
      }
  }

  int find_height(std::size_t index, int depth) {
    constexpr int kMaxLevels = 16;
    SlurmSwitch& entry = switches_[index];
    if (entry.height >= 0) return entry.height;
    if (depth > kMaxLevels)
      reject(entry.line, "puts " + sketch_.switches[index].name +
                             " below itself, or below more than 16 levels; correct its Switches");
    int height = 0;
    for (const std::size_t child : entry.children)
      height = std::max(height, find_height(child, depth + 1) + 1);
    fastest_[height] = std::max(fastest_[height], entry.link_speed);
    return entry.height = height;
  }

  /// Returns the speed of a switch's downlinks as a fraction of the highest LinkSpeed at its level,
  /// or 1 if it has no LinkSpeed.
  double relative_speed(const SlurmSwitch& entry) const {
    return entry.link_speed > 0 ? entry.link_speed / fastest_.at(entry.height) : 1;
  }

  /// Adds the hosts and their ports. Leaves are read first, because `scontrol` repeats a leaf's
  /// nodes at the switches above it.
  void add_hosts() {
    std::map<std::string, std::size_t> hosts;
    for (const bool is_leaf : {true, false})
      for (std::size_t i = 0; i < switches_.size(); ++i) {
        const SlurmSwitch& entry = switches_[i];
        if (entry.children.empty() != is_leaf) continue;
        for (const std::string& node : entry.nodes) {
          const auto [host, is_new] = hosts.emplace(node, hosts.size());
          if (hosts.size() > kMaxFabricHosts)
            reject(entry.line, "brings the file to more than 65,536 nodes, the limit");
          if (is_new) sketch_.hosts.push_back({node, {}});
          std::vector<HostPort>& ports = sketch_.hosts[host->second].ports;
          if (is_new || (is_leaf && ports.back().leaf != i))
            ports.push_back({sketch_.switches[i].name, i, relative_speed(entry)});
        }
      }
  }

  /// Adds the cables in the order of their upper end's level, as size_uplinks() requires.
  void add_cables() {
    for (const auto& level : fastest_)
      for (std::size_t i = 0; i < switches_.size(); ++i)
        if (switches_[i].height == level.first)
          for (const std::size_t child : switches_[i].children)
            sketch_.cables.push_back({child, i, relative_speed(switches_[i])});
  }

  FabricSketch sketch_;
  std::vector<SlurmSwitch> switches_;  ///< parallel to `sketch_.switches`
  std::map<std::string, std::size_t> indices_;
  std::map<int, double> fastest_;  ///< the highest LinkSpeed at each switch level (0: leaves)
  std::size_t listed_names_ = 0;
  bool has_unknown_speed_ = false;
};

}  // namespace

FabricSketch read_slurm_topology(const std::string& text, const std::string& file) {
  return SlurmReader(file).read(text);
}

void size_uplinks(FabricSketch& sketch) {
  struct Load {
    double below = 0;  ///< the total downlink bandwidth, in multiples of one node's
    std::size_t level = 0, parents = 0;
    std::size_t uplinks = 1;  ///< the most parents that one of its children has
  };
  std::vector<Load> loads(sketch.switches.size());
  for (const HostSketch& host : sketch.hosts)
    for (const HostPort& port : host.ports)
      loads[port.leaf].below += 1 / static_cast<double>(host.ports.size());
  std::map<std::size_t, double> fullest = {{0, std::ranges::max(loads, {}, &Load::below).below}};
  for (const CableSketch& cable : sketch.cables) ++loads[cable.a].parents;
  for (const CableSketch& cable : sketch.cables) {
    loads[cable.b].level = std::max(loads[cable.b].level, loads[cable.a].level + 1);
    loads[cable.b].uplinks = std::max(loads[cable.b].uplinks, loads[cable.a].parents);
  }
  for (CableSketch& cable : sketch.cables) {
    Load &child = loads[cable.a], &parent = loads[cable.b];
    const double speed =
        child.below > 0 ? fullest[child.level] / static_cast<double>(parent.uplinks) : 0;
    cable.speed *= speed;
    parent.below += speed;
    fullest[parent.level] = std::max(fullest[parent.level], parent.below);
  }
  std::erase_if(sketch.cables, [](const CableSketch& cable) { return cable.speed == 0; });
}

}  // namespace stepcast
