#include "sim/apps/fit/validation/tables/finetune_setup.h"

#include <algorithm>
#include <utility>

#include "sim/scenario/resolve.h"

namespace stepcast {

GpuMachines::GpuMachines(const Library& library) {
  for (const auto& [name, file] : shipped_files(library, &Library::topology_file)) {
    const Topology topology = load_topology(file, library);
    if (topology.node_groups.empty() && topology.data_centers.empty() &&
        topology.ranks_per_gpu == 1)
      machines_.push_back({name, topology.device.name, topology.num_gpus(), topology.node.gpus});
  }
  for (const auto& [name, file] : shipped_files(library, &Library::device_file))
    devices_.push_back(name);
}

GpuMachines::Choice GpuMachines::choose(const std::string& gpu, std::int64_t count) const {
  const auto is_meant = [&](const std::string& device) {
    return device == gpu || device.starts_with(gpu + "-") || device == "RTX-" + gpu;
  };
  const auto preference = [&](const Machine& machine) {
    return std::pair(machine.gpus_per_node >= std::min<std::int64_t>(count, 8),
                     machine.name.starts_with("dgx"));
  };
  const Machine* best = nullptr;
  for (const Machine& machine : machines_)
    if (is_meant(machine.device) && machine.gpus >= count &&
        (!best || preference(machine) > preference(*best)))
      best = &machine;
  if (best) return {.topology = best->name, .device = ""};
  const auto device = std::ranges::find_if(devices_, is_meant);
  if (device == devices_.end()) return {};
  return {.topology = "a40-8", .device = *device};
}

std::string finetune_stack(const FinetuneRow& row, RowLibrary& library,
                           std::vector<Note>& assumptions) {
  StepRow software = row.step;
  const std::size_t dash = software.framework.rfind('-');
  if (dash != std::string::npos && is_release(software.framework.substr(dash + 1))) {
    software.release = software.framework.substr(dash + 1);
    software.framework.resize(dash);
  }
  std::string name = library.stack_name(software);
  const Stack* const own = library.stack(name, "");
  // Do not use the stack named after the row's framework if it contradicts the row's `kernels`
  // column. For example, the stack "deepspeed" is Megatron-DeepSpeed, but in a fine-tuning row
  // "deepspeed" usually means Transformers with ZeRO.
  const bool is_megatron = own && own->software.framework == Framework::kMegatron;
  const bool has_other_kernels = own && !row.kernels.empty() &&
                                 (is_megatron != (row.kernels == "megatron") ||
                                  (row.kernels == "eager" && own->traits.fused_norm));
  if (!own || has_other_kernels) {
    name = row.kernels == "megatron" ? "megatron-core" : "transformers";
    assumptions.push_back(
        assumption_note("row_stack", "stack " + name + " for framework " + row.step.framework));
  }
  return name == "transformers" && row.kernels == "fused" ? "transformers-liger" : name;
}

}  // namespace stepcast
