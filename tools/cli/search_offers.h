// `stepcast search` over several clusters: compares the total training cost of their best plans.
#pragma once

#include <string>
#include <vector>

#include "sim/offers/compare_offers.h"

namespace stepcast::cli {

struct OfferArguments {
  std::vector<std::string> files;       ///< price files
  std::vector<std::string> topologies;  ///< at the prices in their files
  std::string today;                    ///< empty: the system date
  bool any() const { return !files.empty() || !topologies.empty(); }
};

/// Prints the comparison. The offers of `question` are filled in from `arguments`.
int search_offers(OfferQuestion question, const OfferArguments& arguments, bool json);

}  // namespace stepcast::cli
