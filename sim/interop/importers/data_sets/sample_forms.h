// Extracts the text that a model is trained on from one record of a data set.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "sim/interop/importers/data_sets/conversation.h"

namespace stepcast {

struct TrainingSample {
  SampleText text = {};  ///< for a preference pair, the prompt and the chosen answer
  std::optional<SampleText> rejected = {};  ///< the prompt and the rejected answer
  std::int64_t images = 0;
  bool has_other_media = false;
};

/// Reads plain text, a conversation (messages, ShareGPT), a prompt with its answer (Alpaca,
/// prompt/completion), a preference pair, or token IDs. A conversation without a system prompt gets
/// `system`, unless that is empty. Throws Error(kInput) for any other record.
TrainingSample training_sample(const JsonValue& record, const std::string& system,
                               FieldUse& fields);

/// Throws Error(kInput) if `record`, the only one of its file, is a whole table stored by columns.
void reject_table_of_columns(const JsonValue& record);

}  // namespace stepcast
