// Loads the topology, software and model files that the rows of a measurement table name.
#pragma once

#include <map>
#include <optional>
#include <string>

#include "sim/apps/fit/validation/tables/step_row.h"
#include "sim/scenario/cluster.h"

namespace stepcast {

/// Returns the directory of a table's file, to which the paths in its rows are relative.
std::string folder_of(const CsvTable& table);

/// Resolves the value of --stack. A path becomes absolute, so that it is not resolved against a CSV
/// table's directory. Another spelling of a shipped stack, such as "megatron", becomes its name.
std::string anchored(const std::string& stack, const Library& library);

/// Caches the topology, software and model files that the rows of a measurement table name. An
/// invalid file throws Error; a missing file is a reason to skip the rows that name it.
class RowLibrary {
 public:
  explicit RowLibrary(Library library, std::string folder = "")
      : library_(std::move(library)), folder_(std::move(folder)) {}

  const Library& shipped() const { return library_; }
  /// Converts a file reference from a measurement table into a form that is valid in any folder. A
  /// path is made absolute, and the name of a built-in file is returned unchanged.
  std::string reference(const std::string& name_or_path) const;

  /// Returns the cluster with this shipped name or path relative to the measurement table, or null
  /// if there is no such file.
  const Cluster* cluster(const std::string& name);
  /// Returns the description of the training software `framework` (a shipped name, or a path
  /// relative to the measurement table) for a GPU generation, or null if there is no such file.
  const Stack* stack(const std::string& framework, const std::string& generation);
  /// Returns the name of the software stack with which to predict `row`: the newest built-in
  /// release of the row's framework that is not newer than the row's release, such as
  /// "megatron-bridge-26.06" for release 26.08. If there is no such stack, returns the framework's
  /// name.
  std::string stack_name(const StepRow& row) const;
  /// For a `framework` name that ends in a year, returns the built-in stack of the same software
  /// whose year is nearest ("megatron-deepspeed-2024" for "megatron-deepspeed-2025"), and sets
  /// `years` to the difference in years. Returns an empty string if the name has no year or there
  /// is no stack for that software.
  std::string nearest_year(const std::string& framework, std::int64_t& years);
  /// Returns the model with this shipped name or path relative to the measurement table, or null if
  /// there is no such file.
  const Model* model(const std::string& name);
  /// Returns the name of the built-in model that a publication calls `label`: "kimi-k2" for "Kimi
  /// K2". Case and punctuation are ignored. The label may omit trailing parameter counts
  /// ("-30b-a3b") if the match is still unique. Returns `label` unchanged if it already names a
  /// file or matches no model.
  std::string model_name(const std::string& label) const;
  /// Returns an MoE model that ships with stepcast and has the hidden size, heads and experts of
  /// the measured training run `row`, or null.
  const Model* mixture_like(const StepRow& row);

 private:
  /// Resolves `name_or_path` to a file. A path is relative to the measurement table; a name
  /// resolves to `shipped`, the file that ships with stepcast. Returns an empty string if the file
  /// does not exist.
  std::string file_of(const std::string& name_or_path, const std::string& shipped) const;

  Library library_;
  std::string folder_;
  std::map<std::string, std::optional<Cluster>> clusters_;
  // The loaded software stacks, keyed by stack name and GPU generation.
  std::map<std::string, std::optional<Stack>> stacks_;
  std::map<std::string, std::optional<Model>> models_;
};

}  // namespace stepcast
