// Looks up fields in dataset records, and tracks which fields are counted in the sample length.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>

#include "sim/base/json_document.h"

namespace stepcast {

// The field names that datasets use for each part of a sample. Each list is lowercase,
// space-separated and in order of precedence.
inline constexpr std::string_view
    kConversationKeys = "messages conversations conversation dialog dialogue chat",
    kPromptKeys = "instruction prompt question query problem human user input context",
    kAnswerKeys = "output completion response solution answer target assistant",
    kReasoningKeys =
        "reasoning_content reasoning thinking thought rationale chain_of_thought complex_cot cot",
    kChosenKeys = "chosen response_chosen chosen_response chosen_messages",
    kRejectedKeys = "rejected response_rejected rejected_response rejected_messages",
    kSystemKeys = "system system_prompt", kToolKeys = "tools functions",
    kPlainTextKeys = "text content";

/// Returns whether the top-level field `key` can add to the length of a sample.
bool may_hold_text(std::string_view key);

/// Returns the value of the first of `keys` that `object` has, ignoring case. Unless `may_be_empty`
/// is set, null, "" and [] count as absent.
std::optional<JsonValue> first_field(const JsonValue& object, std::string_view keys,
                                     bool may_be_empty = false);

/// Tracks which fields of the dataset's records are counted in the sample length and which are
/// ignored, so that both can be reported to the user.
class FieldUse {
 public:
  /// Returns the value of the first of `keys` that `object` has, and records that this field
  /// contributes to the sample length.
  std::optional<JsonValue> take(const JsonValue& object, std::string_view keys);
  /// Records the size of each text field of `object`, except for the fields in the space-separated
  /// list `ignored`.
  void note_texts(const JsonValue& object, std::string_view ignored);
  /// Marks the fields named in `keys` as not contributing to the sample length.
  void discount(std::string_view keys);

  /// Returns a sentence that tells the user which fields count toward the sample length, such as
  /// "the field text counts, but not id". Fields with more text are listed first. Returns "" if no
  /// field counts.
  std::string text() const;

 private:
  std::set<std::string> taken_;
  std::map<std::string, std::int64_t> bytes_;
};

}  // namespace stepcast
