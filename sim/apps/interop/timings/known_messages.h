// Finds the causes that a log itself states: the messages and the frames of a traceback that
// known_messages.tsv lists.
#pragma once

#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "sim/apps/interop/timings/run_times.h"
#include "sim/base/messages/note.h"

namespace stepcast {

class KnownMessages {
 public:
  /// Adds a line of a log. A line that `has_metrics` can only be a frame.
  void add(std::string_view text, std::int64_t line, bool has_metrics);
  /// Returns the causes of slow steps, and the cause of `error`, which is LogEnding::warning().
  /// Their `file` is empty.
  std::vector<StatedCause> causes(const std::optional<Note>& error) const;
  const std::optional<FailedAllocation>& failed_allocation() const { return failed_allocation_; }

 private:
  struct Lines {
    std::int64_t first = 0, last = 0;
  };
  struct Traceback {
    Lines frames;
    std::optional<StatedCause> phase = {};  ///< of the frame that comes first in the table
    std::size_t row = SIZE_MAX;
    std::size_t margin = 0;  ///< the column of its heading, or npos after its exception
  };

  void add_frame(std::string_view function, std::int64_t line);
  std::optional<StatedCause> cause_of(const Note& error) const;

  std::map<std::string_view, Lines> seen_;  ///< by the phrases of the table
  std::deque<Traceback> tracebacks_;
  bool has_steps_ = false;
  std::string message_;                                ///< the start of an out-of-memory message
  std::optional<FailedAllocation> failed_allocation_;  ///< of the last complete message
};

}  // namespace stepcast
