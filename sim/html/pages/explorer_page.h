// The page of `stepcast serve`: controls of a scenario over the prediction's own page, which is
// asked for anew whenever one moves.
#pragma once

#include <string>

namespace stepcast {

/// Without a word of the scenario, so that the page may be read by who lacks the key. `nonce`: of
/// its script.
std::string explorer_page(const std::string& nonce);

}  // namespace stepcast
