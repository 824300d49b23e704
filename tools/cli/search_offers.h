// `stepcast search` over several clusters: compares the total training cost of their best plans.
#pragma once

#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast::cli {

struct OfferArguments {
  std::vector<std::string> files;       ///< files that list cluster rental offers and their prices
  std::vector<std::string> topologies;  ///< clusters to compare, priced by their topology files
  /// The date from which the age of prices is counted; empty: the system date.
  std::string today;
  bool any() const { return !files.empty() || !topologies.empty(); }
};

/// Searches for the best parallelism plan on each cluster that `arguments` lists, prints a
/// comparison of their training costs, and returns the exit code. `question` specifies the training
/// job; its GPU price offers are filled in from `arguments`. `csv` and `page` name files to write,
/// or are empty.
int search_offers(OfferQuestion question, const OfferArguments& arguments, bool json,
                  const std::string& csv, const std::string& page);

}  // namespace stepcast::cli
