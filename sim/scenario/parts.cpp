// Scenarios, models, topologies, stacks and profiles on their own: named on a command line, or by a
// ledger.
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario_reader.h"
#include "sim/scenario/stack_reader.h"

namespace stepcast {
namespace {

template <typename Read>
auto load(const std::string& name_or_path, const Library& library, ShippedFile shipped, Read read) {
  Problems problems;
  auto part = read(open_named(name_or_path, library, shipped).root(), problems);
  problems.raise_if_any();
  return part;
}

/// What a scenario says of the cluster that it names holds for no other one.
void require_free_of_cluster(const JsonValue& scenario) {
  Problems problems;
  for (const char* key : {"device_profile", "network_profile", "placement", "prices"})
    if (const auto value = scenario.member(key))
      problems.add(value->problem(
          ": applies only to the scenario's own cluster; remove it to compare clusters"));
  problems.raise_if_any();
}

}  // namespace

Scenario load_scenario(const std::string& name_or_path, const Library& library) {
  return read_scenario(open_own_or_named(name_or_path, library, &Library::scenario_file).root(),
                       library);
}

OpenScenario load_open_scenario(const std::string& name_or_path, const Library& library,
                                std::int64_t num_gpus) {
  return read_open_scenario(
      open_own_or_named(name_or_path, library, &Library::scenario_file).root(), library, num_gpus);
}

OpenScenario load_open_scenario_on(const std::string& topology, const std::string& name_or_path,
                                   const Library& library, std::int64_t num_gpus) {
  const JsonValue root = open_own_or_named(name_or_path, library, &Library::scenario_file).root();
  const auto own = root.member("topology");
  if (own && own->as_string() == topology && !is_path(topology))
    return read_open_scenario(root, library, num_gpus);
  require_free_of_cluster(root);
  return read_open_scenario(
      root, library, num_gpus,
      Placement{.topology = open_named(topology, library, &Library::topology_file).root()});
}

Scenario parse_scenario(std::string text, const Library& library, const std::string& file) {
  return read_scenario(parse_json(std::move(text), file).root(), library);
}

Model load_model(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::model_file, read_model);
}

Topology load_topology(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::topology_file,
              [&](const JsonValue& value, Problems& problems) {
                return References(library, problems).topology(value);
              });
}

Device load_device(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::device_file, read_device);
}

Stack load_stack(const std::string& name_or_path, const Library& library,
                 const std::string& generation) {
  return load(name_or_path, library, &Library::stack_file,
              [&](const JsonValue& value, Problems& problems) {
                References references(library, problems);
                return StackReader(references, problems, generation).read(value);
              });
}

DeviceProfile load_device_profile(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::device_profile_file, read_device_profile);
}

NetworkProfile load_network_profile(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::network_profile_file, read_network_profile);
}

}  // namespace stepcast
