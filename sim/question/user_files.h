// Converts the checkpoint, the GPU and the data set that the user names into values of fields.
#pragma once

#include <cstdint>

#include "sim/question/question.h"

namespace stepcast {

/// Throws Error(kUsage) if the scenario of `question` looks like a second data set beside that of
/// `job`, as happens when the shell expands --lengths *.jsonl.
void require_one_data_set(const Draft& job, const Question& question, const Library& library);

/// Rewrites the given values of `job` into those that a scenario accepts:
/// - A model folder or Hugging Face Hub name becomes its config.json or a shipped model.
/// - The name of a PCIe GPU becomes a machine with that GPU.
/// - An image size such as "1024x768" becomes the pixels after the model's image processor.
/// - A data set becomes its sample lengths, its number of samples and its images per sample.
///
/// Returns the number of entries in a plain list of lengths if it gives the length of the run, and
/// otherwise 0. Throws the errors of read_data_set(), and Error(kUsage) for a quantized checkpoint
/// without --qlora or for an image below the processor's minimum.
std::int64_t resolve_user_files(ScenarioSource& job, const Question& question,
                                const Library& library, Notes& notes);

}  // namespace stepcast
