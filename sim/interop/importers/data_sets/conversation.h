// Converts the conversations of any supported data set into the format that chat templates take.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/interop/importers/data_sets/record_fields.h"

namespace stepcast {

/// ChatML and Llama 3 both put five tokens around the text of a turn.
inline constexpr std::int64_t kTokensPerTurn = 5;

struct ChatTurn {
  std::string role = {};  ///< system, user, assistant or tool
  std::string content = {}, reasoning = {};
  std::vector<std::string> calls = {};  ///< JSON objects with a tool's name and arguments
};

struct Conversation {
  std::vector<ChatTurn> turns = {};
  std::string tools = {};  ///< the tool definitions as a JSON list, or empty
  std::int64_t images = 0;
  bool has_other_media = false;  ///< video or audio

  bool ends_with_answer() const { return !turns.empty() && turns.back().role == "assistant"; }
};

/// Appends a text as one turn of `role`, a message as one turn, and a list as its turns. Messages
/// may have the form of OpenAI, Anthropic, ShareGPT or ms-swift. Throws Error(kInput) for an object
/// that is not a message.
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
  /// The arguments of the model's own chat template as a JSON object; empty for plain text.
  std::string chat = {};
};

/// Renders `chat` as a typical chat template, such as Qwen's, would.
SampleText printed_conversation(const Conversation& chat);

}  // namespace stepcast
