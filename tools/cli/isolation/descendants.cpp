#include "tools/cli/isolation/descendants.h"

#include <unistd.h>

#include <filesystem>
#include <fstream>
#include <map>

#include "sim/base/plain_text.h"

namespace stepcast::cli {

std::vector<Process> descendants() {
  std::multimap<pid_t, Process> by_parent;
  std::error_code ignored;
  for (const auto& entry : std::filesystem::directory_iterator("/proc", ignored)) {
    // The line has the form "ID (NAME) STATE PARENT GROUP SESSION ...". NAME may contain any
    // character, so search for the last ')'.
    std::string line;
    std::getline(std::ifstream(entry.path() / "stat"), line, '\0');
    const std::size_t begin = line.find('('), end = line.rfind(')');
    const pid_t id = std::atoi(entry.path().filename().c_str());
    if (id <= 0 || end == std::string::npos) continue;
    const std::vector<std::string> fields = split_at(line.substr(end + 1), " ");
    // Takes the numbers of proc_pid_stat(5), where STATE is field 3.
    const auto field = [&](std::size_t number) { return std::stol(fields.at(number - 3)); };
    const long ticks = field(14) + field(15) + field(16) + field(17);
    by_parent.emplace(field(4), Process{.id = id,
                                        .group = static_cast<pid_t>(field(5)),
                                        .session = static_cast<pid_t>(field(6)),
                                        .name = line.substr(begin + 1, end - begin - 1),
                                        .cpu_seconds = static_cast<double>(ticks) /
                                                       static_cast<double>(sysconf(_SC_CLK_TCK))});
  }
  std::vector<Process> found;
  for (std::size_t next = 0; next <= found.size(); ++next) {
    const pid_t parent = next == 0 ? getpid() : found[next - 1].id;
    for (auto child = by_parent.extract(parent); child; child = by_parent.extract(parent))
      found.push_back(child.mapped());
  }
  return found;
}

}  // namespace stepcast::cli
