// Finds the model that a fine-tuning configuration names.
#pragma once

#include "sim/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Returns the file or folder that `path` in the file `named_in` refers to, or "" if there is none.
/// Frameworks resolve paths from the working directory, which is often the root of the project, so
/// the search continues in the folder of `named_in` and in those above it.
std::string find_named_path(const std::string& path, const std::string& named_in);

/// Finds a file like find_named_path(). If that fails, tries ever shorter suffixes of `path`, since
/// its leading folders may belong to another machine or contain a variable.
std::string find_moved_file(const std::string& path, const std::string& named_in);

/// Sets the model of `tune`, and the base weights if the checkpoint is quantized. `name` is the
/// value of `key`, or a part of it: a local folder, a name on the Hugging Face Hub, or a torchtune
/// builder. --model takes precedence. If no model is found, `tune.missing` asks for --model.
void read_base_model(Config& config, const std::string& key, const std::string& name,
                     FineTune& tune);

}  // namespace stepcast
