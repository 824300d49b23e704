#include <algorithm>
#include <cstdio>
#include <memory>
#include <utility>

#include "sim/base/copy_json.h"
#include "sim/base/document/table.h"
#include "sim/base/json_writer.h"
#include "sim/base/messages/message_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/printed.h"
#include "sim/base/quantity_text.h"
#include "sim/question/judged_runs.h"
#include "sim/question/measurements.h"
#include "sim/report/evidence_report.h"
#include "sim/report/facts_report.h"
#include "sim/report/report_json.h"
#include "sim/report/report_text.h"
#include "sim/stepcast.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/memory_fit.h"
#include "tools/cli/common/progress.h"
#include "tools/cli/common/trace_file.h"

namespace stepcast::cli {
namespace {

struct JobsArguments {
  std::vector<std::string> files;
  std::string trace;
  std::vector<std::string> measured, measured_as, changes;
  bool fold = true;
  bool json = false;
  bool ignore_memory = false;
};

std::string gpus_text(const std::vector<std::uint32_t>& gpus) {
  const auto [first, last] = std::ranges::minmax(gpus);
  const std::string range = std::to_string(first) + "-" + std::to_string(last);
  return last - first + 1 == gpus.size() ? range : std::to_string(gpus.size()) + " of " + range;
}

std::string to_table(const SharedCluster& cluster, const SharedPrediction& prediction) {
  std::string text = "# " + cluster.name + ": " + counted(std::ssize(cluster.jobs), "job") +
                     " on " + cluster.topology.name + "\n";
  Table table{.columns = {text_column("job"), "GPUs", "start", "steps", "alone", "together",
                          "slowdown", text_column("grade")},
              .indent = 0};
  for (std::size_t id = 0; id < cluster.jobs.size(); ++id) {
    const ClusterJob& job = cluster.jobs[id];
    const JobOutcome& outcome = prediction.jobs[id];
    table.add({job.name, gpus_text(job.gpus), to_text(job.start), std::to_string(job.steps),
               to_text(outcome.expected_step_time_alone), to_text(outcome.expected_step_time),
               printed("%.4f", outcome.expected_step_time / outcome.expected_step_time_alone),
               std::string(name_of(outcome.grade))});
  }
  text += to_text(table);
  if (const std::string runs = own_runs_paragraph(cluster.jobs.front().scenario); !runs.empty())
    text += runs + "\n";
  return text + hot_links_text(prediction.hot_links);
}

std::string to_json(const SharedCluster& cluster, const SharedPrediction& prediction,
                    const Notes& notes) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.jobs/1");
  json.member("name", cluster.name);
  json.member("topology", cluster.topology.name);
  json.key("jobs");
  json.begin_array();
  for (std::size_t id = 0; id < cluster.jobs.size(); ++id) {
    const ClusterJob& job = cluster.jobs[id];
    const JobOutcome& outcome = prediction.jobs[id];
    json.begin_object();
    json.member("name", job.name);
    json.member("scenario", job.scenario.name);
    json.member("num_gpus", static_cast<std::int64_t>(job.gpus.size()));
    json.member("first_gpu", static_cast<std::int64_t>(job.gpus.front()));
    json.member("start_s", job.start.value());
    json.member("steps", static_cast<std::int64_t>(job.steps));
    json.member("step_time_alone_s", outcome.step_time_alone.value());
    json.member("step_time_s", outcome.step_time.value());
    json.member("expected_step_time_alone_s", outcome.expected_step_time_alone.value());
    json.member("expected_step_time_s", outcome.expected_step_time.value());
    json.member("slowdown", outcome.slowdown());
    json.member("grade", name_of(outcome.grade));
    json.end_object();
  }
  json.end_array();
  write_hot_links(json, prediction.hot_links);
  write_own_runs(json, cluster.jobs.front().scenario);
  write_warnings(json, notes.warnings());
  json.end_object();
  return json.text();
}

SharedPrediction predict_aloud(const SharedCluster& cluster, bool ignore_memory,
                               const SimulateOptions& options) {
  Activity activity("building the programs");
  if (!ignore_memory)
    for (const ClusterJob& job : cluster.jobs) fitting_job(job.scenario, activity);
  activity.now("simulating");
  return predict(cluster, options);
}

/// Gives the device profile `file` to every job.
UsedProfiles give_profile(const std::string& file, SharedCluster& cluster, const Library& library) {
  const DeviceProfile profile = load_profile_for(file, cluster.topology.device, library);
  for (ClusterJob& job : cluster.jobs) {
    if (job.scenario.recorded || !job.scenario.further_devices.empty() ||
        job.scenario.topology.device.name != cluster.topology.device.name)
      throw Error(ErrorKind::kUnsupported, "--profile is not supported for the job " + job.name +
                                               ", which is a capture or runs on other node groups; "
                                               "set device_profile in the topology");
    job.scenario.device_profile = profile;
  }
  return used_device_profile(cluster.topology.device.name, file, library);
}

/// Returns the only one of `files`, or else a shared cluster as JSON text on which these scenarios
/// run next to each other.
std::string shared_cluster_of(const std::vector<std::string>& files, const Library& library) {
  if (files.size() == 1) return files.front();
  const std::string topology = topology_argument({files.front(), {}}, library);
  const Topology cluster = load_topology(topology, library);
  JsonWriter json;
  json.begin_object();
  json.member("name", "on consecutive nodes");
  json.key("topology");
  copy_json(json, parse_json_or_text(topology));
  json.key("jobs");
  json.begin_array();
  std::int64_t first_gpu = 0;
  for (const std::string& file : files) {
    const Scenario job = load_scenario(file, library);
    if (load_topology(topology_argument({file, {}}, library), library) != cluster)
      throw Error(ErrorKind::kInput, file + ": its topology differs from that of " + files.front() +
                                         "; give all jobs the same one");
    json.begin_object();
    const bool is_repeated = std::ranges::count(files, file) > 1;
    json.member("name", is_repeated ? file + " from GPU " + std::to_string(first_gpu) : file);
    json.member("scenario", file);
    // The nodes of the job's own topology have only the GPUs that its placement uses.
    const std::int64_t used = job.topology.node.gpus;
    const std::int64_t idle = can_leave_gpus_idle(cluster) ? cluster.node.gpus - used : 0;
    std::int64_t gpu = 0;
    json.key("gpus");
    json.begin_array();
    for (std::int64_t rank = 0; rank < num_ranks(job); ++rank)
      json.value(gpu = first_gpu + rank + rank / used * idle);
    json.end_array();
    json.end_object();
    first_gpu = 0;
    for (const NodeGroup& group : cluster.groups_for(gpu + 1))
      first_gpu += group.num_nodes * group.node.gpus;
  }
  json.end_array();
  json.end_object();
  return json.text();
}

/// Adds those of `runs` to `stored` that it lacks.
void add_new_runs(const std::vector<Observation>& runs, std::vector<Observation>& stored) {
  for (Observation run : runs)
    if (keep_new_figures(run, stored)) stored.push_back(std::move(run));
}

int jobs_command(const JobsArguments& arguments) {
  const Library library = find_library();
  SharedCluster cluster = load_shared_cluster(shared_cluster_of(arguments.files, library), library);
  Notes notes([](const Note& note) { print_note(note); });
  const auto file = value_set(arguments.changes, "device_profile");
  const UsedProfiles profiles = file ? give_profile(*file, cluster, library) : UsedProfiles();
  const UserMeasurements measured =
      read_user_measurements(arguments.measured, {.topology = "",
                                                  .library = library,
                                                  .notes = notes,
                                                  .profiles = profiles,
                                                  .readings = arguments.measured_as});
  note_verdicts(measured.judged, notes);
  for (ClusterJob& job : cluster.jobs) {
    for (const Note& warning : job.scenario.coded_input_warnings)
      notes.add(note_about_file(job.name, warning));
    add_new_runs(measured.runs, job.scenario.software.measured_runs);
    if (file) update_runs(job.scenario.software.measured_runs, {profiles}, library, notes);
  }
  SimulateOptions options;
  options.folding = arguments.fold ? Folding::kFull : Folding::kOff;
  options.spans = !arguments.trace.empty();
  const SharedPrediction prediction = predict_aloud(cluster, arguments.ignore_memory, options);
  if (options.spans)
    write_trace_file(prediction.job, prediction.together.trace, {}, arguments.trace);
  print(arguments.json ? to_json(cluster, prediction, notes) : to_table(cluster, prediction));
  return 0;
}

}  // namespace

void add_jobs(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<JobsArguments>();
  options
      .add("file", arguments->files,
           "jobs and their placement: a shipped name (scenarios/shared) or a file; or several "
           "scenarios of one cluster")
      .named_in("shared_clusters")
      .required();
  declare_profile(options, arguments->changes);
  declare_measured(options, arguments->measured, arguments->measured_as);
  options.add("--json", arguments->json, "print JSON instead of the table");
  options
      .add("--trace", arguments->trace,
           "write a Chrome trace (.json or .json.gz) of all jobs together")
      .writes_file();
  options.add("!--no-fold", arguments->fold,
              "simulate every rank separately, including equivalent ranks");
  options.add("--ignore-memory", arguments->ignore_memory,
              "predict plans that do not fit in memory");
  run = [arguments] { return jobs_command(*arguments); };
}

}  // namespace stepcast::cli
