// Renders a Document as an HTML page.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <string_view>

#include "sim/base/document/document.h"
#include "sim/html/pages/page.h"

namespace stepcast {

/// By the name of a Document::Figure: the function that draws it.
using Figures = std::map<std::string, std::function<void(Page&)>>;

/// `document` must begin with its title. `style` has the CSS rules for its groups.
std::string document_page(const Document& document, const Figures& figures,
                          std::string_view style = "");

}  // namespace stepcast
