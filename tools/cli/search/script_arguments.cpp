// stepcast search --vary for a capture, which has no plan to search, but its own arguments.
#include <algorithm>

#include "sim/html/pages/document_page.h"
#include "tools/cli/capture/script_tuning.h"
#include "tools/cli/commands.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {

int search_script_arguments(const SearchArguments& arguments, const Library& library) {
  std::vector<TunedField> fields(arguments.vary.size());
  std::ranges::transform(arguments.vary, fields.begin(), read_tuned_field);
  const Workload workload = arguments.scenario.workload(library);
  const auto [tuning, chosen] =
      tune_script(workload.source().as_argument(library), fields,
                  {.goal = goal_named(arguments.goal), .within = arguments.within / 100}, library);
  const std::string text =
      arguments.json ? tuning_json(tuning) : to_text(tuning_document(tuning, Detail::kUsual));
  arguments.output == "-" ? arguments.print_result(text) : print(text);
  if (!arguments.page.empty())
    write_output(arguments.page, document_page(tuning_document(tuning, Detail::kPage), {}));
  if (!arguments.csv.empty()) write_output(arguments.csv, tuning_csv(tuning));
  if (!arguments.output.empty())
    write_output(arguments.output, workload.with(chosen).source().as_argument(library));
  return 0;
}

}  // namespace stepcast::cli
