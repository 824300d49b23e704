// Redirects the output that commands write with print() into a string.
#pragma once

#include <string>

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

 private:
  friend void print(const std::string& text);
  std::string text_;
};

}  // namespace stepcast::cli
