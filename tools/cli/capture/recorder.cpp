#include "tools/cli/capture/recorder.h"

#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <filesystem>
#include <fstream>

#include "sim/apps/choose/advice/script_patch.h"
#include "sim/apps/choose/replicas/replica_search.h"
#include "sim/base/answer/figures.h"
#include "sim/base/file_io.h"
#include "sim/base/fingerprint.h"
#include "sim/base/input_guard.h"
#include "sim/base/json_fields.h"
#include "sim/base/plain_text.h"
#include "sim/base/program_part.h"
#include "sim/base/text_encoding.h"
#include "sim/predict/load/load_capture.h"
#include "tools/cli/capture/user_command.h"
#include "tools/preload/path.h"
#include "tools/preload/protocol.h"

namespace stepcast::cli {
namespace {

/// The size limit for tracking a non-Python file as an input. Larger files are assumed to be
/// datasets or checkpoints, which a concurrent training run may rewrite.
constexpr off_t kMaxTextBytes = 1 << 20;
constexpr std::string_view kSystemFiles =
    "/dev/* /proc/* /sys/* /run/* /etc/* /lib/* /usr/lib/* /usr/share/* /usr/include/*";

/// Returns a signature that changes when the file changes, or "" if the file is not tracked. The
/// signature is normally a hash of the contents. For installed Python modules it is the size and
/// modification time, because a script imports too many (thousands) to hash.
std::string signature_of(const std::string& path) {
  struct stat facts {};
  if (stat(path.c_str(), &facts) != 0 || !S_ISREG(facts.st_mode)) return "";
  if (is_installed_file(path))
    return path.ends_with(".py")
               ? std::to_string(facts.st_size) + "@" + std::to_string(facts.st_mtim.tv_sec)
               : "";
  const bool is_system =
      is_listed(path, kSystemFiles) && !is_listed(path, "/dev/shm/* /run/media/*");
  if (is_system || (facts.st_size > kMaxTextBytes && !path.ends_with(".py"))) return "";
  std::string text(static_cast<std::size_t>(facts.st_size), '\0');
  std::ifstream(path, std::ios::binary).read(text.data(), facts.st_size);
  return text.find('\0') == std::string::npos ? std::to_string(fingerprint(text)) : "";
}

bool was_written_since(const std::string& path, std::chrono::system_clock::time_point start) {
  using std::chrono::system_clock;
  struct stat facts {};
  stat(path.c_str(), &facts);
  const system_clock::time_point written = system_clock::from_time_t(facts.st_mtim.tv_sec) +
                                           std::chrono::nanoseconds(facts.st_mtim.tv_nsec);
  return start < written && written <= system_clock::now();
}

struct Run {
  CaptureRecipe& recipe;
  const Topology& topology;
  std::int64_t gpus = 0, measured_steps = 0;
  /// For --measure, the path of the record that capturing the script produced.
  std::string record = {};
};

void require_capturable(const Topology& topology, std::int64_t gpus) {
  if (!can_capture_for(topology.device))
    throw Error(ErrorKind::kUnsupported,
                topology.device.name + " is not a CUDA GPU, and capture supports no other");
  if (gpus > topology.num_gpus())
    throw Error(ErrorKind::kInfeasible,
                "the job has " + counted(gpus, "rank") + ", but " + topology.name + " has " +
                    counted(topology.num_gpus(), "GPU") + "; use a larger cluster, or --gpus");
}

/// Returns the recorder's settings as JSON, which tools/python/stepcast_capture/settings.py reads.
std::string settings_of(const Run& run, const IsolatedRun& isolated) {
  const Device& device = run.topology.device;
  return json_line(Figures{{"command", shown_command(run.recipe.command)},
                           {"folder", isolated.shared_folder()},
                           {"cache", isolated.cache_folder()},
                           {"owner", getpid()},
                           {"gpus", std::max<std::int64_t>(run.gpus, 1)},
                           {"gpus_are_stated", run.gpus > 0},
                           {"gpus_per_node", run.topology.node.gpus},
                           {"gpu_name", device.name},
                           {"generation", device.generation},
                           {"compute_capability", device.cuda_features().compute_capability},
                           {"has_own_capability", device.own_cuda_features.has_value()},
                           {"memory_bytes", device.memory_capacity.value()},
                           {"num_sms", device.num_sms},
                           {"null_driver", program_part("libstepcast_null_driver.so").string()},
                           {"stand_ins", run.recipe.stand_ins},
                           {"max_steps", run.recipe.max_steps},
                           {"reads_hub", run.recipe.command.reach == Reach::kHub},
                           {"force", run.recipe.force},
                           {"measured_steps", run.measured_steps},
                           {"record", run.record}});
}

/// Runs the user's command under the recorder, and returns the recorder's output. Stores the
/// script's interpreter and input files in the recipe.
Recording run_recorder(const Run& run, const std::string& introduction, const Library& library) {
  IsolatedRun isolated;
  const std::filesystem::path recorder = recorder_file("__main__.py", library);
  UserCommand command = run.recipe.command;
  command.variables.push_back(preload::kRecorderVariable + ("=" + recorder.string()));
  command.variables.push_back(preload::kSettingsVariable + ("=" + settings_of(run, isolated)));
  const auto start = std::chrono::system_clock::now();
  const Ending ending = isolated.run(command, introduction);
  const InputGuard not_inputs;
  if (ending.outcome.empty()) {
    const std::string no_step = isolated.shared_folder() + "/no-step";
    const std::string reason = ending.code != 0 ? "its output is above"
                               : std::filesystem::exists(no_step)
                                   ? read_text_file(no_step, kMaxJsonBytes)
                                   : "it has run no Python script that imports PyTorch";
    isolated.fail(ending,
                  ending.code == static_cast<int>(ErrorKind::kUnsupported) ? ErrorKind::kUnsupported
                                                                           : ErrorKind::kInput,
                  "the command ended with the code " + std::to_string(ending.code) +
                      ", and without a training step: " + reason);
  }
  const JsonValue outcome = parse_json(ending.outcome, "the recorder's outcome").root();
  if (const auto message = outcome.member("message")) {
    // Only a search and the check of a patch need to know why a repeated capture has failed.
    std::string_view problem;
    for (const std::string_view code :
         {kNoProcessGroupCode, kPatchDiffersCode, kPatchNotComputedCode})
      if (run.recipe.command.is_quiet && outcome.member("problem")->as_string() == code)
        problem = code;
    isolated.fail(ending, static_cast<ErrorKind>(*outcome.member("code")->as_integer()),
                  *message->as_string(), problem);
  }
  run.recipe.python = *outcome.member("python")->as_string();
  std::vector<std::string> files = isolated.files_read();
  run.recipe.inputs = inputs_among(files, start,
                                   {recorder.parent_path(), isolated.cache_folder(),
                                    std::filesystem::path(isolated.shared_folder()).parent_path()});
  return {read_file_bytes(isolated.shared_folder() + "/output", kMaxRecordBytes),
          *outcome.member("gpus")->as_integer(), std::move(files)};
}

}  // namespace

bool is_installed_file(const std::string& path) {
  return is_listed(path, "*/site-packages/* */dist-packages/*");
}

ScriptInputs inputs_among(const std::vector<std::string>& files,
                          std::chrono::system_clock::time_point start,
                          const std::vector<std::string>& ignored_folders) {
  ScriptInputs inputs;
  for (const std::string& path : files) {
    const auto has_it = [&](const std::string& folder) {
      return preload::below(path.c_str(), folder.c_str()) != nullptr;
    };
    // Also skip paths that are not valid UTF-8, because the inputs are saved as JSON.
    if (std::ranges::any_of(ignored_folders, has_it) || first_invalid_utf8(path)) continue;
    if (const std::string signature = signature_of(path); !signature.empty())
      inputs[path] = was_written_since(path, start) ? "edited-meanwhile" : signature;
  }
  return inputs;
}

std::optional<std::string> changed_input(const ScriptInputs& inputs) {
  for (const auto& [path, signature] : inputs)
    if (!is_installed_file(path)) note_input(path);
  for (const auto& [path, signature] : inputs)
    if (signature_of(path) != signature) return path;
  return {};
}

Recording record_script(CaptureRecipe& recipe, const Topology& topology, std::int64_t gpus,
                        const Library& library, const std::string& label) {
  require_capturable(topology, gpus);
  Recording recording = run_recorder(
      {recipe, topology, gpus, 0},
      label + ": your script really runs, as rank 0 on " +
          (gpus > 0 ? std::to_string(gpus) + " x " + topology.device.name : topology.name) +
          (topology.device.generation == "cpu" ? ", for a few steps." : ", on fake tensors."),
      library);
  abort_if_interrupted();
  require_capturable(topology, recording.gpus);
  return recording;
}

std::string measure_script(CaptureRecipe recipe, const std::string& record,
                           const Topology& topology, std::int64_t gpus, std::int64_t steps,
                           const Library& library) {
  const std::string introduction =
      "capture: training for real on " + counted(gpus, "device") + " of this machine.";
  Recording recording = run_recorder(
      {recipe, topology, gpus, steps, std::filesystem::absolute(record)}, introduction, library);
  abort_if_interrupted();
  return std::move(recording.record);
}

std::string recorder_file(const std::string& file, const Library& library) {
  const std::string inside = "tools/python/stepcast_capture/" + file;
  std::vector<std::string> roots = library.further;
  roots.push_back(library.root);
  for (const std::filesystem::path root : roots)
    if (std::filesystem::exists(root / inside)) return std::filesystem::absolute(root / inside);
  throw Error(ErrorKind::kIo,
              inside + " is not among the files in " + library.root + "; install stepcast again");
}

}  // namespace stepcast::cli
