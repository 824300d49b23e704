// Counts tokens with the Python packages `tokenizers` and `jinja2`, in a child process.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/data_sets/conversation.h"

namespace stepcast {

struct TokenCounts {
  std::vector<std::int64_t> counts = {};  ///< the number of tokens in each sequence
  std::string failure = {};               ///< the reason why tokenization failed; empty on success
  /// The number of conversations that were rendered with the model's chat template.
  std::int64_t templated = 0;
  /// The reason why some conversations could not be rendered with the chat template.
  std::string template_failure = {};
  /// The conversation fields ("tools", "tool_calls" or "reasoning") that the chat template omits
  /// from its output.
  std::vector<std::string> unprinted = {};
};

/// Counts the tokens of `sequences` with the tokenizer.json at `file`. Applies the chat template in
/// the same folder, if there is one. Runs the Python interpreter named by $STEPCAST_PYTHON, or
/// python3 by default.
TokenCounts count_tokens(std::span<const SampleText> sequences, const std::string& file);

}  // namespace stepcast
