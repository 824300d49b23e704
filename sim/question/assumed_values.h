// Collects the defaults of a question, and the flags that say the same.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/text/text_wrap.h"
#include "sim/question/defaults.h"

namespace stepcast {

class AssumedValues {
 protected:
  /// Keeps a reference to `given`.
  explicit AssumedValues(const Changes& given) : given_(given) {}

  /// Sets `path` unless the question does. An empty `flag` keeps it out of the note.
  void assume(std::string_view flag, const std::string& path, const std::string& value) {
    if (value_set(given_, path)) return;
    changes_.push_back(path + "=" + value);
    if (!flag.empty()) mention(std::string(flag) + " ", path, value);
  }

  /// Returns the value that `path` then has.
  std::int64_t assume(std::string_view flag, const std::string& path, std::int64_t value) {
    assume(flag, path, std::to_string(value));
    return number_set(given_, path, value);
  }

  void assume_field(const std::string& path, const std::string& value) {
    if (!value_set(given_, path)) mention("--set " + path + "=", path, value);
    assume("", path, value);
  }

  /// Adds a default to the note. `prefix` is what a user would type before `value`.
  void mention(const std::string& prefix, const std::string& path, const std::string& value) {
    note_.push_back(prefix + value);
    values_.push_back({path, value});
  }

  QuestionDefaults result() const {
    std::string text = note_.empty() ? "" : "assuming";
    for (const std::string& flag : note_) {
      const std::size_t column = text.size() - (text.rfind('\n') + 1);
      text += (column + 1 + flag.size() > kTextWidth ? "\n  " : " ") + flag;
    }
    return {changes_, text, values_};
  }

  const Changes& given_;
  Changes changes_;

 private:
  std::vector<std::string> note_;
  MessageFields values_;
};

}  // namespace stepcast
