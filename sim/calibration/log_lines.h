// A log of a parallel program, as terminals, launchers and people save it -> plain lines, told
// apart by the task that wrote them.
//
//   0: # nThread 1 ...                    srun --label
//   [1,0]<stdout>:# nThread 1 ...         mpirun --tag-output (Open MPI)
//   [0] # nThread 1 ...                   mpirun -l (MPICH, Intel MPI)
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct LogLine {
  int number = 0;    ///< in the file, 1-based
  std::string task;  ///< the launcher's number of who wrote it; empty: it does not say
  std::string text;  ///< without the launcher's label, terminal codes and blanks at the end
};

/// `bytes` in UTF-8 or UTF-16, lines ending in LF, CR or both. Throws Error(kInput) as utf8_text().
std::vector<LogLine> log_lines(std::string bytes, const std::string& file);

/// Words of a line, parted by blanks.
std::vector<std::string> words_of(std::string_view line);

}  // namespace stepcast
