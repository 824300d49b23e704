// Collects the overrides that turn one topology into a variant of it. They are ordinary overrides
// of a scenario (scenario/written_out.h), so a command line or a saved file reproduces the variant.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/messages/note.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct VariedNetwork {
  std::vector<std::string> changes;
  /// Notes that tell the user how the topology was adapted; see FabricCandidate::notes.
  std::vector<Note> notes = {};
};

/// A topology with a growing list of overrides. The methods take paths inside the topology, such as
/// "fabric.rails".
class NetworkEdit {
 public:
  /// `topology` is a name, a path or JSON text. `varied` holds the sweep's overrides, which define
  /// the variant. `sets` holds the user's fixed overrides, which are already applied to `topology`.
  /// `library` must outlive the object. Throws the errors of load_topology().
  NetworkEdit(std::string topology, const Library& library, std::vector<std::string> varied,
              std::vector<std::string> sets);

  const Topology& base() const { return base_; }
  /// Returns the topology with all overrides so far. Throws the errors of load_topology().
  Topology current();

  bool is_varied(std::string_view path) const;
  /// Returns whether the sweep varies the field or the user has set it to a fixed value.
  bool is_given(std::string_view path) const;

  /// Overrides a field and returns true. If the sweep varies the field, leaves it unchanged and
  /// returns false.
  bool set(std::string_view path, const std::string& value);
  bool set(std::string_view path, std::int64_t value) { return set(path, std::to_string(value)); }
  /// Removes a field and returns true. If the user has set or varied the field, leaves it unchanged
  /// and returns false.
  bool remove(std::string_view path) { return !is_given(path) && set(path, "null"); }

  void note(std::string_view code, std::string clause, MessageFields fields = {}) {
    result_.notes.push_back(assumption_note(code, std::move(clause), std::move(fields)));
  }
  const VariedNetwork& result() const { return result_; }

 private:
  std::string topology_;
  const Library& library_;
  std::vector<std::string> varied_, sets_;
  Topology base_;
  VariedNetwork result_;
  std::optional<Topology> current_;
};

}  // namespace stepcast
