// An assumption or a warning that accompanies a result. Programs decide by its kind, code and
// fields; its text is only for people, and may be reworded in any release.
//
//   assumption_note("default_gpu_count", "assuming 8 GPUs", {{"num_gpus", "8"}}, "--gpus")
//
// A code that only users read is a literal where the note is made. One that stepcast itself
// compares is a constant in the header of the file that makes the note.
#pragma once

#include <cstdint>
#include <functional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/message_fields.h"

namespace stepcast {

struct Problem;

struct Note {
  enum class Kind : std::uint8_t {
    kAssumption,  ///< a default, or an interpretation of a file, that the user can replace
    kSource,      ///< a file that was used
    kWarning,     ///< a reason to distrust the result
  };
  Kind kind = Kind::kWarning;
  std::string code = {};  ///< identifies the note; in snake_case, and stable between releases
  std::string text = {};  ///< the message, without a final line break
  MessageFields fields = {};
  std::string option = {};   ///< the flag that replaces an assumption, such as "--gpus"; or empty
  bool is_omission = false;  ///< The warning is about an input that was left out.

  bool operator==(const Note&) const = default;
};

/// Receives each note as it arises, so that the notes before an error are not lost.
using NoteListener = std::function<void(const Note&)>;

/// These return a note of each kind.
Note assumption_note(std::string_view code, std::string text, MessageFields fields = {},
                     std::string option = {});
Note source_note(std::string_view code, std::string text, MessageFields fields = {});
Note warning_note(std::string_view code, std::string text, MessageFields fields = {});
/// Returns the warning that an input was not used. Its text is "left out: " and `what`.
Note omission_note(std::string_view code, const std::string& what, MessageFields fields = {});
/// Returns a problem that does not stop the command as a warning. Its path becomes a field.
Note warning_note(const Problem& problem);

/// Returns `note` with `prefix` before its text.
Note prefixed_note(const std::string& prefix, Note note);
/// Returns `note` with "FILE: " before its text, and with the field "file".
Note note_about_file(const std::string& file, Note note);

/// Returns the text of each note.
std::vector<std::string> note_texts(std::span<const Note> notes);

}  // namespace stepcast
