#include "kernels/runtime/live/build_record.h"

#include <fstream>
#include <vector>

#include "sim/base/plain_text.h"

namespace stepcast {

std::string why_left_out(std::string_view component, const std::filesystem::path& file) {
  // The status that CMake writes for a component that is missing from the build.
  constexpr std::string_view kLeftOutMark = "left out";
  std::ifstream record(file);
  for (std::string line; std::getline(record, line);) {
    const std::vector<std::string> fields = split_at(line, "\t");
    if (fields.size() == 4 && fields[0] == component && fields[1] == kLeftOutMark)
      return fields[2] + "; " + fields[3] + ", and build again with tools/quickstart --kernels";
  }
  return "build it with tools/quickstart --kernels, which says what " + std::string(component) +
         " needs";
}

}  // namespace stepcast
