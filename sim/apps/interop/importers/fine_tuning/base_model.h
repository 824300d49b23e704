// Finds the model that a fine-tuning configuration names.
#pragma once

#include "sim/apps/interop/importers/fine_tuning/fine_tune.h"

namespace stepcast {

/// Resolves `path`, which appears in the config file `named_in`, to an existing file or folder.
/// Returns "" if none is found. Tries the current directory, then the folder of `named_in` and each
/// of its parents, because frameworks resolve paths from their working directory, which is often
/// the project root.
std::string find_named_path(const std::string& path, const std::string& named_in);

/// Like find_named_path(), but if the file is not found, retries after removing the leading folders
/// of `path` one at a time. Those folders may exist only on another machine, or may contain an
/// unexpanded variable.
std::string find_moved_file(const std::string& path, const std::string& named_in);

/// Finds the model `name` and stores it in `tune`, along with the weight format if the checkpoint
/// is quantized. `name` is taken from the config's `key`, and may be a local folder, a name on the
/// Hugging Face Hub, or a torchtune builder. The --model option overrides `name`. If no model is
/// found, a message that asks for --model is added to `tune.missing`.
void read_base_model(Config& config, const std::string& key, const std::string& name,
                     FineTune& tune);

}  // namespace stepcast
