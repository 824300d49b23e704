// Lists the names and descriptions of the available input files, such as models and topologies, for
// listings and menus.
#pragma once

#include <string>
#include <vector>

#include "sim/scenario/resolve.h"

namespace stepcast {

struct CatalogEntry {
  std::string name;
  std::string description;
  std::string file;
  bool hidden = false;  ///< Whether listings omit the entry by default, as they do for test files.
};

/// Lists the library's files of one kind, ordered by name. An invalid file is listed with the
/// description "invalid; ...". A topology's variants with fewer GPUs ("smaller_boxes") become
/// hidden entries, and their names are appended to the topology's description.
std::vector<CatalogEntry> catalog_of(const Library& library, ShippedFile kind);

}  // namespace stepcast
