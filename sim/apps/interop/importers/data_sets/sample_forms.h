// Extracts the text that a model is trained on from one record of a data set.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/apps/interop/importers/data_sets/conversation.h"

namespace stepcast {

struct TrainingSample {
  /// The training sequence. For a preference pair, this is the prompt and the chosen response.
  SampleText text = {};
  /// For a preference pair, the prompt and the rejected response. Empty for other samples.
  std::optional<SampleText> rejected = {};
  std::int64_t images = 0;
  bool has_other_media = false;
};

/// Extracts the training sample from `record`, which may hold plain text, a conversation (messages,
/// ShareGPT), a prompt and response (Alpaca, prompt/completion), a preference pair, or token IDs. A
/// non-empty `system` is added to a conversation that has no system prompt. Throws Error(kInput) if
/// the record has any other format.
TrainingSample training_sample(const JsonValue& record, const std::string& system,
                               FieldUse& fields);

/// Throws Error(kInput) if `record` is an entire column-oriented table, as pandas' to_json() writes
/// by default, instead of one sample. Call this for a file that contains only one record.
void reject_table_of_columns(const JsonValue& record);

}  // namespace stepcast
