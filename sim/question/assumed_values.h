// A base class that collects defaults for the settings that the user did not specify, and formats
// them as a note that lists the equivalent command-line flags.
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
  /// `given` holds the settings that the user has specified, and must outlive this object.
  explicit AssumedValues(const Changes& given) : given_(given) {}

  /// Sets the field `path` to the default `value`, unless the user has set that field. The note
  /// that tells the user about assumed defaults lists it as the command-line option `flag` followed
  /// by `value`. If `flag` is empty, it is not listed.
  void assume(std::string_view flag, const std::string& path, const std::string& value) {
    if (is_given(path)) return;
    changes_.push_back(path + "=" + value);
    if (!flag.empty()) mention(std::string(flag) + " ", path, value);
  }

  /// Sets an integer default, and returns the effective value: the user's or the default.
  std::int64_t assume(std::string_view flag, const std::string& path, std::int64_t value) {
    assume(flag, path, std::to_string(value));
    return number_set(given_, path, value);
  }

  void assume_field(const std::string& path, const std::string& value) {
    if (!is_given(path)) mention("--set " + path + "=", path, value);
    assume("", path, value);
  }

  /// Lists the default `value` of the field `path` in the note that tells the user what was
  /// assumed. `prefix` is what the user would type before the value, such as "--set PATH=".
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
  /// Fields inside a value replace it, except in a stack, where they change the named one.
  bool is_given(const std::string& path) const {
    return value_set(given_, path) || (path != "stack" && sets_within(given_, path));
  }
  std::vector<std::string> note_;
  MessageFields values_;
};

}  // namespace stepcast
