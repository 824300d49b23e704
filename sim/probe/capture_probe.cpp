#include "sim/probe/capture_probe.h"

#include "sim/base/copy_json.h"
#include "sim/base/file_io.h"
#include "sim/base/json_list.h"
#include "sim/base/plain_text.h"
#include "sim/predict/load/load_capture.h"
#include "sim/probe/probe_folder.h"
#include "sim/workload/recorded_step.h"

namespace stepcast {
namespace {

constexpr std::string_view kTargetRecord = "target.capture.gz";

/// Returns the captured command as shell words. If the record hides some of it, the target's
/// scenario stands for it, which works where the user has captured it.
std::string captured_command(const std::string& record) {
  const std::string command = load_record(record).ranks.front().header.command;
  const std::vector<std::string> words = split_at(command, " ");
  if (words.empty() || command.find_first_of("<'") != std::string::npos || command.ends_with("..."))
    return " \"$here/" + std::string(kProbeTargetFile) + "\"";
  std::string text = words[0].starts_with('-') || words[0].ends_with(".py") ? " python3" : "";
  for (const std::string& word : words) text += " " + shell_word(word);
  return text;
}

std::string run_script(const std::string& command, const std::string& topology, std::int64_t gpus) {
  return R"script(#!/bin/bash
# Times a captured script on this node. Start it in the environment and folder in which you train.
# Its arguments replace the captured command. Then give this folder to --measured.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
(($# > 0)) || set --)script" +
         command + R"script(
profile() {
  stepcast profile --for "$here/$1.json" --run-compiled -o "$here/device-profile.json"
}
profile target > "$here/device-profile.failed"
mv "$here/device-profile.failed" "$here/device-profile.log"
stepcast capture --topology )script" +
         shell_word(topology) + " --gpus " + std::to_string(gpus) +
         R"script( --measure -o "$here/probe-1.json" -- "$@"
profile probe-1 >> "$here/device-profile.log"
echo "Done. Add --measured $here to stepcast predict or search."
)script";
}

}  // namespace

std::vector<JobFile> capture_probe_files(const Scenario& target, const std::string& text,
                                         std::int64_t gpus) {
  const std::string& record = target.recorded->origin.file;
  const JsonValue root = parse_json(text, target.file).root();
  // The folder is copied to another machine, so it has its own record.
  const std::string moved = root.member("capture")->member("file")->document_with(
      "\"" + std::string(kTargetRecord) + "\"");
  JsonWriter topology(JsonWriter::Layout::kOneLine);
  copy_json(topology, *root.member("topology"));
  return {{std::string(kProbeTargetFile), moved},
          {std::string(kTargetRecord), read_file_bytes(record, kMostRecordBytes)},
          {std::string(kProbeRunScript),
           run_script(captured_command(record),
                      root.member("topology")->as_string().value_or(topology.text()), gpus)}};
}

std::string capture_probe_table(const Scenario& target, std::int64_t gpus,
                                const std::string& folder) {
  return "Probes of " + target.recorded->facts.model + " on " + std::to_string(target.num_gpus) +
         " x " + target.topology.device.name + "\n  probe-1         your script really trains on " +
         counted(gpus, "GPU") +
         " for a few steps\n  device-profile  its operators on one GPU, with stepcast profile\n" +
         (target.num_gpus > gpus ? "\nThese probes cannot measure the network between nodes.\n"
                                 : "") +
         "\nRun " + folder + "/run.sh where you train, then add --measured " + folder +
         " to predict or search.\n";
}

std::string capture_probe_json(std::int64_t gpus) {
  JsonWriter json;
  json.begin_object();
  json.member("schema", "stepcast.capture_probe/1");
  json.member("num_gpus", gpus);
  write_list(json, "tools", {std::string(kDeviceProfileName)});
  json.end_object();
  return json.text();
}

}  // namespace stepcast
