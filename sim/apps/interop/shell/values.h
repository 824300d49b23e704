// Represents the values in a script that is evaluated without being run. A value is a string. Any
// part of it that only a real run could determine is replaced by a placeholder, called a marker.
// Markers pass through concatenation and `eval` like ordinary text, and each marker refers to an
// Unknown that explains why the part is unknown.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace stepcast::shell {

/// A marker is kMarkerBegin, the decimal index of an Unknown, and kMarkerEnd.
inline constexpr char kMarkerBegin = '\x01', kMarkerEnd = '\x02';
inline constexpr std::string_view kBlanks = " \t\n";

inline bool is_known(std::string_view text) {
  return text.find(kMarkerBegin) == std::string_view::npos;
}
bool is_name_letter(char letter);
/// Returns whether `text` is a valid name of a variable.
bool is_name(std::string_view text);
/// Returns the part of `path` after its last slash.
std::string_view base_name(std::string_view path);

/// A shell word after expansion and word splitting, that is, one argument of a command.
struct Field {
  std::string text = {};
  int line = 0;
  bool is_spread = false;  ///< has an unquoted unknown value, so may split into several words

  bool operator==(const Field& other) const {
    return text == other.text && is_spread == other.is_spread;
  }
};
using Fields = std::vector<Field>;

/// Returns the texts of `fields` from index `first` on, separated by spaces.
std::string joined(const Fields& fields, std::size_t first = 0);

struct Unknown {
  std::string written = {};      ///< how the script refers to the value, such as "$TP"
  std::string reason = {};       ///< why it is unknown, such as "TP is not set by the script"
  bool names_condition = false;  ///< whether `reason` already mentions a branch condition
  /// The name of the environment variable or script argument, if the unknown value is exactly that
  /// variable and the variable may be unset. Otherwise empty.
  std::string variable = {};
  std::string setting = {};  ///< the variable to give with --set to make the value known
  /// If the value depends on a branch whose condition is unknown, the value in each branch.
  /// Otherwise empty.
  std::vector<std::string> alternatives = {};
  /// Whether the value may contain flags, because it is derived from text that does.
  bool has_flags = false;
  bool is_nonempty = false;
};

/// Limits the total work, the value size and the recursion depth when a script is parsed and
/// evaluated. Exceeding a limit throws Error(kInput).
class Budget {
 public:
  /// A stored word, variable or command takes about this many bytes in addition to its text.
  static constexpr std::size_t kEntry = 192;

  explicit Budget(std::string file) : file_(std::move(file)) {}

  void spend(std::size_t bytes);
  /// Throws if `bytes`, the size of one variable or word, exceeds 1 MiB.
  void check_size(std::size_t bytes) const;
  /// Throws an error about the current line.
  [[noreturn]] void fail(std::string message) const;

  /// An RAII guard that counts one level of recursion. The constructor throws if the depth would
  /// exceed 200.
  class Level {
   public:
    explicit Level(Budget& budget);
    ~Level() { --budget_.depth_; }
    Level(const Level&) = delete;
    Level& operator=(const Level&) = delete;

   private:
    Budget& budget_;
  };

  int line = 0;  ///< the line that is being parsed or evaluated

 private:
  std::string file_;
  std::size_t spent_ = 0;
  int depth_ = 0;
};

/// The table of a script's unknown values. A marker embedded in a text is an index into it.
class Unknowns {
 public:
  /// Returns the marker (placeholder text) that represents `unknown` in a string. Equal unknowns
  /// have the same marker.
  std::string marker(Unknown unknown, Budget& budget);
  /// Returns the Unknown that each marker in `text` refers to, in order.
  std::vector<const Unknown*> in(std::string_view text) const;
  /// If `text` consists of a single marker, returns the Unknown that the marker refers to.
  /// Otherwise returns null.
  const Unknown* whole(std::string_view text) const;
  /// Returns `text` with each marker of an unknown value replaced by the script's source text for
  /// that value.
  std::string shown(std::string_view text) const;
  /// Returns whether `text` has a word that begins with "--", or an unknown part that may contain
  /// such a word.
  bool has_flags(std::string_view text) const;

 private:
  std::deque<Unknown> all_;
  std::map<std::string, std::size_t> indices_;
};

/// Returns `text` without the markers that stand for unknown values.
std::string known_part(std::string_view text);

struct Variable {
  Fields values = {};  ///< an array's elements, or a string's single value; empty if unset
  bool is_array = false, is_exported = false, is_readonly = false, is_integer = false;
  bool may_be_unexported = false;  ///< true if only some branches of a condition exported it
  bool is_map = false;  ///< an associative array, whose elements are the variables "name[key]"

  bool operator==(const Variable&) const = default;
};

/// The status of a command that failed with an unknown exit code.
inline constexpr const char* kSomeFailure = "failure";

struct Command;

/// All interpreter state that a command can change. Internal data, such as captured output, is
/// stored in `variables` under names that are invalid in bash. When a condition is unknown, both
/// branches are evaluated and their variables are merged, and this merge then covers the internal
/// data too.
struct State {
  std::map<std::string, Variable> variables = {};
  std::map<std::string, const Command*> functions = {};  ///< null: the definition is unknown
  std::string status = "0";                              ///< the last exit status, $?
  /// Empty until the script runs code that could not be read. From then on, holds an unknown-value
  /// marker that gives the reason. Variables missing from `variables` are then unknown, because
  /// that code may have set them.
  std::string unread = {};
  std::string unread_source = {};  ///< an unreadable sourced file, which may have defined functions
  bool exports_all = false;        ///< whether `set -a` is active
  bool is_reached = true;          ///< false after exit, return, break and continue
};

}  // namespace stepcast::shell
