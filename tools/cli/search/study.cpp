// stepcast search for a study: many plan searches, spread over worker processes and machines.
#include <algorithm>
#include <cstdio>
#include <memory>

#include "sim/apps/choose/study/sqlite_store.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/scenario_arguments.h"
#include "tools/cli/search/arguments.h"

namespace stepcast::cli {
namespace {

/// Merges the results of a sharded study into `store`. Each shard has written its own result store
/// in the same folder as `path`.
void merge_stores(const std::string& path, AnswerStore& store) {
  const std::vector<std::string> parts = stores_of_shards(path);
  if (parts.empty())
    throw Error(ErrorKind::kIo, "--merge: there are no shard stores next to " + path +
                                    ", such as " + store_of_shard(path, {.index = 0, .count = 2}));
  const auto known = store.all();
  for (const std::string& part : parts)
    for (const auto& [key, answer] : open_store(part)->all())
      if (!known.contains(key)) store.keep(key, answer);
}

void report(const Study& study, const std::vector<StudyAnswer>& answers, bool json,
            const std::string& csv) {
  const auto is_old = [](const StudyAnswer& answer) { return !answer.earlier_version.empty(); };
  if (const auto old = std::ranges::find_if(answers, is_old); old != answers.end()) {
    const std::string version(old->earlier_version);
    const auto count = std::ranges::count_if(answers, is_old);
    print_note(warning_note("results_of_earlier_release",
                            "reusing " + counted(count, "result") + " of stepcast " + version +
                                "; for current predictions, give --store a new file",
                            {{"count", std::to_string(count)}, {"version", version}}));
  }
  print(json ? study_json(study, answers) : study_table(study, answers));
  if (!csv.empty()) write_output(csv, study_csv(study, answers));
  publish_outputs();
  const auto failed = std::ranges::count_if(
      answers, [](const StudyAnswer& answer) { return !answer.failure.empty(); });
  if (failed > 0)
    throw Error(
        ErrorKind::kInternal,
        counted(failed, "question") +
            " failed because the worker process crashed twice; rerun the command to retry them");
}

/// Returns, as text, the search options that affect a study's results, so that a stored result is
/// reused only with the same options.
std::string options_text(const SearchArguments& arguments) {
  std::string text = "goal " + arguments.goal;
  for (const std::string& field : arguments.fixed) text += ", fixed " + field;
  for (const std::string& field : arguments.freed) text += ", free " + field;
  if (arguments.headroom != SearchArguments().headroom)
    text += ", headroom " + number_text(arguments.headroom);
  if (arguments.effort != 1) text += ", effort " + number_text(arguments.effort);
  return text + (arguments.exhaustive ? ", exhaustive" : "");
}

}  // namespace

int search_study(const SearchArguments& arguments, const Library& library) {
  const Study study = load_study(arguments.scenario.name());
  warn_of_ignored_failure(study.scenario);
  StudyOptions options;
  options.options_for = [&](const Scenario& asked) { return arguments.search_options(asked); };
  options.options_text = options_text(arguments);
  options.workers = arguments.workers;
  if (arguments.merge) {
    if (arguments.store.empty())
      throw Error(ErrorKind::kUsage,
                  "--merge needs --store, with the name that the shards were given");
    const std::unique_ptr<AnswerStore> store = open_store(arguments.store);
    merge_stores(arguments.store, *store);
    name_output(arguments.store, "the results are stored in");
    report(study, known_answers(study, library, options, *store), arguments.json, arguments.csv);
    return 0;
  }
  options.shard = arguments.shard.empty() ? shard_of_environment() : parse_shard(arguments.shard);
  if (options.shard.count > 1 && arguments.store.empty())
    throw Error(ErrorKind::kUsage,
                "a shard of a study needs --store to save its results, so that --merge can combine "
                "them later");
  std::unique_ptr<AnswerStore> store;
  if (!arguments.store.empty()) store = open_store(store_of_shard(arguments.store, options.shard));
  std::vector<StudyAnswer> answers;
  {
    Progress progress("questions");
    options.progress = [&](std::size_t done, std::size_t total) { progress.update(done, total); };
    answers = run_study(study, library, options, store.get());
  }
  if (store)
    name_output(store_of_shard(arguments.store, options.shard), "the results are stored in");
  report(study, answers, arguments.json, arguments.csv);
  return 0;
}

}  // namespace stepcast::cli
