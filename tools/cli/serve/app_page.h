// The page of `stepcast serve`, which the build embeds from tools/cli/serve/page/.
#pragma once

#include <string>

namespace stepcast::cli {

/// Returns index.html with the style sheet and the scripts inlined. `nonce` is the
/// Content-Security-Policy nonce that allows the scripts to run.
std::string app_page(const std::string& nonce);

}  // namespace stepcast::cli
