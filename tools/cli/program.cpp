#include <memory>

#include "sim/program/text.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

int program_command(const std::string& file, const std::vector<std::string>& changes,
                    std::int64_t rank) {
  const Library library = find_library();
  const Scenario scenario = changed_source(file, library, changes).load(library);
  const Job job = build_programs(scenario);
  if (rank < 0 || rank >= static_cast<std::int64_t>(job.ranks.size()))
    throw Error(ErrorKind::kUsage, "--rank " + std::to_string(rank) + " must be 0 to " +
                                       std::to_string(job.ranks.size() - 1) +
                                       ", the ranks of this plan");
  print(to_text(job.programs[job.ranks[static_cast<std::size_t>(rank)].program]));
  return 0;
}

}  // namespace

void add_program(Options& options, std::function<int()>& run) {
  const auto scenario = std::make_shared<std::string>();
  const auto rank = std::make_shared<std::int64_t>(0);
  options.add("scenario", *scenario, "a shipped name or a file").named_in("scenarios").required();
  options.add("--rank", *rank, "global rank (default: 0)");
  const auto changes = std::make_shared<std::vector<std::string>>();
  declare_set(options, *changes);
  run = [scenario, changes, rank] { return program_command(*scenario, *changes, *rank); };
}

}  // namespace stepcast::cli
