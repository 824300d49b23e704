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

/// Lists the library's files of one kind, ordered by name. An invalid file is listed with the
/// description "invalid; ...". A topology's variants with fewer GPUs ("smaller_boxes") become
/// hidden entries, and their names are appended to the topology's description.
std::vector<CatalogEntry> catalog_of(const Library& library, ShippedFile kind);

}  // namespace stepcast
