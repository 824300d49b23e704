#include "sim/apps/judge/runs/nccl_logs.h"

#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"
#include "sim/scenario/resolve.h"
#include "sim/topology/chip_name.h"

namespace stepcast {
namespace {

/// Throws if the log's GPU generation differs from the topology's, because NVLink differs between
/// generations. A GPU name that matches no shipped device is accepted.
void require_generation(const NcclTestsRun& run, const Topology& topology, const Library& library) {
  for (const auto& [name, file] : shipped_files(library, &Library::device_file)) {
    const Device device = load_device(file, library);
    if (!has_chip_of(run.gpu, device)) continue;
    if (device.generation == topology.device.generation) return;
    throw Error(ErrorKind::kInput,
                {{.file = run.file,
                  .message = "ran on \"" + run.gpu + "\" (" + device.generation +
                             "), and the nodes of --topology " + topology.name + " have " +
                             topology.device.name + "; name the topology of that machine"}});
  }
}

}  // namespace

void add_nccl_log(const std::string& file, const NcclTestsHints& hints, const Topology& topology,
                  const Library& library, CollectiveSamples& set, Notes& notes) {
  const NcclTestsLog log = read_nccl_tests(file, hints);
  for (const Problem& problem : log.left_out)
    notes.leave_out("unusable_nccl_run", problem.text(), {{"file", file}});
  for (const NcclTestsRun& run : log.runs) {
    std::string groups;
    if (!run.groups.empty())
      groups = " in " + counted(std::ssize(run.groups), "group") + " at once";
    notes.name_source("nccl_log",
                      file + ": " + std::string(name_of(run.op)) + ", " +
                          counted(run.ranks, "rank") + " on " + counted(run.hosts, "node") +
                          groups + ", " + counted(std::ssize(run.points), "time"),
                      {{"file", file},
                       {"collective", std::string(name_of(run.op))},
                       {"ranks", std::to_string(run.ranks)},
                       {"nodes", std::to_string(run.hosts)}});
    require_generation(run, topology, library);
    add_run(run, topology, set);
  }
}

Calibration calibrate_to_all(const CollectiveSamples& set, const NetworkProfile& base,
                             const std::string& name) {
  std::vector<const CollectiveSample*> samples;
  for (const CollectiveSample& sample : set.samples) samples.push_back(&sample);
  return calibrate(samples, base, name);
}

std::string checked_profile_text(const NetworkProfile& profile, const std::string& source) {
  JsonWriter json;
  write_network_profile(json, profile, source);
  Problems problems;
  read_network_profile(parse_json(json.text(), profile.name).root(), problems);
  if (!problems.empty())
    throw Error(ErrorKind::kInput,
                "the timings do not fit a valid network profile: " + problems.all().front().text() +
                    "; check the log, and that --topology is the machine it was measured on");
  return json.text();
}

}  // namespace stepcast
