// The checkpoint and the data set that a question names, as values of scenario fields.
#pragma once

#include <string>

#include "sim/question/question.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct UserFiles {
  Changes changes;        ///< the given changes, with a model and lengths that a scenario accepts
  Changes defaults = {};  ///< to be applied before `changes`
  /// The Hugging Face model name and the data set path that were replaced. Each may be empty.
  std::string checkpoint = {}, data_set = {};
};

/// Replaces a model that is a folder or a name on the Hugging Face Hub by its config.json or a
/// shipped model, a PCIe card by its machine, and a data set by its lengths and its number of
/// samples. `given` are the changes of `question`. Throws as read_data_set() does, and
/// Error(kUsage) for a quantized checkpoint without --qlora.
UserFiles resolve_user_files(Changes given, const Question& question, const Library& library,
                             Notes& notes);

}  // namespace stepcast
