// Where print() writes.
#pragma once

#include <string>

namespace stepcast::cli {

/// While one lives, what commands print is kept in it. One at a time.
class PrintedText {
 public:
  PrintedText();
  ~PrintedText();
  PrintedText(const PrintedText&) = delete;
  PrintedText& operator=(const PrintedText&) = delete;

  const std::string& text() const { return text_; }

 private:
  friend void print(const std::string& text);
  std::string text_;
};

}  // namespace stepcast::cli
