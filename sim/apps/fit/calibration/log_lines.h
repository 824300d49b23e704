// Splits the log of a parallel program, as saved by terminals and launchers, into plain lines, each
// labeled with the task that wrote it.
//
//   0: # nThread 1 ...                    srun --label
//   [1,0]<stdout>:# nThread 1 ...         mpirun --tag-output (Open MPI)
//   [0] # nThread 1 ...                   mpirun -l (MPICH, Intel MPI)
#pragma once

#include <string>
#include <vector>

namespace stepcast {

struct LogLine {
  int number = 0;    ///< line number in the file, 1-based
  std::string task;  ///< the launcher's task ID; empty if the line has no label
  /// The line without the launcher's label, terminal codes and trailing whitespace.
  std::string text;
};

/// Splits the UTF-8 `text`, whose lines end in LF, CR or both. Throws Error(kInput) if it has too
/// many lines, or one that is too long.
std::vector<LogLine> log_lines(std::string text, const std::string& file);

}  // namespace stepcast
