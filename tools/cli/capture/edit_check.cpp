#include "tools/cli/capture/edit_check.h"

#include <cstdio>

#include "sim/workload/recorded_step.h"
#include "tools/cli/capture/recapture.h"

namespace stepcast::cli {

CaptureWithEdits capture_with_edits(const Scenario& captured, const Library& library) {
  const RecordOrigin& origin = captured.recorded->origin;
  const auto original = remembered_recipe(origin.file);
  if (!original)
    throw Error(ErrorKind::kUsage,
                "--check runs the script again, but " + origin.file +
                    " was not captured by this user on this machine, so its command is not known; "
                    "capture it here first, or remove --check");
  return [&, original](const std::vector<std::string>& forced) {
    std::string edits;
    for (const std::string& edit : forced) edits += (edits.empty() ? "" : ",") + edit;
    std::fprintf(stderr, "capture: checking %s\n", edits.c_str());
    CaptureRecipe recipe = *original;
    recipe.command.variables.push_back("STEPCAST_FORCED_EDITS=" + edits);
    return captured_again(origin.file, recipe, captured.topology, origin.ranks, {}, library);
  };
}

}  // namespace stepcast::cli
