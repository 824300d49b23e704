// Collects the overrides that turn one topology into a variant of it. They are ordinary overrides
// of a scenario (scenario/written_out.h), so a command line or a saved file reproduces the variant.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/note.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct VariedNetwork {
  std::vector<std::string> changes;
  std::vector<Note> notes = {};  ///< see FabricCandidate::notes
};

/// A topology with a growing list of overrides. The methods take paths inside the topology, such as
/// "fabric.rails".
class NetworkEdit {
 public:
  /// `topology` is a name, a path or JSON text. `varied` has the overrides that define the variant,
  /// and `sets` those of the user that `topology` already includes. `library` must outlive the
  /// object. Throws the errors of load_topology().
  NetworkEdit(std::string topology, const Library& library, std::vector<std::string> varied,
              std::vector<std::string> sets);

  const Topology& base() const { return base_; }
  /// Returns the topology with all overrides so far. Throws the errors of load_topology().
  Topology current();

  bool is_varied(std::string_view path) const;
  bool is_given(std::string_view path) const;  ///< whether the user varies or sets it

  /// Overrides a field, and returns true. Returns false instead if the field is varied.
  bool set(std::string_view path, const std::string& value);
  bool set(std::string_view path, std::int64_t value) { return set(path, std::to_string(value)); }
  /// Removes a field, and returns true. Returns false instead if the user gives it.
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
