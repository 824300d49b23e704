// Describes the files of the library for listings and menus.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/resolve.h"

namespace stepcast {

struct CatalogEntry {
  std::string name;
  std::string description;
  std::string file;
  bool hidden = false;  ///< If true, listings show the entry only on request, as for test files.
};

/// Returns the library's files of one kind, by name. The description of an invalid file says so.
/// The smaller boxes of a topology are hidden entries, and its own description names them.
std::vector<CatalogEntry> catalog_of(const Library& library, ShippedFile kind);

}  // namespace stepcast
