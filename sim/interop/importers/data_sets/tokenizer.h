// Counts tokens with the Python packages `tokenizers` and `jinja2`, in a child process.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/interop/importers/data_sets/conversation.h"

namespace stepcast {

struct TokenCounts {
  std::vector<std::int64_t> counts = {};  ///< the number of tokens in each sequence
  std::string failure = {};               ///< why there are no counts, as a clause
  std::int64_t templated = 0;             ///< conversations rendered with the model's chat template
  std::string template_failure = {};      ///< why the template failed on the others, as a clause
  /// The features among "tools", "tool_calls" and "reasoning" that the chat template does not use.
  std::vector<std::string> unprinted = {};
};

/// Tokenizes `sequences` with the tokenizer.json `file`, and with the chat template in its folder
/// if there is one. The interpreter is that of STEPCAST_PYTHON, or else python3.
TokenCounts count_tokens(std::span<const SampleText> sequences, const std::string& file);

}  // namespace stepcast
