// What the readers of a topology's parts have in common.
#pragma once

#include <span>
#include <string_view>
#include <vector>

#include "sim/base/fields/field_table.h"
#include "sim/topology/shapes/fabric_shape.h"

namespace stepcast {

/// The column `name` of a table.
template <typename Row>
std::vector<std::string_view> names_of(std::span<const Row> table) {
  std::vector<std::string_view> names;
  for (const Row& row : table) names.push_back(row.name);
  return names;
}

/// Whether reading has gone well since this object was made. A rule between fields is asked about
/// only when each of them is right, so that one mistake is one message.
class Faultless {
 public:
  explicit Faultless(const Problems& problems)
      : problems_(problems), before_(problems.all().size()) {}
  explicit operator bool() const { return problems_.all().size() == before_; }

 private:
  const Problems& problems_;
  std::size_t before_;
};

/// Reads a fabric for the nodes `groups` of a topology whose nodes, network profile and hardware
/// are read. If the nodes are invalid, `groups` is empty, and the rules that need them are skipped.
FabricSpec read_fabric(JsonValue value, Problems& problems, const Topology& topology,
                       std::span<const NodeGroup> groups);

/// Derives what a fabric's fields leave to its NICs and switches: the size of a leaf, and the
/// number of its uplinks.
void complete_fabric(Fields& fields, const Topology& topology, FabricSpec& fabric);

/// `data_centers` and `wan`, into a topology whose nodes are read. `groups` is as in read_fabric().
void read_data_centers(Fields& fields, Problems& problems, Topology& topology,
                       std::span<const NodeGroup> groups);

/// Returns the top-level fields of a topology file.
FieldTable<Topology> topology_fields();

/// Reads the prices that a topology has and a scenario may override. Absent ones keep their values.
void read_prices(Fields& fields, Topology& topology);

}  // namespace stepcast
