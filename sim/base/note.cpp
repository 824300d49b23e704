#include "sim/base/note.h"

namespace stepcast {

std::vector<std::string> note_texts(std::span<const Note> notes) {
  std::vector<std::string> texts;
  for (const Note& note : notes) texts.push_back(note.text);
  return texts;
}

}  // namespace stepcast
