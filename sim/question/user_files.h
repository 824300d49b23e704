// Converts the checkpoint and the data set that the user names into values of scenario fields.
#pragma once

#include <string>

#include "sim/question/question.h"
#include "sim/scenario/scenario.h"

namespace stepcast {

struct UserFiles {
  /// The user's overrides, with the model and the sample lengths converted to forms that a scenario
  /// accepts.
  Changes changes;
  Changes defaults = {};  ///< default overrides, to be applied before `changes`
  /// The Hugging Face model name and the data set path, as the user typed them. Each is set only if
  /// resolve_user_files() replaced it with another value in `changes`.
  std::string checkpoint = {}, data_set = {};
};

/// Rewrites the user's overrides `given` into values that a scenario accepts:
/// - A model folder or Hugging Face Hub name becomes its config.json or a shipped model.
/// - The name of a PCIe GPU becomes a machine with that GPU.
/// - A data set becomes its sample lengths and its number of samples.
///
/// Throws the errors of read_data_set(), and Error(kUsage) for a quantized checkpoint without
/// --qlora.
UserFiles resolve_user_files(Changes given, const Question& question, const Library& library,
                             Notes& notes);

}  // namespace stepcast
