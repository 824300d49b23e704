// Compares and names models by their sizes, for inputs that have no reliable model name.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "sim/scenario/scenario.h"

namespace stepcast {

/// The name that a reader gives a model of which it knows only the sizes. import_run() replaces it.
inline constexpr std::string_view kUnnamedModel = "imported";

/// Returns whether two models have layers of the same number and sizes. Their vocabularies may
/// differ, because runs pad and extend them.
bool have_same_layers(const Model& one, const Model& other);

/// Returns the shipped language models with `layers` layers, or all of them for 0, by file name.
std::map<std::string, Model> shipped_language_models(std::int64_t layers, const Library& library);

/// Returns the name of the shipped model that has the sizes of `model`, such as "Llama 3 8B", or
/// else a name by its size, such as "1.31 B model".
std::string name_by_sizes(const Model& model, const Library& library);

}  // namespace stepcast
