// The page of `stepcast serve`: scenario controls above the prediction's report page, which is
// requested again whenever a control changes.
#pragma once

#include <string>

namespace stepcast {

/// Returns the interactive HTML page of `stepcast serve`. It contains no scenario data, so it may
/// be served to clients without the access key. `nonce` authorizes its script under the content
/// security policy.
std::string explorer_page(const std::string& nonce);

}  // namespace stepcast
