// An assumption or a warning that accompanies a result. Programs decide by its kind, code and
// fields; its text is only for people, and may be reworded in any release.
//
//   notes.push_back({.kind = Note::Kind::kAssumption, .code = "default_gpu_count",
//                    .text = "assuming 8 GPUs", .fields = {{"num_gpus", "8"}}, .option =
//                    "--gpus"});
//
// A code that only users read is a literal where the note is made. One that stepcast itself
// compares is a constant in the header of the file that makes the note.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "sim/base/message_fields.h"

namespace stepcast {

struct Note {
  enum class Kind : std::uint8_t {
    kAssumption,  ///< a default, or an interpretation of a file, that the user can replace
    kSource,      ///< a file that was used
    kWarning,     ///< a reason to distrust the result
  };
  Kind kind = Kind::kWarning;
  std::string code = {};  ///< in snake_case; stable between releases
  std::string text = {};  ///< without a final line break
  MessageFields fields = {};
  std::string option = {};  ///< the flag that replaces an assumption, such as "--gpus"; or empty

  bool operator==(const Note&) const = default;
};

/// Returns the text of each note.
std::vector<std::string> note_texts(std::span<const Note> notes);

}  // namespace stepcast
