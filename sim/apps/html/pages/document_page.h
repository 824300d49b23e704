// Renders a Document as an HTML page.
#pragma once

#include <functional>
#include <map>
#include <string>

#include "sim/apps/html/pages/page.h"
#include "sim/base/document/document.h"

namespace stepcast {

/// Maps the name of each Document::Figure to the function that draws it.
using Charts = std::map<std::string, std::function<void(Page&)>>;

/// Appends the contents of `document` to `page`. The caller has already given the page its title.
void add_document(Page& page, const Document& document, const Charts& charts);

/// Closes the last section, appends a footer with stepcast's version, and returns the page's HTML.
std::string finished_page(Page& page);

/// Returns `document` as an HTML page. The document must begin with its title. `add_opening`, if it
/// is set, adds content right after the title.
std::string document_page(const Document& document, const Charts& charts,
                          const std::function<void(Page&)>& add_opening = {});

/// Returns a document without charts as HTML elements, for a notebook.
std::string document_html(const Document& document);

}  // namespace stepcast
