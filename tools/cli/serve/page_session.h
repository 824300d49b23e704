// Handles the JSON requests of the web page. A job is one stepcast command, run in a child process.
//
//   {"do": "setup"}       -> {"scenario": the served scenario, or ""} and the menus (page_menus.h)
//   {"do": "model" | "topology", "name"}    -> {"description"}, which is "" for an unknown name
//   {"do": "price", "name", "quote"}        -> {"price"}, the cluster's quote as a number
//   {"do": "upload", "id", "name", "data"}  -> {}, after appending to a file (uploads.h)
//   {"do": an action of kPageActions, ...}  -> {"job": 7, "command": "stepcast ..."}
//   {"do": "poll" | "cancel", "job": 7}     -> {"progress": "..."} while the job runs, and then the
//       response of `stepcast worker` with "messages" (standard error), "report" and "scenario"
//   {"do": "repair", "job": 7, "fields"}    -> {"followed", "dp", "idle_fields"} (plan_edits.h)
//       for these edits of the scenario that the job has written
//   {"do": "reprice", "job": 7, "prices"}   -> {"output", "report"} of the job's comparison of
//       clusters at these prices (search/last_comparison.h), or {} if its process has ended
//
// A request that starts a job may also have these members:
//   "fields", "quotes"  the command's options and the user's prices (page_arguments.h)
//   "config"            the text of an uploaded model
//   "measured"          the ID of an upload with measured runs
//   "report"            true, to write the HTML report, which can take longer than the prediction
//   "download"          true, to word the answer as the command line does
//   "served"            true, to use the scenario given to `stepcast serve`
//   "uploaded"          the ID of an upload that contains the scenario to use
//   "after"             the number of an earlier job whose saved scenario to use
//   "searched"          the number of the same search without the field "row". If its process
//                       still waits, it saves that row, and no command is started
//
// The response to a rejected request is {"error"}.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "sim/base/answer/figures.h"
#include "sim/base/json_fields.h"
#include "sim/scenario/scenario.h"
#include "tools/cli/serve/child_command.h"
#include "tools/cli/serve/uploads.h"

namespace stepcast::cli {

/// The arguments of `stepcast serve SCENARIO --set CHANGE`. The name is empty without a scenario.
struct ServedScenario {
  std::string name;
  std::vector<std::string> changes;
};

struct PageAction;
struct PageCommandLine;

class PageSession {
 public:
  PageSession(ServedScenario served, Library library)
      : served_(std::move(served)), library_(std::move(library)) {}

  /// Returns the JSON response to a JSON request. Does not wait for jobs to finish; the page polls
  /// for their results.
  std::string respond(const std::string& request);

 private:
  struct PageJob {
    const PageAction* action = nullptr;
    std::unique_ptr<ChildCommand> child;
    std::string shown_file;  ///< the name of the saved scenario in the command that the page shows
    std::int64_t last_request = 0;
    bool is_finished = false;
  };

  Figures response_to(Fields& request);
  Figures start(const PageAction& action, Fields& request);
  /// Returns whether the waiting process of the search `number` has saved its `row` for `child`.
  bool save_row(std::int64_t number, std::int64_t row, ChildCommand& child);
  void add_scenario(Fields& request, const ChildCommand& child, PageCommandLine& line);
  void add_inputs(Fields& request, const ChildCommand& child, PageCommandLine& line);
  void upload(Fields& request);
  Figures report(bool cancels, Fields& request);
  Figures repair(Fields& request);
  Figures reprice(Fields& request);
  /// Returns `value` without the paths of the server's temporary folders in its strings.
  Datum for_page(const JsonValue& value, const ChildCommand& child) const;
  PageJob& job(std::int64_t number);
  /// Returns the job `number`. Throws Error(kInput) unless it has finished and saved a scenario.
  const PageJob& job_with_scenario(std::int64_t number);
  /// Marks finished jobs and terminates their child processes. The most recently used searches
  /// keep their processes, for other prices and rows.
  void collect_finished_jobs();
  void make_space_for_job();

  ServedScenario served_;
  Library library_;
  Uploads uploads_;
  /// All jobs, keyed by the number of the request that started each.
  std::map<std::int64_t, PageJob> jobs_;
  std::int64_t requests_ = 0;
};

}  // namespace stepcast::cli
