// Converts the conversations of any supported data set into the format that chat templates take.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/interop/importers/data_sets/record_fields.h"

namespace stepcast {

/// The number of tokens that a typical chat template adds to each turn. ChatML and Llama 3 both add
/// five.
inline constexpr std::int64_t kTokensPerTurn = 5;

struct ChatTurn {
  std::string role = {};  ///< system, user, assistant or tool
  std::string content = {}, reasoning = {};
  /// The tool calls, each a JSON object with "name" and "arguments".
  std::vector<std::string> calls = {};
};

struct Conversation {
  std::vector<ChatTurn> turns = {};
  std::string tools = {};  ///< the tool definitions as a JSON list, or empty
  std::int64_t images = 0;
  /// True if the conversation contains video, audio or attached files.
  bool has_other_media = false;

  bool ends_with_answer() const { return !turns.empty() && turns.back().role == "assistant"; }
};

/// Appends the turns in `value` to `chat`. A string becomes one turn with the role `role`, a
/// message object becomes one turn, and a list is appended element by element. Messages may be in
/// OpenAI, Anthropic, ShareGPT or ms-swift format. Throws Error(kInput) for an object that is not a
/// message.
void append_turns(const JsonValue& value, const std::string& role, Conversation& chat,
                  FieldUse& fields);

/// Appends `more` to `text` as a new line.
void append_line(std::string& text, const std::string& more);

/// One sequence, before it is tokenized.
struct SampleText {
  std::string text = {};
  /// The number of tokens in addition to `text`: a typical chat template's overhead, the
  /// end-of-text token, or the length of a pre-tokenized sample.
  std::int64_t tokens = 0;
  /// The conversation as a JSON object with "messages" and "tools", to be passed to the model's
  /// chat template. Empty if the sample is plain text.
  std::string chat = {};
};

/// Returns the text of `chat`, together with the number of tokens that a typical chat template,
/// such as Qwen's, would add.
SampleText printed_conversation(const Conversation& chat);

}  // namespace stepcast
