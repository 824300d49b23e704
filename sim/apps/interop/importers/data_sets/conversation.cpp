#include "sim/apps/interop/importers/data_sets/conversation.h"

#include "sim/apps/interop/importers/data_sets/python_json.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// The numbers of tokens that Qwen's chat template adds: kToolInstructionTokens for its
/// instructions on tool use, and kTagTokens for the tags around each tool call, tool result or
/// reasoning block.
constexpr std::int64_t kToolInstructionTokens = 76, kTagTokens = 4;
constexpr std::string_view kRoleKeys = "role from speaker",
                           kContentKeys = "content value text parts",
                           kCallKeys = "tool_calls function_call";

std::string lower_text_of(const JsonValue& object, std::string_view keys) {
  const auto field = first_field(object, keys);
  return lower_case(field ? field->as_string().value_or("") : "");
}

std::string standard_role(const std::string& role) {
  if (is_listed(role, "system developer")) return "system";
  if (is_listed(role, "tool tool_response observation function function_response ipython"))
    return "tool";
  return is_listed(role, "assistant gpt chatgpt bot model ai") ? "assistant" : "user";
}

std::string json_string(const std::string& text) {
  std::string json;
  append_json_string(json, text);
  return json;
}

/// Adds the tool calls in `value` to `turn`. `value` is one call or a list of calls, and may be
/// encoded as a JSON string. Any other string is appended to the turn's content.
void add_tool_calls(const JsonValue& value, ChatTurn& turn) {
  const auto calls = structure_in(value);
  if (!calls) return append_line(turn.content, value.as_string().value_or(""));
  for (const JsonValue& call : calls->elements()) add_tool_calls(call, turn);
  if (!calls->is_object()) return;
  const JsonValue call = first_field(*calls, "function").value_or(*calls);
  const auto name = first_field(call, "name");
  if (!name) return append_line(turn.content, one_line_json(call));
  const auto arguments = first_field(call, "arguments parameters input");
  turn.calls.push_back(
      "{\"name\": " + one_line_json(*name) + ", \"arguments\": " +
      (arguments ? one_line_json(structure_in(*arguments).value_or(*arguments)) : "{}") + "}");
}

void add_content(const JsonValue& content, ChatTurn& turn, Conversation& chat);

/// Adds one content block of a message (text, image, tool call, reasoning and so on) according to
/// its "type". An unrecognized object is assumed to be a tool result, and is appended as JSON text.
void add_content_part(const JsonValue& part, ChatTurn& turn, Conversation& chat) {
  const std::string type = lower_text_of(part, "type");
  const auto text = first_field(part, "text value content thinking");
  if (is_listed(type, "image* *image") || (type.empty() && first_field(part, "image image_url")))
    ++chat.images;
  else if (is_listed(type, "video* *video audio* *audio file *_file document"))
    chat.has_other_media = true;
  else if (is_listed(type, "tool_use tool_call"))
    add_tool_calls(text.value_or(part), turn);
  else if (text && is_listed(type, "reasoning thinking"))
    append_line(turn.reasoning, text->as_string().value_or(""));
  else if (text && (!type.empty() || turn.role != "tool"))
    add_content(*text, turn, chat);
  else if (type != "text")
    append_line(turn.content, one_line_json(part));
}

void add_content(const JsonValue& content, ChatTurn& turn, Conversation& chat) {
  if (content.is_object()) return add_content_part(content, turn, chat);
  for (const JsonValue& part : content.elements()) add_content(part, turn, chat);
  if (content.is_array() || content.is_null()) return;
  append_line(turn.content, content.is_string() ? *content.as_string() : one_line_json(content));
}

/// Appends the turns of an object that holds both a prompt and its response, such as {"human": ...,
/// "assistant": ...}.
void append_exchange(const JsonValue& exchange, Conversation& chat, FieldUse& fields) {
  if (!first_field(exchange, kPromptKeys, /*may_be_empty=*/true))
    throw Error(ErrorKind::kInput,
                {exchange.problem("is not a message; give it the keys role and content")});
  for (const auto& [keys, role] : {std::pair(kSystemKeys, "system"), std::pair(kPromptKeys, "user"),
                                   std::pair(kAnswerKeys, "assistant")})
    if (const auto text = fields.take(exchange, keys)) append_turns(*text, role, chat, fields);
  fields.note_texts(exchange, "");
}

void append_message(const JsonValue& message, const std::string& usual_role, Conversation& chat,
                    FieldUse& fields) {
  const std::string role = lower_text_of(message, kRoleKeys);
  const auto content = first_field(message, kContentKeys, /*may_be_empty=*/true);
  if (role.empty() && !content) return append_exchange(message, chat, fields);
  fields.note_texts(message, "role from speaker content value text parts type id tool_call_id");
  if (content && is_listed(role, "function_call tool_call")) {
    if (!chat.ends_with_answer()) chat.turns.push_back({.role = "assistant"});
    return add_tool_calls(*content, chat.turns.back());
  }
  ChatTurn turn{.role = role.empty() ? usual_role : standard_role(role)};
  if (const auto text = first_field(message, kContentKeys)) add_content(*text, turn, chat);
  if (const auto reasoning = fields.take(message, kReasoningKeys))
    append_line(turn.reasoning, reasoning->as_string().value_or(""));
  if (const auto calls = fields.take(message, kCallKeys)) add_tool_calls(*calls, turn);
  chat.turns.push_back(std::move(turn));
}

bool is_list_of_parts(const JsonValue& list) {
  const std::vector<JsonValue> parts = list.elements();
  return !parts.empty() && !first_field(parts.front(), kRoleKeys) &&
         is_listed(lower_text_of(parts.front(), "type"), "text image* video* audio*");
}

std::string message_json(const ChatTurn& turn) {
  std::string json = "{\"role\": \"" + turn.role + "\", \"content\": " + json_string(turn.content);
  // Write the reasoning under both keys, because chat templates differ in which key they read.
  if (!turn.reasoning.empty())
    for (const char* key : {", \"reasoning_content\": ", ", \"thinking\": "})
      json += key + json_string(turn.reasoning);
  std::string calls;
  for (const std::string& call : turn.calls)
    calls += std::string(calls.empty() ? "" : ", ") + R"({"type": "function", "function": )" +
             call + "}";
  return json + (calls.empty() ? "" : ", \"tool_calls\": [" + calls + "]") + "}";
}

}  // namespace

void append_line(std::string& text, const std::string& more) {
  if (!text.empty() && !more.empty()) text += '\n';
  text += more;
}

void append_turns(const JsonValue& value, const std::string& role, Conversation& chat,
                  FieldUse& fields) {
  if (value.is_object()) return append_message(value, role, chat, fields);
  if (!value.is_array() || is_list_of_parts(value)) {
    ChatTurn turn{.role = role};
    add_content(value, turn, chat);
    return chat.turns.push_back(std::move(turn));
  }
  // If list elements have no role, assign them alternately to the user and the assistant.
  std::string next = role;
  for (const JsonValue& element : value.elements()) {
    append_turns(element, next, chat, fields);
    next = chat.ends_with_answer() ? "user" : "assistant";
  }
}

SampleText printed_conversation(const Conversation& chat) {
  SampleText sample{.text = chat.tools};
  if (!chat.tools.empty()) sample.tokens = kToolInstructionTokens;
  std::string messages;
  for (const ChatTurn& turn : chat.turns) {
    append_line(sample.text, turn.reasoning);
    append_line(sample.text, turn.content);
    for (const std::string& call : turn.calls) append_line(sample.text, call);
    const std::int64_t tags =
        std::ssize(turn.calls) + (turn.role == "tool" ? 1 : 0) + (turn.reasoning.empty() ? 0 : 1);
    sample.tokens += kTokensPerTurn + tags * kTagTokens;
    messages += (messages.empty() ? "" : ", ") + message_json(turn);
  }
  sample.chat = "{\"messages\": [" + messages +
                "], \"tools\": " + (chat.tools.empty() ? "null" : chat.tools) + "}";
  return sample;
}

}  // namespace stepcast
