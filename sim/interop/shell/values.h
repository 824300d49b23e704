// The values of a script that is evaluated without being run. A value is text in which markers
// stand for the pieces that only a real run would know. Markers survive concatenation and `eval`
// like any other text, and each one refers to an Unknown that explains it.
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

/// A word after expansion.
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
  std::string reason = {};       ///< a clause such as "the script does not set TP"
  bool names_condition = false;  ///< `reason` names an undecided condition of the script.
  /// The environment variable or script argument that the value is a copy of, if it may be unset.
  std::string variable = {};
  std::string setting = {};  ///< the variable whose value the user can give to make it known
  /// All possible values, if they are known: those of the branches of an undecided condition.
  std::vector<std::string> alternatives = {};
  bool has_flags = false;  ///< derived from text with flags, so it may be more than one value
  bool is_nonempty = false;
};

/// Limits the work of reading a script. All members throw Error(kInput) at a limit.
class Budget {
 public:
  /// A stored word, variable or command takes about this many bytes in addition to its text.
  static constexpr std::size_t kEntry = 192;

  explicit Budget(std::string file) : file_(std::move(file)) {}

  void spend(std::size_t bytes);
  /// Checks the size of one variable or word.
  void check_size(std::size_t bytes) const;
  /// Throws an error about the current line.
  [[noreturn]] void fail(std::string message) const;

  /// Counts one level of recursion for as long as it exists.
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
  /// Returns the marker of `unknown`. Equal unknowns have the same marker.
  std::string marker(Unknown unknown, Budget& budget);
  /// Returns the unknowns of the markers in `text`.
  std::vector<const Unknown*> in(std::string_view text) const;
  /// Returns the unknown if `text` is exactly one marker, or else null.
  const Unknown* whole(std::string_view text) const;
  /// Returns `text` with each marker replaced by its spelling in the script.
  std::string shown(std::string_view text) const;
  /// Returns whether `text` or one of its unknown pieces has a word that begins with "--".
  bool has_flags(std::string_view text) const;

 private:
  std::deque<Unknown> all_;
  std::map<std::string, std::size_t> indices_;
};

/// Returns `text` without its markers.
std::string known_part(std::string_view text);

struct Variable {
  Fields values = {};  ///< one for a string, none if the variable is unset
  bool is_array = false, is_exported = false, is_readonly = false, is_integer = false;
  bool may_be_unexported = false;  ///< Only some branches of a condition have exported it.
  bool is_map = false;  ///< an associative array, whose elements are the variables "name[key]"

  bool operator==(const Variable&) const = default;
};

/// The status of a command that failed with an unknown exit code.
inline constexpr const char* kSomeFailure = "failure";

struct Command;

/// Everything that a command can change. The interpreter's own data is stored under names that no
/// script can use, so that it is merged after an undecided condition like any variable.
struct State {
  std::map<std::string, Variable> variables = {};
  std::map<std::string, const Command*> functions = {};  ///< null: the definition is unknown
  std::string status = "0";                              ///< the last exit status, $?
  /// If this marker is not empty, code that was not read may have set any variable that is absent.
  std::string unread = {};
  std::string unread_source = {};  ///< a sourced file that may define functions, if one is unread
  bool exports_all = false;        ///< whether `set -a` is active
  bool is_reached = true;          ///< false after exit, return, break and continue
};

}  // namespace stepcast::shell
