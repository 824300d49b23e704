#include "sim/predict/described/input_warnings.h"

#include <fmt/format.h>

#include <algorithm>
#include <cctype>
#include <charconv>
#include <map>
#include <numeric>
#include <optional>
#include <string_view>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/frameworks/framework_check.h"
#include "sim/frameworks/framework_rules.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/model/vision_tower.h"
#include "sim/plan/compressors.h"
#include "sim/plan/stage_plan.h"
#include "sim/scenario/rank_placement.h"

namespace stepcast {
namespace {

/// The accepted range of a model's parameter count divided by the size in its name. The range is
/// wide because names are rounded: "7B" models have 6.7 to 8.5 billion parameters, and one "1B"
/// model has 1.32 billion.
constexpr double kFewestOfName = 0.8, kMaxRatioToName = 1.4;
/// A stated bandwidth may exceed the hardware's limit by this factor without a warning, because
/// users round the value.
constexpr double kRounding = 1.05;

constexpr double kFastestClock = 2.6e9;  ///< in Hz; an upper bound for the clock of any GPU
/// An intra-node bandwidth below this fraction of the GPU's total NVLink bandwidth gets a warning,
/// because its unit is probably wrong. Even nodes that connect only some of the NVLinks reach at
/// least a third of the total.
constexpr double kLeastShareOfNvlinks = 0.2;

/// Returns the parameter count in a model's name, such as 14e9 for "Qwen2.5 14B". Returns nothing
/// for "8x7B", which is not the total size of that MoE model.
std::optional<double> parameters_in(std::string_view name) {
  constexpr std::string_view kDigits = "0123456789.";
  constexpr std::pair<char, double> kUnits[] = {{'b', 1e9}, {'m', 1e6}, {'t', 1e12}};
  for (std::size_t at = name.find_first_of(kDigits); at < name.size();
       at = name.find_first_of(kDigits, at)) {
    const std::size_t end = std::min(name.find_first_not_of(kDigits, at), name.size());
    const bool is_word =
        end + 1 >= name.size() || std::isalnum(static_cast<unsigned char>(name[end + 1])) == 0;
    const bool is_product = at > 0 && (name[at - 1] == 'x' || name[at - 1] == 'X');
    double number = 0;
    const auto parsed = std::from_chars(name.data() + at, name.data() + end, number);
    if (end < name.size() && is_word && !is_product && parsed.ec == std::errc())
      for (const auto& [letter, unit] : kUnits)
        if ((name[end] | 0x20) == letter) return number * unit;
    at = end;
  }
  return std::nullopt;
}

/// Returns the bandwidth at which one GPU can send over NVLink. Returns 0 if the node has neither
/// an NVSwitch nor an NVLink mesh.
BytesPerSec nvlink_rate(const Node& node) {
  if (node.intra == IntraNode::kNvswitch) return node.intra_bandwidth;
  if (node.intra != IntraNode::kMesh) return {};
  std::map<std::int64_t, std::int64_t> links;
  std::int64_t most = 0;
  for (const MeshLink& link : node.mesh)
    for (const std::int64_t gpu : {link.a, link.b}) most = std::max(most, links[gpu] += link.count);
  return node.intra_bandwidth * static_cast<double>(most);
}

class TopologyWarnings {
 public:
  explicit TopologyWarnings(const Topology& topology) : ranks_per_gpu_(topology.ranks_per_gpu) {
    const std::vector<NodeGroup> groups = topology.all_groups();
    std::int64_t largest = 0, gpus = 0;
    for (const NodeGroup& group : groups) largest = std::max(largest, group.node.gpus);
    for (std::size_t g = 0; g < groups.size(); ++g) {
      const std::string within =
          topology.node_groups.empty() ? "" : "node_groups[" + std::to_string(g) + "].";
      const std::string path = within + "node";
      look_at_links(groups[g], path);
      if (groups[g].node.is_host_power_assumed)
        add("assumed_host_power", path + ".host_power",
            "is not set, so energy and its cost assume " + to_text(groups[g].node.host_power) +
                " per node besides the GPUs");
      if (g == 0 || groups[g].device.name != groups[g - 1].device.name)
        for (const Problem& warning : input_warnings(groups[g].device))
          add(warning.code, within + "device." + warning.path, warning.message);
      if (groups[g].node.gpus == largest) look_at_place(groups[g], path, gpus);
      gpus += groups[g].num_nodes * groups[g].node.gpus;
    }
  }

  std::vector<Problem> take() { return std::move(warnings_); }

 private:
  void add(std::string_view code, std::string path, std::string message) {
    warnings_.push_back({.path = std::move(path), .message = std::move(message), .code = code});
  }

  void look_at_links(const NodeGroup& group, const std::string& path) {
    const BytesPerSec nvlinks = group.device.capabilities().all_nvlinks();
    const BytesPerSec slot = group.device.capabilities().pcie_bandwidth;
    const Node& node = group.node;
    const std::string gpu = group.device.name;
    if (nvlinks.value() > 0 && nvlink_rate(node) > nvlinks * kRounding)
      add("implausible_bandwidth", path + ".intra_bandwidth",
          "lets a GPU send " + to_text(nvlink_rate(node)) + ", but the NVLinks of " + gpu +
              " carry " + to_text(nvlinks) + " per direction; datasheets add up both directions");
    if (node.intra == IntraNode::kNvswitch && node.peer_to_peer && node.gpus > ranks_per_gpu_ &&
        node.intra_bandwidth < nvlinks * kLeastShareOfNvlinks)
      add("implausible_bandwidth", path + ".intra_bandwidth",
          "lets a GPU send " + to_text(node.intra_bandwidth) + ", but the NVLinks of " + gpu +
              " carry " + to_text(nvlinks) +
              " per direction in total; check the unit (B is a byte, b a bit)");
    if (slot.value() == 0) return;
    if (node.intra == IntraNode::kPcie && node.intra_bandwidth > slot * kRounding)
      add("implausible_bandwidth", path + ".intra_bandwidth",
          "= " + to_text(node.intra_bandwidth) + slot_of(gpu, slot));
    if (node.nics == 0) return;
    const auto served =
        node.installed_gpus() / std::gcd(node.installed_gpus(), node.installed_nics());
    const bool has_usual_slots = node.slot_bandwidth == slot * static_cast<double>(served);
    if (has_usual_slots
            ? node.nic_bandwidth * static_cast<double>(node.nics_per_slot) > node.slot_bandwidth
            : node.slot_bandwidth <= slot && node.nic_bandwidth > slot)
      add("nic_exceeds_slot", path + ".nic_bandwidth",
          "= " + to_text(node.nic_bandwidth) +
              (node.nics_per_slot > 1 ? " x " + counted(node.nics_per_slot, "NIC") : "") +
              slot_of(gpu, slot) +
              (num_slots(node) > 0 ? ", so the slot limits it to " + to_text(node.slot_bandwidth)
                                   : ", so it counts as several cards") +
              "; set slot_bandwidth, or check the unit (B is a byte, b a bit)");
  }

  static std::string slot_of(const std::string& gpu, BytesPerSec slot) {
    return " is more than the PCIe slot of " + gpu + " carries, about " + to_text(slot) +
           " per direction";
  }

  /// Warns if the index of a node group's first GPU is not a multiple of its GPUs per node.
  /// Tensor-parallel groups consist of consecutive GPUs, so they would then straddle node
  /// boundaries.
  void look_at_place(const NodeGroup& group, const std::string& path, std::int64_t gpus_before) {
    if (gpus_before % group.node.gpus != 0)
      add("misaligned_nodes", path,
          "has " + counted(group.node.gpus, "GPU") + " per node and begins at GPU " +
              std::to_string(gpus_before) +
              ", so tensor-parallel groups straddle its nodes; put nodes with fewer GPUs last");
  }

  std::int64_t ranks_per_gpu_;
  std::vector<Problem> warnings_;
};

/// Warns about process groups that would fit into one node, but span two.
void look_at_straddling_groups(const Scenario& scenario, std::vector<Problem>& warnings) {
  for (const CrossingGroups& groups : crossing_groups(scenario))
    if (groups.fits_a_node)
      warnings.push_back(
          {.path = "plan." + groups.field,
           .message = "= " + std::to_string(groups.degree) + ": " +
                      std::to_string(groups.crossing) + " of " + counted(groups.all, groups.name) +
                      " straddle nodes, and send every layer's tensors between them (ranks " +
                      std::to_string(groups.first_rank) + " to " +
                      std::to_string(groups.last_rank) +
                      " are the first); make the number of GPUs used per node a multiple of the "
                      "group size (placement.gpus_per_node), or put nodes with fewer GPUs last",
           .code = "groups_straddle_nodes",
           .fields = {{"degree", std::to_string(groups.degree)}}});
}

/// Warns that offloading only the optimizer state or gradients, which FSDP cannot do, is simulated
/// as in DeepSpeed, with 16-bit instead of fp32 weights. The smaller dtype can save more time than
/// offloading costs, so a comparison with a run without offloading is misleading.
void look_at_offload(const Scenario& scenario, std::vector<Problem>& warnings) {
  const Offload offload = scenario.plan.replicas.offload;
  if (!scenario.traits.fp32_weights || offload == Offload::kNone || offload == Offload::kWeights)
    return;
  warnings.push_back({.path = "plan.offload",
                      .message = "is predicted as DeepSpeed runs it, with 16-bit weights, because "
                                 "FSDP offloads only everything (\"weights\"); to compare with no "
                                 "offload, set stack.sharding to \"deepspeed\"",
                      .code = "offload_as_deepspeed"});
}

/// Warns that Unsloth's memory for long sequences is not established. Its issue 2937 and
/// LLaMA-Factory's issue 3638 ran out of memory, although 70 and 67 % of the capacity were
/// predicted.
void look_at_unsloth(const Scenario& scenario, std::vector<Problem>& warnings) {
  constexpr std::int64_t kLongestWithoutWarning = 16384;
  if (scenario.software.framework != Framework::kUnsloth ||
      scenario.training.seq_len <= kLongestWithoutWarning)
    return;
  warnings.push_back(
      {.path = "training.seq_len",
       .message = "= " + std::to_string(scenario.training.seq_len) +
                  ": Unsloth's memory for long sequences is not established, and two public runs "
                  "needed over 1.4 times the prediction; try a few steps with your longest sample",
       .code = "long_sequences_on_unsloth"});
}

/// Warns about a loop over experts under ZeRO-3. The prediction has the CPU time of each expert's
/// hooks, but gathers and reduces a layer at once.
void look_at_expert_hooks(const Scenario& scenario, std::vector<Problem>& warnings) {
  const Traits& traits = scenario.traits;
  if (!traits.deepspeed_engine || !traits.expert_modules || scenario.plan.zero_stage != 3 ||
      !scenario.model.experts.are_used() || scenario.plan.sharers() == 1)
    return;
  warnings.push_back(
      {.path = "stack.grouped_gemm",
       .message = "= false: unless the MoE block is a leaf module, DeepSpeed's ZeRO-3 gathers each "
                  "matrix of each expert separately, which is not modeled (one run took 4 times as "
                  "long as predicted); calibrate with --measured, or use grouped experts",
       .code = "zero3_expert_loop"});
}

/// Warns if a rank receives more bytes with gradient compression than without it.
void look_at_compression(const Scenario& scenario, std::vector<Problem>& warnings) {
  const GradientCompression& compression = scenario.plan.gradient_compression;
  const std::int64_t ranks = scenario.plan.replicas_of_site() * scenario.plan.cp;
  const double traffic = traffic_beside_a_ring(compression, ranks);
  if (!compression.is_used() || ranks == 1 || traffic <= 1) return;
  const bool largest = compression.method == "top_k";
  warnings.push_back(
      {.path = largest ? "plan.gradient_compression.density" : "plan.gradient_compression.method",
       .message =
           "= " +
           (largest ? number_text(compression.density, 4) : "\"" + compression.method + "\"") +
           " saves no traffic with " + counted(ranks, "replica") + ": each receives " +
           number_text(traffic, 3) + " times the bytes of an uncompressed fp32 all-reduce; " +
           (largest ? "use less than 1 / " + std::to_string(ranks)
                    : "use fewer than 8, or \"power_sgd\""),
       .code = "compression_saves_nothing",
       .fields = {{"replicas", std::to_string(ranks)}}});
}

/// Warns if head_dim is not a multiple of 8, because tensor cores load 16 bytes (eight 16-bit
/// values) at a time. A head_dim below 64 is assumed to belong to a test model and gets no warning.
void look_at_head_size(const Model& model, std::vector<Problem>& warnings) {
  constexpr std::int64_t kAlignment = 8, kSmallestRealHead = 64;
  if (model.head_dim % kAlignment == 0 || model.head_dim < kSmallestRealHead) return;
  warnings.push_back(
      {.path = "model.head_dim",
       .message = "= " + std::to_string(model.head_dim) +
                  " is not a multiple of 8: fused attention pads it or falls back to slow kernels, "
                  "which is not modeled (one run lost 41 % of its throughput); use " +
                  std::to_string(model.head_dim / kAlignment * kAlignment),
       .code = "unaligned_head_dim",
       .fields = {{"head_dim", std::to_string(model.head_dim)}}});
}

/// Warns of attention dropout on AMD GPUs. AITER's assembly kernels, whose speed is predicted, do
/// not support it (op_tests/cpp/mha/README.md of github.com/ROCm/aiter).
void look_at_attention_dropout(const Scenario& scenario, std::vector<Problem>& warnings) {
  if (!scenario.traits.attention_dropout || scenario.stack.attention_implementation != "AITER")
    return;
  warnings.push_back({.path = "stack.traits.attention_dropout",
                      .message = "= true: AITER's assembly kernels have no dropout, so attention "
                                 "falls back to slower kernels, which are not modeled; use "
                                 "--attention-dropout 0 (Megatron-LM's default is 0.1)",
                      .code = "attention_dropout_on_amd"});
}

/// Warns about each plan setting that the scenario's training framework does not support. These are
/// only warnings, because the prediction is still valid for software that supports the setting.
void look_at_framework(const Scenario& scenario, std::vector<Problem>& warnings) {
  for (Problem& problem : reasons_not_to_run(scenario.software.framework, scenario, scenario.plan))
    warnings.push_back({.path = std::move(problem.path),
                        .message = std::move(problem.message),
                        .code = "framework_cannot_run"});
}

void append(std::vector<Problem>& warnings, std::vector<Problem> more, const std::string& path) {
  for (Problem& warning : more) {
    // The path of a value in an inlined file already begins at the scenario.
    if (!warning.path.starts_with(path + ".")) warning.path = path + "." + warning.path;
    warnings.push_back(std::move(warning));
  }
}

/// Generic blocks are traced in eager PyTorch, so their remainder is an upper bound for a stack
/// that fuses operators. Its shares are estimated at half the peak FLOP/s, and from the saved
/// tensors.
void look_at_generic_blocks(const Scenario& scenario, std::vector<Problem>& all) {
  const Model& model = text_model_of(scenario.model);
  if (!model.blocks || !scenario.traits.fused_norm) return;
  const std::int64_t tokens = scenario.training.seq_len;
  const ModelParts parts = parts_of(model);
  double moved = 0, saved = 0, all_saved = 1;
  for (const ModelParts::Run& run : parts.runs) {
    const OperatorGraph graph = parts.kinds[run.kind](
        {.seq_len = tokens, .padded_vocab = model.vocab_size, .traits = scenario.traits});
    const auto times = [&](Bytes size) { return static_cast<double>(run.count * size.value()); };
    for (const Operator& op : graph.operators) {
      const bool is_remainder = op.name.ends_with(".remainder");
      if (is_remainder) moved += times(bytes_of(op.forward.front().kernel));
      for (const TensorId tensor : op.saved)
        (is_remainder ? saved : all_saved) += times(graph.tensors[tensor].size());
    }
  }
  const Device& device = scenario.topology.device;
  const double remainder = moved / device.memory_bandwidth.value();
  const double rest = 2 * forward_flops_per_sequence(model, tokens).value() /
                      device.peak(scenario.training.precision).value();
  const double time = remainder / (remainder + rest);
  const double memory =
      scenario.plan.recompute == Recompute::kFull ? 0 : saved / (saved + all_saved);
  if (std::max(time, memory) > 0.01)
    all.push_back({.path = "model.blocks",
                   .message = fmt::format(
                       "have about {:.0f} % of the compute time and {:.0f} % of the activations in "
                       "operators that were traced unfused, so this stack may need less",
                       100 * time, 100 * memory),
                   .code = "generic_blocks",
                   .fields = {{"time_share", number_text(time, 2)},
                              {"memory_share", number_text(memory, 2)}}});
}

}  // namespace

std::vector<Problem> input_warnings(const Model& model) {
  const std::optional<double> said = parameters_in(model.name);
  const std::int64_t total = count_parameters(model).total;
  const auto suits_name = [&](std::int64_t parameters) {
    const double share = said ? static_cast<double>(parameters) / *said : 1;
    return share >= kFewestOfName && share <= kMaxRatioToName;
  };
  std::vector<Problem> all = model.warnings;
  // The name of an MoE model may give its active parameters, as "Qwen1.5-MoE-A2.7B" does.
  if (suits_name(total) || (model.experts.are_used() && suits_name(active_parameters(model))))
    return all;
  // Names are loose: "1B" may be 1.5, and "1_8b" 1.8 or 8. So unless GPT-2's defaults are in force
  // or explain the difference, only a clear one counts.
  Model untied = model;
  untied.tied_embeddings = false;
  const bool is_complete = model.gated_mlp && !suits_name(count_parameters(untied).total);
  if (is_complete && (model.name.contains('_') || suits_name(total * 2 / 3))) return all;
  // Do not warn if the name matches the parameter count including the vision tower, since some
  // names count the tower.
  if (Problems ignored;
      model.vision && suits_name(count_parameters(with_vision_tower(model, ignored)).total))
    return all;
  all.push_back(
      {.path = "name",
       .message = "= \"" + model.name + "\" suggests a different size than the model's " +
                  parameters_text(total) +
                  "; omitted fields default to GPT-2, but newer models have a gated MLP "
                  "(activation swiglu) and an untied output layer (tied_embeddings false)",
       .code = "size_differs_from_name",
       .fields = {{"name", model.name}, {"parameters", std::to_string(total)}}});
  return all;
}

std::vector<Problem> input_warnings(const Device& device) {
  const double flops_per_clock = device.capabilities().flops_per_clock;
  if (flops_per_clock == 0) return {};
  const FlopsPerSec most(flops_per_clock * kFastestClock * static_cast<double>(device.num_sms));
  std::vector<Problem> all;
  const auto look_at = [&](const char* path, FlopsPerSec peak, double times) {
    if (peak > most * times)
      all.push_back(
          {.path = path,
           .message = "= " + to_text(peak) + " is more than " + std::to_string(device.num_sms) +
                      " SMs of " + device.generation + " can compute, about " +
                      to_text(most * times) +
                      "; use the dense peak, not the datasheet's doubled figure with sparsity",
           .code = "implausible_peak",
           .fields = {{"peak", to_text(peak)}}});
  };
  look_at("peak_fp16", device.peak_fp16, 1);
  look_at("peak_bf16", device.peak_bf16, 1);
  look_at("peak_fp8", device.peak_fp8, 2);
  return all;
}

std::vector<Problem> input_warnings(const Topology& topology) {
  return TopologyWarnings(topology).take();
}

std::vector<Problem> input_warnings(const Scenario& scenario) {
  std::vector<Problem> all;
  append(all, input_warnings(scenario.topology), "topology");
  if (scenario.recorded) return all;
  append(all, input_warnings(scenario.model), "model");
  if (scenario.model.vision)
    all.push_back({.path = "model.vision",
                   .message = "is left out, so that only the text model is trained and stored; to "
                              "train on images, add --images 1 or training.images",
                   .code = "vision_tower_unused"});
  look_at_straddling_groups(scenario, all);
  look_at_compression(scenario, all);
  look_at_offload(scenario, all);
  look_at_expert_hooks(scenario, all);
  look_at_unsloth(scenario, all);
  look_at_generic_blocks(scenario, all);
  look_at_framework(scenario, all);
  if (const auto& stages = scenario.plan.stages;
      stages && stages->schedule && stages->microbatch_group_size > 0)
    all.push_back({.path = "plan.microbatch_group_size",
                   .message = "has no effect with a schedule file; remove it",
                   .code = "ignored_field"});
  if (scenario.traits.flash_attention) {
    look_at_head_size(scenario.model, all);
    look_at_attention_dropout(scenario, all);
  }
  return all;
}

}  // namespace stepcast
