// Redirection of print().
#pragma once

#include <string>

namespace stepcast::cli {

/// Captures everything that commands print during its lifetime. Only one may exist at a time.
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
