// Formats a designed network and its alternatives as text or JSON.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/choose/design/design_search.h"
#include "sim/base/document/document.h"
#include "sim/base/messages/note.h"

namespace stepcast {

/// Returns a document with the recommended network, its alternatives and its drawbacks. The
/// document's chart has the name "networks".
Document design_document(const DesignResult& result, Detail detail);

/// Returns the result as JSON of the schema "stepcast.networks/1". It compares the networks in
/// `result.shown`, and describes the search in the member "design".
std::string design_json(const DesignResult& result, const std::vector<Note>& warnings);

}  // namespace stepcast
