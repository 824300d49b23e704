// Lists the processes of an isolated command, which are the descendants of its supervisor.
#pragma once

#include <sys/types.h>

#include <string>
#include <vector>

namespace stepcast::cli {

struct Process {
  pid_t id = 0, group = 0, session = 0;
  std::string name = {};
  double cpu_seconds = 0;  ///< includes the children that the process has waited for
};

/// Returns the descendants of the calling process, parents first.
std::vector<Process> descendants();

}  // namespace stepcast::cli
