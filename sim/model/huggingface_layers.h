// Reads experts, latent attention and windows from the config.json of Hugging Face families that
// have them. Its helpers find a size by any of the names that families give to it.
#pragma once

#include <initializer_list>
#include <string>
#include <string_view>

#include "sim/model/model.h"

namespace stepcast {

/// Returns the first of the keys `names` that has a value in a Hugging Face config, or an empty
/// view. Model families use different keys for one size, and null for a default.
std::string_view first_present(const Fields& fields, std::initializer_list<std::string_view> names);
std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names);
std::int64_t size_named(Fields& fields, std::initializer_list<std::string_view> names,
                        std::int64_t otherwise);

/// Reads the latent attention, MoE and local attention settings of a Hugging Face config into
/// `model`. Call it after the model's other sizes have been read.
void read_huggingface_layers(Fields& fields, const std::string& type, Model& model);

}  // namespace stepcast
