// The page of `stepcast serve`: scenario controls above the prediction's report page, which is
// requested again whenever a control changes.
#pragma once

#include <string>

namespace stepcast {

/// Returns the page. It contains no scenario data, so it may be served to clients without the key.
/// `nonce` is the nonce of its script.
std::string explorer_page(const std::string& nonce);

}  // namespace stepcast
