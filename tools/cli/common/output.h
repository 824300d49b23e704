// Redirects the output that commands write with print() into a string.
#pragma once

#include <string>
#include <vector>

#include "sim/base/messages/note.h"

namespace stepcast::cli {

/// Captures in a string everything that commands write with print() while this object exists. Only
/// one instance may exist at a time.
class PrintedText {
 public:
  PrintedText();
  ~PrintedText();
  PrintedText(const PrintedText&) = delete;
  PrintedText& operator=(const PrintedText&) = delete;

  const std::string& text() const { return text_; }
  /// Returns the assumptions and warnings printed on standard error since this object was created.
  const std::vector<Note>& notes() const { return notes_; }

  /// Appends `note` to the notes() of the active PrintedText. Does nothing if no instance exists.
  static void record(const Note& note);

 private:
  friend void print(const std::string& text);
  std::string text_;
  std::vector<Note> notes_;
};

}  // namespace stepcast::cli
