// A data file that the build compiles into the program: see stepcast_embed() in CMakeLists.txt.
#pragma once

#include <string>
#include <string_view>

#include "sim/base/json_document.h"

namespace stepcast {

struct EmbeddedFile {
  std::string_view name;  ///< the file's name without folder and extension
  std::string_view text;

  /// Parses a JSON file.
  JsonValue parsed() const {
    return parse_json(std::string(text), std::string(name) + ".json").root();
  }
};

}  // namespace stepcast
