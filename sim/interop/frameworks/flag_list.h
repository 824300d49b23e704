// The flags of one run: from its launch script, a bare list, or the arguments that it printed.
#pragma once

#include <map>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"

namespace stepcast {

/// Names the entry whose value is the Python file that a command starts.
inline constexpr const char* kProgramFlag = "program";

struct Flag {
  std::string name;                      ///< "--num-layers"
  std::vector<std::string> values = {};  ///< the words up to the next flag
  int line = 0;
  std::string written_as = {};  ///< where the file calls it otherwise
};

/// Remembers which flags were asked for, so that the others can be named.
class FlagList {
 public:
  FlagList(std::string file, std::vector<Flag> flags);

  /// The last one of this name, which is the one that counts.
  const Flag* find(std::string_view name);
  bool has(std::string_view name) { return find(name) != nullptr; }
  /// Its first value.
  std::string word(std::string_view name, std::string_view otherwise = "");
  /// A value that is no whole number becomes a problem.
  std::int64_t whole(std::string_view name, std::int64_t otherwise);
  /// The same of a flag that must be there, and positive.
  std::int64_t size(std::string_view name);

  /// `message` continues the name: ": missing". The line is that of the flag, where it is there.
  void refuse(std::string_view name, std::string message, bool unsupported = true);

  const std::vector<Flag>& all() const { return flags_; }
  const std::string& file() const { return file_; }
  std::vector<std::string> never_asked() const;
  void raise_problems() const { problems_.raise_if_any(); }

  bool from_log = false;       ///< then all arguments are there, most of them with their defaults
  bool from_settings = false;  ///< of another program, whose file they were written in
  std::vector<int> branches;   ///< lines of conditions whose every branch was read

 private:
  std::string file_;
  std::vector<Flag> flags_;
  std::map<std::string, std::size_t, std::less<>> last_;  ///< index into flags_, by name
  std::set<std::string, std::less<>> asked_;
  Problems problems_;
};

/// Returns whether `text` has a table of arguments, as in a log, that includes `flag`. Throws
/// Error(kInput) for a table of more than 200,000 arguments.
bool logs_flag(std::string_view text, const std::string& file, std::string_view flag);

/// `marker` is a flag that every run has: it tells the command among others in a script. Throws
/// Error(kInput) where no command has it, or several do. A name with a dash in `variables`
/// ("vocab-size") is no variable of a shell, and sets that flag.
FlagList read_flags(const std::string& text, const std::string& file, std::string_view marker,
                    const std::map<std::string, std::string>& variables);

}  // namespace stepcast
