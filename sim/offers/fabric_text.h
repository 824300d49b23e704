// Formats a comparison of networks as text, CSV or JSON.
#pragma once

#include <string>
#include <vector>

#include "sim/base/document/document.h"
#include "sim/base/json_writer.h"
#include "sim/base/note.h"
#include "sim/offers/fabric_choice.h"

namespace stepcast {

/// The words between the name of a network and one of its Switchgear::warnings.
inline constexpr const char* kCannotBeBuilt = " cannot be built as described. ";

/// Returns "Networks for Llama 3 70B on 1,024 x H100, by routing".
std::string fabrics_title(const FabricComparison& comparison);

/// Adds the verdict, the table that it follows from, the assumptions and the chart "networks".
void add_fabrics_answer(Document& document, const FabricComparison& comparison);
/// Adds the parts and the plan of each network, and the method.
void add_fabric_details(Document& document, const FabricComparison& comparison);
Document fabrics_document(const FabricComparison& comparison, Detail detail);

/// Returns the number of the row of the network `index`, which must have a report.
std::size_t fabric_row(const FabricComparison& comparison, std::size_t index);

/// The colors of the chosen network, of those within the margin of the fastest, and of the others.
inline constexpr std::size_t kChosenFabricColour = 2, kNearFabricColour = 0, kSlowFabricColour = 7;
std::size_t fabric_colour(const FabricComparison& comparison, std::size_t index);

std::string fabric_csv(const FabricComparison& comparison);

/// Writes the member "networks" of the current JSON object.
void write_fabrics(JsonWriter& json, const FabricComparison& comparison);
/// Returns a JSON document with the member "networks" and the warnings about the inputs.
std::string fabric_json(const FabricComparison& comparison, const std::vector<Note>& warnings);

}  // namespace stepcast
