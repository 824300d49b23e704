#include "tools/cli/import_cluster.h"

#include <filesystem>
#include <optional>
#include <utility>
#include <vector>

#include "sim/base/input/input_file.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/scenario/cluster.h"
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/spellings.h"
#include "sim/topology/parts/parts_list.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

/// Prints `messages`, then parses the topology JSON `text` and returns its cluster. Throws if the
/// topology fails the validation that `stepcast check` and all other commands apply.
Cluster accepted_cluster(const std::string& text, const std::vector<Note>& messages,
                         const std::string& output, const Library& library) {
  for (const Note& message : messages) print_note(message, NoteLayout::kOneLine);
  Problems problems;
  const auto whole = References(library, problems)
                         .with_base(parse_json(text, output).root(), &Library::topology_file);
  problems.raise_if_any();
  return read_cluster(*whole, library);
}

/// Warns if the bill of materials for `topology` does not have `switches` switches, the count in
/// the imported file. The counts can differ because a topology does not specify its core switches,
/// or the spine switches of a graph fabric. The bill of materials assumes the minimum for those.
void compare_parts_list(const Topology& topology, std::int64_t switches) {
  const PartsList list = list_parts(topology, topology.num_gpus());
  if (const std::int64_t listed = list.count(PartType::kSwitch); switches > 0 && listed != switches)
    print_note(
        warning_note("other_switch_count",
                     "note: the parts list has " + counted(listed, "switch") +
                         " for this network, and the file has " + std::to_string(switches),
                     {{"listed", std::to_string(listed)}, {"switches", std::to_string(switches)}}),
        NoteLayout::kOneLine);
  for (const Note& warning : list.warnings)
    print_note(prefixed_note("note: in the parts list: ", warning), NoteLayout::kOneLine);
}

/// Returns the name or path of the topology that supplies the node description for an imported
/// fabric. Without --topology, picks the built-in cluster for `device` (default: H100) and records
/// that assumption in `sketch`.
std::string cluster_of_nodes(const std::string& topology, const std::string& device,
                             FabricSketch& sketch, const Library& library) {
  if (!topology.empty() && !device.empty())
    throw Error(ErrorKind::kUsage, "--topology and --device both give the nodes; use one");
  if (topology.starts_with('{'))
    throw Error(ErrorKind::kUsage, "--topology of a fabric must be a shipped name or a file");
  if (!topology.empty()) {
    const std::string name = library_name(topology, library, &Library::topology_file);
    return is_path(name) ? std::filesystem::absolute(name).lexically_normal().string() : name;
  }
  std::string usual =
      usual_topology_of(load_device(device.empty() ? "h100" : device, library).name, library);
  if (usual.empty())
    throw Error(
        ErrorKind::kUsage,
        "--device " + device +
            " is in no shipped cluster; import a node first, and name that file with --topology");
  (device.empty() ? sketch.warnings : sketch.notes)
      .push_back(assumption_note(
          "default_nodes",
          "the file does not describe the nodes, so those of " + usual +
              " are assumed, with its prices; --topology names a cluster or an imported node",
          {{"topology", usual}}, "--topology"));
  return usual;
}

}  // namespace

std::string_view fabric_format_of_file(const std::string& file) {
  constexpr std::size_t kSearchedBytes = std::size_t{64} << 10;
  try {
    ByteStream text = utf8_stream(InputFile(file).contents());
    return fabric_format_of(text.peek(kSearchedBytes));
  } catch (const Error&) {
    return "";  // Ignore the error: the readers of the other formats will report it.
  }
}

std::string import_node(NodeSketch sketch, ImportOptions options, const std::string& output,
                        const Library& library) {
  std::optional<Device> device;
  if (!options.device.empty()) {
    device = load_device(options.device, library);
    options.device = library_name(options.device, library, &Library::device_file);
    if (const std::string usual = usual_topology_of(device->name, library); !usual.empty())
      options.usual = load_topology(usual, library);
  }
  std::vector<Note> messages;
  std::string text = topology_text(std::move(sketch), options, device, &messages);
  accepted_cluster(text, messages, output, library);
  return text;
}

std::string import_fabric(FabricSketch sketch, FabricOptions options, const ImportOptions& node,
                          const std::string& output, const Library& library) {
  options.name = node.name;
  options.is_like_assumed = options.like.empty() && node.device.empty();
  options.like = cluster_of_nodes(options.like, node.device, sketch, library);
  options.nic_bandwidth = node.nic_bandwidth;
  options.host_power = node.host_power;
  options.device_profile = node.device_profile;
  options.network_profile = node.network_profile;
  const Topology base = load_topology(options.like, library);
  ImportedFabric fabric = fabric_text(std::move(sketch), options, base,
                                      open_part(options.like, library, &Library::topology_file));
  compare_parts_list(accepted_cluster(fabric.text, fabric.messages, output, library).topology,
                     fabric.switches);
  return std::move(fabric.text);
}

}  // namespace stepcast::cli
