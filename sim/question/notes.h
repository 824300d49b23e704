// What stepcast tells the user while it reads a question.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/note.h"

namespace stepcast {

/// Receives each note as it arises, so that the notes before an error are not lost.
using NoteListener = std::function<void(const Note&)>;

class Notes {
 public:
  explicit Notes(NoteListener listener = {}) : listener_(std::move(listener)) {}

  void assume(std::string text) { add(Note::Kind::kAssumption, std::move(text)); }
  void name_source(std::string text) { add(Note::Kind::kSource, std::move(text)); }
  void warn(std::string text) { add(Note::Kind::kWarning, std::move(text)); }

  /// Returns the notes for a result, which may outlive what the listener refers to.
  Notes without_listener() && {
    listener_ = {};
    return std::move(*this);
  }

  const std::vector<Note>& all() const { return notes_; }
  std::vector<std::string> warnings() const {
    std::vector<std::string> texts;
    for (const Note& note : notes_)
      if (note.kind == Note::Kind::kWarning) texts.push_back(note.text);
    return texts;
  }

 private:
  void add(Note::Kind kind, std::string text) {
    notes_.push_back({.kind = kind, .text = std::move(text)});
    if (listener_) listener_(notes_.back());
  }

  NoteListener listener_;
  std::vector<Note> notes_;
};

}  // namespace stepcast
