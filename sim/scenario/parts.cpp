// Loads a model, topology, stack or profile on its own.
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/stack_reader.h"

namespace stepcast {
namespace {

template <typename Read>
auto load(const std::string& name_or_path, const Library& library, ShippedFile shipped, Read read) {
  Problems problems;
  auto part = read(open_part(name_or_path, library, shipped), problems);
  problems.raise_if_any();
  return part;
}

}  // namespace

Model load_model(const std::string& name_or_path, const Library& library) {
  return load(name_or_path, library, &Library::model_file,
              [](JsonValue value, Problems& problems) { return read_model(value, problems); });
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
