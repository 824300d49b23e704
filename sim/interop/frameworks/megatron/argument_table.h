// Reads the table of arguments that Megatron-LM prints at the start of a run.
#pragma once

#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "sim/interop/frameworks/flag_list.h"

namespace stepcast {

/// The arguments of one run, as the flags that would set them. Arguments that are False, None or an
/// empty list have no flag.
struct ArgumentTable {
  std::vector<Flag> flags = {};
  int first_line = 0;
  int earlier_tables = 0;  ///< A log has one table for each start of the program.
  bool is_cut = false;     ///< The table has a heading, but neither its footer nor its last rows.
};

/// Finds the last table of arguments in a log that is given line by line.
class ArgumentTableReader {
 public:
  /// `file` names the log in errors.
  explicit ArgumentTableReader(std::string file) : file_(std::move(file)) {}

  /// Reads the next line. Throws Error(kInput) for a table of more than 200,000 arguments.
  void add_line(std::string_view line);
  /// Returns the last table that has the number of layers, if there is one.
  std::optional<ArgumentTable> finish() &&;

 private:
  /// A table that was pasted without its heading ends where an argument repeats.
  enum class Place : std::uint8_t { kNoHeading, kInTable, kAfterFooter };

  void add_whole_line(std::string_view line, int number);
  void end_held_line();
  void end_table();

  std::string file_;
  int line_ = 0;
  Place place_ = Place::kNoHeading;
  /// The task number that `srun --label` has put before the table's heading, if any. srun also
  /// breaks lines, so a line of that task is held until the next one shows that it is complete.
  std::string label_, held_;
  int held_number_ = 0;
  ArgumentTable current_;
  std::set<std::string, std::less<>> names_;  ///< of the current table, with or without a flag
  std::optional<ArgumentTable> last_;
};

/// Returns the last table of arguments in `text`, if there is one. Throws as add_line() does.
std::optional<ArgumentTable> last_argument_table(std::string_view text, const std::string& file);

}  // namespace stepcast
