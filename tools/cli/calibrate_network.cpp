#include <algorithm>
#include <filesystem>
#include <memory>

#include "sim/apps/fit/calibration/collective_answers.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/apps/judge/runs/nccl_logs.h"
#include "sim/base/file_io.h"
#include "sim/base/named_by.h"
#include "sim/base/output/output_path.h"
#include "sim/base/text/file_extension.h"
#include "sim/scenario/references.h"
#include "sim/scenario/resolve.h"
#include "tools/cli/collective_setup.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"
#include "tools/cli/common/modes.h"
#include "tools/cli/common/scenario_arguments.h"

namespace stepcast::cli {
namespace {

struct CalibrateArguments : FormatArguments {
  std::vector<std::string> inputs;
  std::string topology, network_profile;
  std::string output;
  std::string op;
  std::int64_t gpus = 0, nodes = 0;  // 0: as the log says
  std::string leave_out = "none";
  bool one_sweep = false;
};

bool is_table(const std::string& file) { return has_extension(file, ".csv"); }

std::string file_name(const std::string& path) {
  return std::filesystem::path(path).filename().string();
}

void write_profile(const NetworkProfile& profile, const std::string& source,
                   const std::string& file) {
  write_output(file, checked_profile_text(profile, source), "network profile:");
}

/// Every shared profile into its file in the folder `output`.
void write_profiles(const CalibrateArguments& arguments, const SharedFit& fit) {
  const std::string mark = "stepcast calibrate-network to ";
  const std::string source = mark + std::to_string(fit.samples.size()) + " rows of " +
                             file_name(arguments.inputs.front()) +
                             ", from the constants of NCCL 2.30 (src/graph/tuning.cc)";
  const auto file_of = [&](const NetworkProfile& profile) {
    return arguments.output + "/" + profile.name + ".json";
  };
  for (const NetworkProfile& profile : fit.profiles) check_derived_output(file_of(profile), mark);
  output_files().add_folder(arguments.output);
  for (const NetworkProfile& profile : fit.profiles)
    write_profile(profile, source, file_of(profile));
}

/// Without a topology: one table of many systems.
int fit_systems(const CalibrateArguments& arguments) {
  if (arguments.inputs.size() != 1 || !is_table(arguments.inputs.front()))
    throw Error(ErrorKind::kUsage,
                "calibrate-network takes the logs of one machine with --topology, or, without it, "
                "one table of many systems (CSV)");
  if (!arguments.output.empty()) check_can_write_into(arguments.output);
  const CollectiveSamples set = read_collective_samples(arguments.inputs.front());
  const bool leave_out = arguments.leave_out == "system";
  if (arguments.one_sweep) {
    const SharedFit start = leave_out ? fit_shared_profiles(set, true) : SharedFit{};
    const std::vector<OneSweepError> errors = calibrate_on_one_sweep(set, start, find_library());
    print_answer(one_sweep_answer(errors), arguments, {.is_whole = true});
    return 0;
  }
  const SharedFit fit = fit_shared_profiles(set, leave_out);
  print_answer(shared_fit_answer(fit), arguments, {.is_whole = true});
  if (!arguments.output.empty()) write_profiles(arguments, fit);
  return 0;
}

NcclTestsHints hints_of(const CalibrateArguments& arguments) {
  NcclTestsHints hints;
  if (!arguments.op.empty()) hints.op = op_of_option(arguments.op);
  if (arguments.gpus > 0) hints.ranks = arguments.gpus;
  if (arguments.nodes > 0) hints.hosts = arguments.nodes;
  return hints;
}

/// Part of the file format: a calibrated profile's `source` names its initial profile between
/// these.
constexpr const char *kBeforeInitialProfile = ", from ", *kAfterInitialProfile = ", by";

/// Loads the profile `start` or, if it is a calibration, the profile that it was made from. New
/// timings then replace the earlier ones, whose faults may have been repaired.
NetworkProfile uncalibrated_profile(const std::string& start, const Library& library,
                                    Notes& notes) {
  NetworkProfile given = load_network_profile(start, library);
  if (!given.domain) return given;
  const auto member = open_part(start, library, &Library::network_profile_file).member("source");
  const std::string source = member ? member->as_string().value_or("") : "";
  const std::string_view rest = text_after(source, kBeforeInitialProfile).value_or("");
  const std::string initial(rest.substr(0, rest.find(kAfterInitialProfile)));
  const bool is_known = shipped_files(library, &Library::network_profile_file).contains(initial);
  notes.warn(
      "earlier_calibration",
      given.name + " is calibrated already, " +
          (is_known ? "so the fit starts again from " + initial + "; give all logs that still hold"
                    : "and its faults carry over; give --network-profile the profile that it was "
                      "made from"));
  return is_known ? load_network_profile(initial, library) : given;
}

int calibrate_machine(const CalibrateArguments& arguments) {
  if (!arguments.output.empty()) check_can_write(arguments.output);
  const Library library = find_library();
  const Topology topology =
      named_by("--topology", [&] { return load_topology(arguments.topology, library); });
  const std::string start = arguments.network_profile.empty()
                                ? network_profile_argument(arguments.topology, library)
                                : arguments.network_profile;
  Notes notes([](const Note& note) { print_note(note); });
  const NetworkProfile base =
      for_generation(uncalibrated_profile(start, library, notes), topology.device.generation);
  CollectiveSamples set;
  for (const std::string& file : arguments.inputs) {
    if (is_table(file))
      add_table(file, topology, set);
    else
      add_nccl_log(file, hints_of(arguments), topology, library, set, notes);
  }
  for (const auto& [row, reason] : set.skipped)
    notes.leave_out("unusable_nccl_run", row + ": " + reason,
                    {{"file", row.substr(0, row.rfind(':'))}});
  const std::string name =
      arguments.output.empty() ? topology.name + "-network" : name_for_contents(arguments.output);
  const Calibration calibration = calibrate_to_all(set, base, name);
  for (const Note& warning : calibration.warnings) notes.add(warning);
  print_answer(calibration_answer(calibration), arguments, {.is_whole = true});
  if (arguments.output.empty()) return 0;
  std::string source = "stepcast calibrate-network on topology " + topology.name +
                       kBeforeInitialProfile + base.name + kAfterInitialProfile;
  for (const std::string& file : arguments.inputs) source += " " + file_name(file);
  write_profile(calibration.profile, source, arguments.output);
  return 0;
}

}  // namespace

void add_calibrate_network(Options& options, std::function<int()>& run) {
  const auto arguments = std::make_shared<CalibrateArguments>();
  options
      .add("inputs", arguments->inputs,
           "nccl-tests output (text, or JSON from -J), or timing tables (.csv)")
      .required();
  const Option& machine = options
                              .add("--topology", arguments->topology,
                                   "the measured machine: a shipped name or a file; omit it if the "
                                   "input is a CSV table with measurements of several machines")
                              .named_in("topologies");
  options
      .add("--network-profile", arguments->network_profile,
           "initial profile: a shipped name or a file (default: the topology's)")
      .named_in("network_profiles")
      .needs(machine);
  options.add("--op", arguments->op, "the collective, if the log does not name it").needs(machine);
  options.add("--gpus", arguments->gpus, "number of ranks, if the log does not give it")
      .between(1, 1 << 24)
      .needs(machine);
  options.add("--nodes", arguments->nodes, "number of nodes, if the log does not give it")
      .between(1, 1 << 24)
      .needs(machine);
  options
      .add("--leave-out", arguments->leave_out,
           "cross-validation for a table of many systems: \"system\" predicts each system from a "
           "fit to the others (--one-sweep starts from that fit); \"none\" disables it")
      .one_of({"system", "none"})
      .excludes(machine);
  const Option& one_sweep =
      options
          .add("--one-sweep", arguments->one_sweep,
               "for a table of many systems: calibrate each system on one sweep of message sizes, "
               "and show its errors on all its sweeps")
          .excludes(machine);
  options
      .add("-o,--output", arguments->output,
           "write the profile to this file; with many systems, write the shared profiles to this "
           "folder")
      .writes_file()
      .checked_by_command()
      .excludes(one_sweep);
  arguments->declare_format(options);
  run = [arguments, &options] {
    if (std::ranges::all_of(arguments->inputs, is_table))
      warn_of_flags("--op --gpus --nodes", "a table of timings", options);
    return arguments->topology.empty() ? fit_systems(*arguments) : calibrate_machine(*arguments);
  };
}

}  // namespace stepcast::cli
