// The files that rows of a table name.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/scenario/cluster.h"
#include "sim/validation/tables/step_row.h"

namespace stepcast {

/// The folder of a table's file: where the paths in its rows begin.
std::string folder_of(const CsvTable& table);

/// A path that a person gave on a command line, as it reads from the folder of any table; a name as
/// it is.
std::string anchored(const std::string& name_or_path);

/// Files that rows name, each read once. A file with a mistake is an Error; one that does not exist
/// is a reason to skip the rows that name it.
class RowLibrary {
 public:
  explicit RowLibrary(Library library, std::string folder = "")
      : library_(std::move(library)), folder_(std::move(folder)) {}

  const Library& shipped() const { return library_; }
  /// Returns how a scenario in any folder refers to a file that a row names: a shipped name stays,
  /// and a path becomes absolute.
  std::string reference(const std::string& name_or_path) const;

  /// Each by a shipped name, or by a path that begins in the folder of the table. Null: there is no
  /// such file.
  const Cluster* cluster(const std::string& name);
  /// The software on that generation of GPU.
  const Stack* stack(const std::string& framework, const std::string& generation);
  /// Returns the name of a row's stack. That is its framework, unless a shipped stack is of the
  /// row's release or of an earlier one: "megatron-bridge-26.06" for release 26.08.
  std::string stack_name(const StepRow& row) const;
  /// The shipped stack of the same software from the nearest year: "megatron-deepspeed-2024" for
  /// "megatron-deepspeed-2025"; `years` apart. Empty: the name has no year, or no stack has that
  /// software.
  std::string nearest_year(const std::string& framework, std::int64_t& years);
  const Model* model(const std::string& name);
  /// A shipped mixture of experts with the row's width, heads and experts. Null: there is none.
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
