#include "tools/cli/live/live_device.h"

#include <algorithm>
#include <numeric>
#include <optional>
#include <string>
#include <variant>
#include <vector>

#include "kernels/cpu/blas.h"
#include "kernels/gpu_profiler/gpu_matching.h"
#include "kernels/launch/cpu_launchers.h"
#include "kernels/runtime/live/cpu_device.h"
#include "kernels/runtime/live/gpu_module.h"
#include "kernels/runtime/live/step_plan.h"
#include "kernels/runtime/ranks/process_facts.h"
#include "kernels/runtime/ranks/rank_main.h"
#include "sim/base/error.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/scenario/resolve.h"
#include "tools/cli/common/output.h"
#include "tools/cli/profile/local_machine.h"
#include "tools/cli/profile/profile_targets.h"

namespace stepcast::cli {
namespace {

/// Throws Error(kUnsupported) with the reason and the fix if `job` has convolutions and `module`
/// has no kernels for them.
void require_convolutions(const GpuModule& module, const Job& job) {
  if (module.has_convolutions()) return;
  for (const Program& program : job.programs)
    for (const Block& block : program.blocks)
      for (const Op& op : block.ops)
        if (const auto* const compute = std::get_if<Compute>(&op.what);
            compute != nullptr && compute->kernel.kind == KernelKind::kConvolutionForward)
          throw Error(ErrorKind::kUnsupported,
                      "the model's convolutions need cuDNN on a GPU, but this build has none: " +
                          why_gpu_module_lacks("cuDNN"));
}

/// Returns whether ranks must communicate through host memory, because the user requested it or
/// because the build lacks NCCL. If several ranks each have a GPU and only the missing NCCL forces
/// this, prints a warning when `speaks` is set. With --compare, that case throws
/// Error(kUnsupported) instead, since the result would be mistaken for a measurement of NCCL.
bool communicates_through_host(const GpuModule& module, const DeviceChoice& choice,
                               const GpuPlacement& placement, bool speaks) {
  if (choice.through_host || module.has_nccl()) return choice.through_host;
  if (placement.ranks() == 1 || !placement.each_has_its_own()) return true;
  const std::string why = why_gpu_module_lacks("NCCL");
  if (choice.compare)
    throw Error(ErrorKind::kUnsupported,
                "--compare cannot measure NCCL, because this build has none: " + why +
                    ". Add --through-host to measure communication through host memory instead");
  if (speaks)
    print_note(warning_note(
        "no_nccl",
        "ranks communicate through host memory, which is slower, because this build has no NCCL: " +
            why));
  return true;
}

/// The prefix of the `device` field in the result of a run on CPUs. tools/gpu_verdicts.py depends
/// on this value.
constexpr const char* kCpuDeviceMark = "cores";

bool has_gpus(const Scenario& scenario) { return scenario.topology.device.generation != "cpu"; }

bool wants_gpus(const DeviceChoice& choice, const Scenario& scenario) {
  return choice.device == "cuda" ||
         (choice.device == "auto" && !choice.reference && has_gpus(scenario));
}

/// Describes a GPU, as in "GPU 0 (NVIDIA H200) of node-7".
std::string text_of(const GpusInSight& sight, int number) {
  return "GPU " + std::to_string(number) + " (" +
         sight.gpus[static_cast<std::size_t>(number)].name + ")" +
         (sight.host.empty() ? "" : " of " + sight.host);
}

/// GPU memory to reserve for the workspaces of GEMMs and other kernels, in addition to a program's
/// tensors.
constexpr Bytes kWorkspaces{std::int64_t{1} << 30};
/// GPU memory to reserve per NCCL communicator. NCCL allocates 340 to 690 MB, most of it when the
/// communicator is first used.
constexpr Bytes kNcclCommunicator{690'000'000};

/// Returns how many communicators NcclExchange creates for a rank: one for each of its groups, and
/// one for each direction to each neighbor.
std::int64_t num_communicators(const RankPlace& place) {
  return std::ranges::count_if(place.channels, [](std::uint32_t other) { return other != kNone; });
}

enum class RankMemory : std::uint8_t { kDevice, kDeviceAndHost };

/// Throws unless all `ranks` that share one GPU fit into its free memory together.
void check_room(const std::string& gpu, const std::vector<int>& ranks, const GpuRoom& room,
                Bytes further_context, Bytes libraries, const Job& job,
                const std::vector<std::vector<PostponedSend>>& postponed, RankMemory memory) {
  Bytes needed = libraries, most{0};
  std::string largest;
  for (const int rank : ranks) {
    const Program& program = job.programs[job.ranks[static_cast<std::size_t>(rank)].program];
    const StepPlan plan = plan_step(program, postponed[static_cast<std::size_t>(rank)]);
    const Bytes own =
        plan.arena_size + (memory == RankMemory::kDeviceAndHost ? plan.host_arena_size : Bytes{0});
    needed += own + (rank == ranks.front() ? Bytes{0} : further_context);
    if (own <= most) continue;
    most = own;
    largest = "rank " + std::to_string(rank) + ", " + program.name + ", has a peak of " +
              to_text(walk_memory(program).total) + " and needs a block of " + to_text(own);
  }
  if (needed <= room.free) return;
  const bool more = ranks.size() > 1 && further_context > Bytes{0};
  throw Error(
      ErrorKind::kInfeasible,
      gpu + " has " + to_text(room.free) + " of its " + to_text(room.total) + " free, and " +
          counted(std::ssize(ranks), "rank") + (ranks.size() == 1 ? " needs " : " on it need ") +
          to_text(needed) + ": " + largest +
          (libraries > Bytes{0} ? "; libraries take up to " + to_text(libraries) : "") +
          (more ? "; each additional process takes " + to_text(further_context) : "") +
          (needed <= room.total ? "; stop other processes that use this memory, or " : "; ") +
          "change the scenario to a smaller plan.micro_batch_size, more recompute or a "
          "smaller model");
}

bool exchanges_by_nccl(const GpuPlacement& placement, bool through_host) {
  return !through_host && placement.ranks() > 1 && placement.each_has_its_own();
}

void check_memory(const GpuRooms& rooms, const std::vector<GpusInSight>& sights,
                  const GpuPlacement& placement, bool through_host, const Job& job) {
  const bool uses_nccl = exchanges_by_nccl(placement, through_host);
  const auto postponed = uses_nccl ? find_postponed_sends(job)
                                   : std::vector<std::vector<PostponedSend>>(job.ranks.size());
  for (int rank = 0; rank < placement.ranks(); ++rank) {
    const std::vector<int> together = placement.together(rank);
    if (together.front() != rank) continue;
    const auto index = static_cast<std::size_t>(rank);
    const std::int64_t communicators = uses_nccl ? num_communicators(job.ranks[index]) : 0;
    check_room(text_of(sights[index], placement.number(rank)), together, rooms.by_rank[index],
               rooms.further_context,
               kWorkspaces + Bytes(kNcclCommunicator.value() * communicators), job, postponed,
               RankMemory::kDevice);
  }
}

/// Returns the name of the largest built-in GPU scenario that fits in this machine's free GPU
/// memory, or "" if none fits. Prefers scenarios with the same rank and GPU counts as `scenario`,
/// and falls back to single-rank scenarios.
std::string fitting_scenario(const Scenario& scenario, LiveRanks& ranks, bool through_host,
                             const Library& library) {
  std::pair<std::int64_t, Bytes> largest{0, Bytes{0}};
  std::string found;
  for (const auto& [name, file] : shipped_files(library, &Library::scenario_file)) {
    if (!name.starts_with("live-gpu-")) continue;
    try {
      const Scenario other = load_scenario(name, library);
      const bool is_alike = other.num_gpus == scenario.num_gpus &&
                            other.topology.ranks_per_gpu == scenario.topology.ranks_per_gpu;
      if (!is_alike && other.num_gpus > 1) continue;
      const Job job = build_programs(other);
      const std::vector<GpusInSight> sights = ranks.see_gpus(job);
      const GpuPlacement placement(sights);
      check_memory(ranks.gpu_rooms(placement), sights, placement, through_host, job);
      const std::pair size(other.num_gpus, walk_memory(job.programs.front()).total);
      if (size > largest) largest = size, found = name;
    } catch (const Error&) {  // Skip a scenario that does not fit or whose file is invalid.
    }
  }
  return found;
}

/// Returns a message if the ranks will run on a different number of GPUs than the topology
/// specifies. Otherwise returns "".
std::string unexpected_sharing(const Scenario& scenario, const std::vector<GpuState>& gpus) {
  const std::int64_t used = std::min<std::int64_t>(scenario.num_gpus, std::ssize(gpus));
  const std::int64_t per_gpu = scenario.topology.ranks_per_gpu;
  const std::int64_t planned = (scenario.num_gpus + per_gpu - 1) / per_gpu;
  if (used == planned) return "";
  return "the scenario is for " + counted(planned, "GPU") + ", but its ranks run on " +
         std::to_string(used) +
         (used < planned ? ": they take turns, and communicate through host memory"
                         : "; CUDA_VISIBLE_DEVICES hides the others");
}

/// Throws if a rank's GPU model differs from the scenario's, or if more ranks share a GPU than the
/// topology allows. Under mpirun, a host file or a scheduler places the ranks, so the user may not
/// notice a mismatch.
void check_placement(const std::vector<GpusInSight>& sights, const GpuPlacement& placement,
                     const Scenario& scenario) {
  check_alike(sights, placement);
  const Device& device = scenario.topology.device;
  const std::int64_t most = scenario.topology.ranks_per_gpu;
  for (int rank = 0; rank < placement.ranks(); ++rank) {
    const GpusInSight& sight = sights[static_cast<std::size_t>(rank)];
    const std::string gpu = text_of(sight, placement.number(rank));
    if (!has_chip_of(sight.gpus[static_cast<std::size_t>(placement.number(rank))].name, device))
      throw Error(ErrorKind::kUnsupported, scenario.file + ": the topology uses " + device.name +
                                               ", and rank " + std::to_string(rank) +
                                               " would compute on " + gpu +
                                               "; use a topology with these GPUs, or other nodes");
    if (const auto there = std::ssize(placement.together(rank)); there > most)
      throw Error(ErrorKind::kInfeasible,
                  counted(there, "rank") + " would share " + gpu +
                      ", but the topology allows each " + device.name + " only " +
                      counted(most, "rank") +
                      ": start fewer ranks on each node (mpirun --map-by ppr:N:node), or use a "
                      "topology that sets ranks_per_gpu, such as h200-shared-2");
  }
}

/// Returns the distinct GPUs that the ranks use.
std::vector<GpuFacts> gpus_in_use(const GpuRooms& rooms, const std::vector<GpusInSight>& sights,
                                  const GpuPlacement& placement) {
  std::vector<GpuFacts> gpus;
  for (int rank = 0; rank < placement.ranks(); ++rank) {
    if (placement.together(rank).front() != rank) continue;
    const auto index = static_cast<std::size_t>(rank);
    const GpuName& gpu = sights[index].gpus[static_cast<std::size_t>(placement.number(rank))];
    gpus.push_back({.name = gpu.name,
                    .bus_id = gpu.bus_id,
                    .num_sms = gpu.num_sms,
                    .memory_bytes = rooms.by_rank[index].total.value()});
  }
  return gpus;
}

ChosenDevice on_cores(LiveRanks& ranks, const DeviceChoice& choice, const Scenario& scenario,
                      const Job& job) {
  if (choice.through_host)
    throw Error(
        ErrorKind::kUsage,
        "--through-host applies only to GPUs, but these ranks run on CPU cores; remove the option");
  const std::size_t cores = ranks.on_this_machine() ? usable_cores().size() : 0;
  if (ranks.on_this_machine()) check_host_room(job);
  if (!choice.reference) cpu::check_products();
  return {.platform = std::make_unique<CpuPlatform>(choice.reference ? reference_launchers()
                                                                     : cpu_launchers()),
          .name = kCpuDeviceMark + std::string(choice.reference ? ", plain loops" : ""),
          .peak = peak_of_cores(scenario.training.precision, job.ranks.size(), cores)};
}

ChosenDevice on_gpus(LiveRanks& ranks, const DeviceChoice& choice, const Scenario& scenario,
                     const Job& job, const Library& library) {
  const std::vector<GpusInSight> sights = ranks.see_gpus(job);
  const GpuPlacement placement(sights);
  if (!ranks.on_this_machine()) check_placement(sights, placement, scenario);
  const GpuModule& module = load_gpu_module();
  require_convolutions(module, job);
  const bool through_host = communicates_through_host(module, choice, placement, ranks.speaks());
  const GpuRooms rooms = ranks.gpu_rooms(placement);
  try {
    check_memory(rooms, sights, placement, through_host, job);
  } catch (const Error& error) {
    if (!ranks.on_this_machine()) throw;
    const std::string other = fitting_scenario(scenario, ranks, through_host, library);
    if (other.empty()) throw;
    throw Error(error.kind(), error.what() + (". The scenario " + other) + " fits here");
  }
  return {.platform = module.platform(placement, through_host),
          .name = std::to_string(placement.gpus()) + " x " + sights.front().gpus.front().name,
          .peak = peak_of_gpus(gpus_in_use(rooms, sights, placement), shipped_devices(library),
                               scenario.training.precision),
          .exchange = placement.ranks() == 1                       ? ""
                      : exchanges_by_nccl(placement, through_host) ? "nccl"
                                                                   : "host"};
}

/// Implements load_local_scenario(). `load` loads the scenario with further overrides.
LocalScenario on_local_devices(const std::function<Scenario(const Changes&)>& load,
                               const DeviceChoice& choice, LiveRanks& ranks,
                               const Library& library) {
  LocalScenario local{.scenario = load({})};
  const Scenario& scenario = local.scenario;
  require_described(scenario, "live training");
  if (!scenario.further_devices.empty())
    throw Error(ErrorKind::kUnsupported,
                scenario.file +
                    ": the plan uses nodes with different devices, but live ranks must be "
                    "identical; use nodes with one kind of device");
  if (!has_gpus(scenario) || !wants_gpus(choice, scenario)) return local;
  const std::vector<GpuState> gpus = ranks.local_gpus();
  if (gpus.empty()) return local;
  require_cuda_gpus(scenario);
  local.has_local_gpus = true;
  const auto assume = [&](const std::string& text) {
    if (!text.empty()) local.assumptions.push_back(assumption_note("local_gpu", text));
  };
  assume(unexpected_sharing(scenario, gpus));
  const GpuName& gpu = gpus.front().name;
  for (std::int64_t i = 1; i < std::min<std::int64_t>(scenario.num_gpus, std::ssize(gpus)); ++i)
    if (const std::string& other = gpus[static_cast<std::size_t>(i)].name.name; other != gpu.name)
      assume("GPU " + std::to_string(i) + " (" + other + ") is counted as another " + gpu.name);
  if (!choice.compare) return local;

  const std::vector<Device> devices = shipped_devices(library);
  const GpuFacts facts{.name = gpu.name,
                       .bus_id = gpu.bus_id,
                       .num_sms = gpu.num_sms,
                       .memory_bytes = gpus.front().room.total.value()};
  if (const Device* const device = match_gpu(facts, devices)) {
    MovedScenario moved = move_to_gpu(
        scenario, {.name = gpu.name, .device = *device, .argument = device->name}, library, load);
    assume(moved.assumption);
    local.scenario = std::move(moved.scenario);
  } else {
    assume("\"" + gpu.name +
           "\" is not a shipped device; the prediction uses the kernel times that are measured on "
           "it, not those of " +
           scenario.topology.device.name);
    local.scenario = with_links_of(scenario, gpu.name, library, load);
  }
  if (const std::string links = assumed_links(scenario); !links.empty())
    assume(
        links +
        ". Transfers are timed on this machine, but are never predicted faster than these links");
  return local;
}

}  // namespace

LocalScenario load_local_scenario(ScenarioSource source, const DeviceChoice& choice,
                                  LiveRanks& ranks, const Library& library) {
  // --profile describes this machine's device, so it applies only after the scenario has been
  // moved.
  Changes profile;
  for (const Override& one : source.overrides())
    if (one.is_within("device_profile")) profile.push_back(one.text());
  source.reset("device_profile");
  ScenarioSource last_loaded;
  const auto load = [&](const Changes& changes) {
    ScenarioSource changed = source;
    changed.set(changes);
    Scenario scenario = changed.load(library);
    last_loaded = std::move(changed);
    return scenario;
  };
  LocalScenario local = on_local_devices(load, choice, ranks, library);
  source = last_loaded;
  if (!profile.empty()) local.scenario = load(profile);
  std::ranges::copy(source.notes.all(), std::back_inserter(local.assumptions));
  return local;
}

ChosenDevice choose_device(const DeviceChoice& choice, LiveRanks& ranks, const Scenario& scenario,
                           const Job& job, const Library& library) {
  if (!wants_gpus(choice, scenario)) return on_cores(ranks, choice, scenario, job);
  if (choice.reference)
    throw Error(ErrorKind::kUsage, "--reference runs only on CPU cores; remove --device cuda");
  require_cuda_gpus(scenario);
  try {
    return on_gpus(ranks, choice, scenario, job, library);
  } catch (const Error& error) {
    if (choice.device == "cuda" || error.kind() != ErrorKind::kUnsupported) throw;
    throw Error(error.kind(), scenario.file + ": the topology uses " +
                                  scenario.topology.device.name + ", and " + error.what() +
                                  " (--device cpu trains it on CPU cores)");
  }
}

void check_host_room(const Job& job) {
  const std::optional<HostMemory> memory = host_memory();
  if (!memory) return;
  std::vector<int> ranks(job.ranks.size());
  std::iota(ranks.begin(), ranks.end(), 0);
  check_room("this machine", ranks, {.free = memory->left, .total = memory->total}, Bytes{0},
             Bytes{0}, job, std::vector<std::vector<PostponedSend>>(ranks.size()),
             RankMemory::kDeviceAndHost);
}

}  // namespace stepcast::cli
