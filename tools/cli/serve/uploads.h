// Stores the files that the page uploads: measured runs, and scenarios with their captured steps.
#pragma once

#include <cstdint>
#include <optional>
#include <set>
#include <string>

#include "sim/base/temporary_folder.h"

namespace stepcast::cli {

/// Owns a private folder with one subfolder for each upload. The page chooses an upload's ID, which
/// has 32 hexadecimal digits. All functions throw Error(kInput) for a request that they reject.
class Uploads {
 public:
  /// Appends base64 data to the file `name` of an upload that no command has used yet.
  void append(const std::string& id, const std::string& name, const std::string& base64);

  /// Returns the folder of the upload `id`, after checking that none of its JSON files refers to a
  /// file outside that folder. After this call, no more data can be appended to the upload.
  std::string folder(const std::string& id);

  /// Returns the path of the only JSON file of an upload.
  std::string scenario(const std::string& id);

  /// Returns `text` with the paths of uploaded files replaced by their names.
  std::string without_folders(std::string text) const;

 private:
  std::string path(const std::string& id);

  std::optional<TemporaryFolder> root_;  ///< created by the first upload
  std::set<std::string> checked_;
  std::uint64_t bytes_ = 0;
};

}  // namespace stepcast::cli
