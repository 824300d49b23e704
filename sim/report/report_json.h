// The report for programs: one document, keys end in their unit. tools/manual/json-output.md lists
// the keys.
#pragma once

#include <functional>
#include <string>

#include "sim/report/report.h"

namespace stepcast {

/// `more` writes further members behind those of the report.
std::string report_json(
    const Scenario& scenario, const Job& job, const Simulation& simulation, const Report& report,
    const std::function<void(JsonWriter&)>& more = [](JsonWriter&) {});

/// The key "hot_links", of this document and of others.
void write_hot_links(JsonWriter& json, const std::vector<HotLink>& links);

/// The memory keys of the same document.
std::string memory_json(const Scenario& scenario, const Report& report);

}  // namespace stepcast
