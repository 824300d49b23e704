// stepcast search --vary for a captured training script. A capture has no parallel plan to search,
// so this mode compares values of the script's command-line arguments.
#include <algorithm>

#include "sim/apps/html/pages/document_page.h"
#include "sim/scenario/written_out.h"
#include "tools/cli/capture/script_tuning.h"
#include "tools/cli/commands.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {

int search_script_arguments(const SearchArguments& arguments, const Library& library) {
  std::vector<TunedField> fields(arguments.vary.size());
  std::ranges::transform(arguments.vary, fields.begin(), read_tuned_field);
  const Workload workload = arguments.scenario.workload(library);
  std::optional<double> headroom;
  if (arguments.declared->is_given("--headroom")) headroom = arguments.headroom / 100;
  const auto [tuning, changes] = tune_script(
      scenario_argument(workload.source(), library), fields,
      {.goal = goal_named(arguments.goal), .within = arguments.within / 100}, library, headroom);
  const std::size_t row = arguments.selected_row(*tuning.chosen, changes.size());
  if (!tuning.predictions[row].report)
    throw Error(ErrorKind::kInfeasible,
                "--row " + std::to_string(row + 1) + ": " + tuning.predictions[row].refused);
  SearchArguments outputs = arguments;
  // Ignore --launch, since a captured job already has a script. check_flags() has warned about the
  // flag.
  outputs.launch = false;
  if (arguments.json)
    print(tuning_json(tuning));
  else
    outputs.print_answer(tuning_document(tuning, arguments.detail()), row, workload);
  if (!arguments.page.empty())
    write_output(arguments.page, document_page(tuning_document(tuning, Detail::kPage), {}));
  if (!arguments.csv.empty()) write_output(arguments.csv, tuning_csv(tuning));
  outputs.save(workload.with(changes[row]), {});
  return 0;
}

}  // namespace stepcast::cli
