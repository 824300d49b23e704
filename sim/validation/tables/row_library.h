// The files that rows of a table name.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/scenario/cluster.h"
#include "sim/validation/tables/step_row.h"

namespace stepcast {

/// Returns the directory of a table's file, to which the paths in its rows are relative.
std::string folder_of(const CsvTable& table);

/// Makes a command-line path independent of any table's directory. Returns a name unchanged.
std::string anchored(const std::string& name_or_path);

/// Caches the files that rows name. An invalid file throws Error; a missing file is a reason to
/// skip the rows that name it.
class RowLibrary {
 public:
  explicit RowLibrary(Library library, std::string folder = "")
      : library_(std::move(library)), folder_(std::move(folder)) {}

  const Library& shipped() const { return library_; }
  /// Returns how a scenario in any folder refers to a file that a row names: a shipped name stays,
  /// and a path becomes absolute.
  std::string reference(const std::string& name_or_path) const;

  /// These lookups take a shipped name or a path relative to the table, and return null if there is
  /// no such file.
  const Cluster* cluster(const std::string& name);
  /// Returns the framework's stack for that GPU generation.
  const Stack* stack(const std::string& framework, const std::string& generation);
  /// Returns the name of a row's stack. That is its framework, unless a shipped stack is of the
  /// row's release or of an earlier one: "megatron-bridge-26.06" for release 26.08.
  std::string stack_name(const StepRow& row) const;
  /// Returns the shipped stack of the same software from the nearest year
  /// ("megatron-deepspeed-2024" for "megatron-deepspeed-2025"), and sets `years` to the distance.
  /// Returns an empty string if the name has no year or no stack has that software.
  std::string nearest_year(const std::string& framework, std::int64_t& years);
  const Model* model(const std::string& name);
  /// Returns a shipped MoE model with the row's width, heads and experts, or null.
  const Model* mixture_like(const StepRow& row);

 private:
  /// Empty when there is none.
  std::string file_of(const std::string& name_or_path, const std::string& shipped) const;

  Library library_;
  std::string folder_;
  std::map<std::string, std::optional<Cluster>> clusters_;
  std::map<std::string, std::optional<Stack>> stacks_;  // by name and generation
  std::map<std::string, std::optional<Model>> models_;
};

}  // namespace stepcast
