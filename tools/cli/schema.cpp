// stepcast schema: the JSON Schema of a kind of input file.
#include <memory>

#include "sim/apps/schema/json_schema.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"

namespace stepcast::cli {

void add_schema(Options& options, std::function<int()>& run) {
  const auto kind = std::make_shared<std::string>();
  options.add("kind", *kind, "the kind of file").one_of(schema_kinds()).required();
  run = [kind] {
    print(json_schema(*kind, find_library()));
    return 0;
  };
}

}  // namespace stepcast::cli
