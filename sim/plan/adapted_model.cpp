#include "sim/plan/adapted_model.h"

#include <algorithm>
#include <numeric>
#include <set>
#include <string>
#include <utility>

#include "sim/model/composition.h"
#include "sim/model/optimizers.h"
#include "sim/model/parts.h"
#include "sim/plan/weight_options.h"

namespace stepcast {
namespace {

using ProjectionKind = Projection::Kind;

constexpr std::string_view kAllLinear = "all_linear";
constexpr std::string_view kEmbeddingModule = "embedding", kHeadModule = "head";
/// These prefixes restrict a LoRA target module name to the routed experts or to the shared
/// experts.
constexpr std::string_view kRoutedPrefix = "experts.", kSharedPrefix = "shared_experts.";
constexpr int kAllSections = -1;

struct AdapterTarget {
  enum class Use : std::uint8_t { kByName, kInAllLinear, kOnRoutedExperts, kWhereListed };
  std::string_view name;
  ProjectionKind kind{};
  int section = kAllSections;
  Use use = Use::kByName;
  /// The number of consecutive sections of a fused weight matrix that the module spans. For
  /// example, a fused QKV matrix has the sections Q, K and V.
  int sections = 1;
};

constexpr AdapterTarget::Use kStandard = AdapterTarget::Use::kInAllLinear,
                             kMixtral = AdapterTarget::Use::kOnRoutedExperts,
                             kListedOnly = AdapterTarget::Use::kWhereListed;

constexpr AdapterTarget kAdapterTargets[] = {
    // The module names of Llama, DeepSeek and Qwen in Transformers.
    {"q_proj", ProjectionKind::kQkv, 0, kStandard},
    {"k_proj", ProjectionKind::kQkv, 1, kStandard},
    {"v_proj", ProjectionKind::kQkv, 2, kStandard},
    {"q_proj", ProjectionKind::kQuery, kAllSections, kStandard},
    {"q_a_proj", ProjectionKind::kQueryDown, kAllSections, kStandard},
    {"q_b_proj", ProjectionKind::kQueryUp, kAllSections, kStandard},
    {"kv_a_proj_with_mqa", ProjectionKind::kKeyValueDown, kAllSections, kStandard},
    {"kv_b_proj", ProjectionKind::kKeyValueUp, kAllSections, kStandard},
    {"o_proj", ProjectionKind::kAttentionOutput, kAllSections, kStandard},
    {"gate_proj", ProjectionKind::kGateUp, 0, kStandard},
    {"up_proj", ProjectionKind::kGateUp, 1, kStandard},
    {"up_proj", ProjectionKind::kUp, kAllSections, kStandard},
    {"down_proj", ProjectionKind::kDown, kAllSections, kStandard},
    {"router", ProjectionKind::kRouter},
    {"shared_expert_gate", ProjectionKind::kSharedGate, kAllSections, kStandard},
    {"lm_head", ProjectionKind::kLogits},
    // The module names of Qwen3.5, Kimi Linear and Nemotron-H in Transformers.
    {"q_proj", ProjectionKind::kGatedQkv, 0, kStandard, 2},
    {"k_proj", ProjectionKind::kGatedQkv, 2, kStandard},
    {"v_proj", ProjectionKind::kGatedQkv, 3, kStandard},
    {"in_proj_qkv", ProjectionKind::kDeltaNetInput, 0, kStandard, 3},
    {"in_proj_z", ProjectionKind::kDeltaNetInput, 3, kStandard},
    {"in_proj_b", ProjectionKind::kDeltaNetInput, 4, kStandard},
    {"in_proj_a", ProjectionKind::kDeltaNetInput, 5, kStandard},
    {"in_proj", ProjectionKind::kMambaInput, kAllSections, kStandard},
    {"out_proj", ProjectionKind::kRecurrentOutput, kAllSections, kStandard},
    {"q_proj", ProjectionKind::kKdaInput, 0, kStandard},
    {"k_proj", ProjectionKind::kKdaInput, 1, kStandard},
    {"v_proj", ProjectionKind::kKdaInput, 2, kStandard},
    {"b_proj", ProjectionKind::kKdaInput, 3, kStandard},
    {"g_proj", ProjectionKind::kKdaInput, 4, kStandard},
    {"g_proj", ProjectionKind::kAttentionGate, kAllSections, kStandard},
    {"f_a_proj", ProjectionKind::kDecayDown, kAllSections, kStandard},
    {"f_b_proj", ProjectionKind::kDecayUp, kAllSections, kStandard},
    {"g_a_proj", ProjectionKind::kOutputGateDown, kAllSections, kStandard},
    {"g_b_proj", ProjectionKind::kOutputGateUp, kAllSections, kStandard},
    {"fc1_latent_proj", ProjectionKind::kExpertLatentDown, kAllSections, kStandard},
    {"fc2_latent_proj", ProjectionKind::kExpertLatentUp, kAllSections, kStandard},
    // The module names of other models in Transformers.
    {"in_proj_qkvz", ProjectionKind::kDeltaNetInput, 0, AdapterTarget::Use::kByName, 4},
    {"in_proj_ba", ProjectionKind::kDeltaNetInput, 4, AdapterTarget::Use::kByName, 2},
    {"w1", ProjectionKind::kGateUp, 0, kMixtral},
    {"w3", ProjectionKind::kGateUp, 1, kMixtral},
    {"w2", ProjectionKind::kDown, kAllSections, kMixtral},
    {"qkv_proj", ProjectionKind::kQkv},
    {"query_key_value", ProjectionKind::kQkv},
    {"c_attn", ProjectionKind::kQkv},
    {"c_proj", ProjectionKind::kAttentionOutput},
    {"c_proj", ProjectionKind::kDown},
    {"c_fc", ProjectionKind::kUp},
    {"gate_up_proj", ProjectionKind::kGateUp},
    // These names match only where Model::modules or Projection::modules lists them.
    {"query", ProjectionKind::kQkv, 0, kListedOnly},
    {"key", ProjectionKind::kQkv, 1, kListedOnly},
    {"value", ProjectionKind::kQkv, 2, kListedOnly},
    {"wg", ProjectionKind::kRouter, kAllSections, kListedOnly},
    {"W_pack", ProjectionKind::kQkv, kAllSections, kListedOnly},
    {"Wqkv", ProjectionKind::kQkv, kAllSections, kListedOnly},
    {"wqkv", ProjectionKind::kQkv, kAllSections, kListedOnly},
    {"wo", ProjectionKind::kAttentionOutput, kAllSections, kListedOnly},
    {"dense", ProjectionKind::kAttentionOutput, kAllSections, kListedOnly},
    {"projection_layer", ProjectionKind::kAttentionOutput, kAllSections, kListedOnly},
    {"dense_h_to_4h", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"dense_h_to_4h", ProjectionKind::kGateUp, kAllSections, kListedOnly},
    {"dense_4h_to_h", ProjectionKind::kDown, kAllSections, kListedOnly},
    {"input_linear", ProjectionKind::kGateUp, kAllSections, kListedOnly},
    {"output_linear", ProjectionKind::kDown, kAllSections, kListedOnly},
    {"qkv", ProjectionKind::kQkv, kAllSections, kListedOnly},
    {"proj", ProjectionKind::kAttentionOutput, kAllSections, kListedOnly},
    {"out_proj", ProjectionKind::kAttentionOutput, kAllSections, kListedOnly},
    {"fc1", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"fc2", ProjectionKind::kDown, kAllSections, kListedOnly},
    {"mlp.0", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"mlp.2", ProjectionKind::kDown, kAllSections, kListedOnly},
    {"linear_1", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"linear_2", ProjectionKind::kDown, kAllSections, kListedOnly},
    {"linear", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"in_proj", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"input_proj", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"merging_layer", ProjectionKind::kUp, kAllSections, kListedOnly},
    {"embedding_projection", ProjectionKind::kUp, kAllSections, kListedOnly},
    // The module names of Megatron-LM.
    {"linear_qkv", ProjectionKind::kQkv},
    {"linear_qkv", ProjectionKind::kGatedQkv},
    {"in_proj", ProjectionKind::kDeltaNetInput},
    {"linear_q_proj", ProjectionKind::kQuery},
    {"linear_q_down_proj", ProjectionKind::kQueryDown},
    {"linear_q_up_proj", ProjectionKind::kQueryUp},
    {"linear_kv_down_proj", ProjectionKind::kKeyValueDown},
    {"linear_kv_up_proj", ProjectionKind::kKeyValueUp},
    {"linear_proj", ProjectionKind::kAttentionOutput},
    {"linear_fc1", ProjectionKind::kGateUp},
    {"linear_fc1", ProjectionKind::kUp},
    {"linear_fc2", ProjectionKind::kDown},
};

bool has_module_name(const std::vector<std::string>& names, const AdapterTarget& target) {
  return std::ranges::count(names, target.name) > 0;
}

/// Returns the modules that Model::modules gives the matrix of `op`. If two names cover the same
/// weights, the first counts: StarCoder2 has o_proj, so its c_proj is only in the MLP.
std::vector<const AdapterTarget*> own_modules(const ModuleNaming& naming, const Operator& op) {
  std::vector<const AdapterTarget*> own;
  if (naming.of_model.empty() || op.projection.routed) return own;
  for (const AdapterTarget& target : kAdapterTargets)
    if (target.kind == op.projection.kind && has_module_name(naming.of_model, target) &&
        std::ranges::count(own, target.section, &AdapterTarget::section) == 0)
      own.push_back(&target);
  return own;
}

/// Returns whether the LoRA target `name` selects the module `target` in `op`.
bool selects_module(std::string_view name, const AdapterTarget& target, const Operator& op,
                    const ModuleNaming& naming) {
  using enum ModuleNaming::Rule;
  if (target.kind != op.projection.kind || (name != kAllLinear && name != target.name))
    return false;
  if (op.projection.modules) return has_module_name(*op.projection.modules, target);
  const std::vector<const AdapterTarget*> own = own_modules(naming, op);
  const bool is_own = std::ranges::count(own, &target) > 0;
  const bool is_like_llama = own.empty() || naming.rule == kAny;
  if (name == kAllLinear) return is_like_llama ? target.use == kStandard : is_own;
  if (is_own || (is_like_llama && target.use == kStandard)) return true;

  // The name is that of another family or framework, unless the model has it somewhere else.
  if (target.use == kListedOnly || (target.use == kMixtral && !op.projection.routed)) return false;
  if (naming.rule == kAny || op.projection.routed) return true;
  if (has_module_name(naming.of_model, target) || has_module_name(naming.of_parts, target))
    return false;
  const auto has_same_weights = [&](const AdapterTarget* other) {
    return other->section == target.section && other->sections == target.sections;
  };
  return own.empty() || (naming.rule == kSameWeights && std::ranges::any_of(own, has_same_weights));
}

LinearModule module_of(const AdapterTarget& target, const WeightShape& matrix) {
  if (target.section == kAllSections) return {target.name, 0, matrix.rows};
  if (target.kind == ProjectionKind::kGateUp)
    return {target.name, target.section * matrix.rows / 2, matrix.rows / 2};
  const auto first = matrix.joined.begin() + target.section;
  return {target.name, std::reduce(matrix.joined.begin(), first),
          std::reduce(first, first + target.sections)};
}

/// Returns the linear modules of `op` that the LoRA target `name`, such as "q_proj" or
/// "all_linear", selects.
std::vector<LinearModule> modules_named(std::string_view name, const OperatorGraph& graph,
                                        const Operator& op, const ModuleNaming& naming) {
  if (name.starts_with(kRoutedPrefix) && op.projection.routed)
    name.remove_prefix(kRoutedPrefix.size());
  else if (name.starts_with(kSharedPrefix) && op.role >= OperatorRole::kSharedUp)
    name.remove_prefix(kSharedPrefix.size());
  std::vector<LinearModule> modules;
  for (const AdapterTarget& target : kAdapterTargets)
    if (selects_module(name, target, op, naming)) {
      const WeightShape& matrix = graph.weights[op.weights.front()].shape;
      // In Kimi Delta Attention (KDA), the fused input projection does not always include the
      // output gate. Skip a target that refers to the missing gate.
      if (target.kind != ProjectionKind::kKdaInput || target.section < std::ssize(matrix.joined))
        modules.push_back(module_of(target, matrix));
    }
  return modules;
}

/// Returns whether the target `name` explicitly refers to routed experts, by the "experts." prefix
/// or by one of Mixtral's expert module names.
bool names_routed_experts(std::string_view name) {
  return name.starts_with(kRoutedPrefix) ||
         std::ranges::any_of(kAdapterTargets, [&](const AdapterTarget& target) {
           return target.use == kMixtral && target.name == name;
         });
}

/// The operator graphs of the unsharded model, and the order in which they run.
struct WholeModel {
  explicit WholeModel(const Model& model, std::int64_t seq_len = 1) {
    const ModelParts parts = parts_of(model);
    for (const PartGraph& kind : parts.kinds)
      kinds.push_back(kind({.seq_len = seq_len, .padded_vocab = model.vocab_size}));
    order = parts.in_order();
  }
  bool has_target(std::string_view name, const ModuleNaming& naming) const {
    return std::ranges::any_of(kinds, [&](const OperatorGraph& graph) {
      return !graph.frozen && std::ranges::any_of(graph.operators, [&](const Operator& op) {
        return !modules_named(name, graph, op, naming).empty();
      });
    });
  }

  std::vector<OperatorGraph> kinds;
  std::vector<std::uint32_t> order;
};

std::int64_t adapter_parameters(const Adapters& adapters, const OperatorGraph& graph,
                                const Operator& op) {
  std::int64_t sum = 0;
  for (const LinearModule& module : adapted_modules(adapters, graph, op)) {
    const WeightShape& matrix = graph.weights[op.weights.front()].shape;
    sum += matrix.matrices * adapters.rank * (matrix.columns + module.count);
  }
  return sum;
}

/// The FLOPs of one graph under LoRA, for one sequence.
struct AdaptedFlops {
  double frozen = 0;    ///< FLOPs of the weight gradients that are skipped
  double adapters = 0;  ///< FLOPs of the adapters' forward pass
  bool trains = false;
};

AdaptedFlops adapted_flops(const Adapters& adapters, const Model& model,
                           const OperatorGraph& graph) {
  AdaptedFlops flops;
  for (const Operator& op : graph.operators) {
    if (op.wgrad.empty()) continue;
    const bool trained = is_also_trained(adapters, model, graph, op.weights.front());
    const auto added = static_cast<double>(adapter_parameters(adapters, graph, op));
    flops.trains |= trained || added > 0;
    const Kernel& kernel = op.wgrad.front().kernel;
    if (info(kernel.kind).family == KernelFamily::kMemoryBound) continue;
    if (!trained) flops.frozen += op.filled * flops_of(kernel).value();
    flops.adapters += op.filled * 2 * static_cast<double>(kernel.dims[2]) * added;
  }
  return flops;
}

class AdapterCheck {
 public:
  AdapterCheck(const Model& model, const Adapters& adapters, const JsonValue& given,
               Problems& problems)
      : model_(model), whole_(model), adapters_(adapters), given_(given), problems_(problems) {}

  void run() {
    check_also_trained();
    if (adapters_.targets.empty()) add("targets", "is empty; " + valid_names());
    for (const std::string& name : adapters_.targets)
      if (!whole_.has_target(name, adapters_.naming))
        add("targets", "has \"" + name + "\", which is no module of the model; " + valid_names());
    check_listed_modules(model_.modules, "the model");
    for (const Part& part : composition_of(model_).parts)
      if (part.modules) check_listed_modules(*part.modules, "the part " + part.name);
    check_overlaps();
    if (problems_.empty() && !adapters_.on_experts && !adapts_any_module())
      add("targets",
          "selects only routed experts, but on_experts is false; write \"experts.\" before the "
          "names, or add other modules");
  }

 private:
  void add(const char* field, std::string message) {
    const std::optional<JsonValue> value = given_.member(field);
    problems_.add(value ? value->problem(std::move(message))
                        : given_.problem("by default " + message));
  }

  bool adapts_any_module() const {
    return std::ranges::any_of(whole_.kinds, [&](const OperatorGraph& graph) {
      return std::ranges::any_of(graph.operators, [&](const Operator& op) {
        return !adapted_modules(adapters_, graph, op).empty();
      });
    });
  }

  void check_also_trained() {
    std::set<std::string_view> valid;
    if (model_.vocab_size > 0) valid = {kEmbeddingModule, kHeadModule};
    for (const Part& part : composition_of(model_).parts)
      if (part.build && !part.frozen) valid.insert(part.name);
    std::string listed;
    for (const std::string_view name : valid)
      listed += (listed.empty() ? "\"" : " or \"") + std::string(name) + "\"";
    for (const std::string& name : adapters_.also_trained)
      if (!valid.contains(name))
        add("also_trained", "has \"" + name + "\", but must list " + listed);
  }

  void check_listed_modules(const std::vector<std::string>& names, std::string_view owner) {
    for (const std::string& name : names)
      if (std::ranges::count(kAdapterTargets, name, &AdapterTarget::name) == 0)
        add("targets", "cannot select \"" + name + "\" in the modules of " + std::string(owner) +
                           ", which is an unknown name; use those of "
                           "tools/manual/models.md#composed-models");
  }

  std::string valid_names() const {
    std::string text = "use \"all_linear\", or a list of";
    std::set<std::string_view> listed;
    for (const AdapterTarget& target : kAdapterTargets)
      if (whole_.has_target(target.name, adapters_.naming) && listed.insert(target.name).second)
        text += (listed.size() == 1 ? " " : ", ") + std::string(target.name);
    return text;
  }

  void check_overlaps() {
    for (const OperatorGraph& graph : whole_.kinds)
      for (const Operator& op : graph.operators) {
        const std::vector<LinearModule> modules = adapted_modules(adapters_, graph, op);
        for (std::size_t i = 1; i < modules.size(); ++i)
          if (modules[i].first < modules[i - 1].first + modules[i - 1].count)
            return add("targets", "selects both " + std::string(modules[i - 1].name) + " and " +
                                      std::string(modules[i].name) +
                                      ", which adapt the same weights; remove one of them");
      }
  }

  const Model& model_;
  WholeModel whole_;
  const Adapters& adapters_;
  const JsonValue& given_;
  Problems& problems_;
};

}  // namespace

std::vector<LinearModule> adapted_modules(const Adapters& adapters, const OperatorGraph& graph,
                                          const Operator& op) {
  std::vector<LinearModule> modules;
  if (op.projection.kind == ProjectionKind::kNone || graph.frozen) return modules;
  for (const std::string& name : adapters.targets) {
    if (op.projection.routed && !adapters.on_experts && !names_routed_experts(name)) continue;
    for (const LinearModule& module : modules_named(name, graph, op, adapters.naming)) {
      const auto is_same = [&](const LinearModule& known) {
        return known.first == module.first && known.count == module.count;
      };
      if (std::ranges::none_of(modules, is_same))
        modules.insert(std::ranges::upper_bound(modules, module.first, {}, &LinearModule::first),
                       module);
    }
  }
  return modules;
}

std::vector<LinearModule> quantized_modules(const Adapters& adapters, const OperatorGraph& graph,
                                            const Operator& op) {
  if (adapters.base_weights == BaseWeights::kUnquantized ||
      op.projection.kind == ProjectionKind::kSharedGate ||
      op.projection.kind == ProjectionKind::kRouter)
    return {};
  // If `on_experts` is false, routed experts are not linear modules (as in Transformers 5), so
  // bitsandbytes does not quantize them. In a GPTQ checkpoint they are quantized regardless.
  if (op.projection.routed && !adapters.on_experts && !adapters.quantized_experts &&
      adapters.base_weights != BaseWeights::kGptqInt4)
    return {};
  return modules_named(kAllLinear, graph, op, adapters.naming);
}

bool is_also_trained(const Adapters& adapters, const Model& model, const OperatorGraph& graph,
                     WeightId weight) {
  const auto lists = [&](std::string_view name) {
    return std::ranges::count(adapters.also_trained, name) > 0;
  };
  if (graph.frozen || adapters.also_trained.empty()) return false;
  if (graph.weights[weight].home == WeightHome::kWordEmbedding &&
      (lists(kEmbeddingModule) || (model.tied_embeddings && lists(kHeadModule))))
    return true;
  const auto is_listed_part = [&](const Operator& op) {
    return std::ranges::any_of(composition_of(model).parts, [&](const Part& part) {
      return part.build && lists(part.name) && part.name == part_of(op);
    });
  };
  return std::ranges::any_of(graph.operators, [&](const Operator& op) {
    if (std::ranges::count(op.weights, weight) == 0) return false;
    return is_listed_part(op) || (lists(kHeadModule) && op.weights.front() == weight &&
                                  op.projection.kind == ProjectionKind::kLogits);
  });
}

Bytes quantized_size(BaseWeights format, const WeightShape& shape) {
  const std::int64_t count = shape.elements();
  const auto blocks = [&](std::int64_t length) { return (count + length - 1) / length; };
  switch (format) {
    case BaseWeights::kUnquantized:
      break;
    case BaseWeights::kNf4:
      return Bytes(blocks(2) + 4 * blocks(64));
    // Double quantization: an 8-bit scale per 64 weights, and an fp32 scale per 256 of those
    // scales.
    case BaseWeights::kNf4Double:
      return Bytes(blocks(2) + blocks(64) + 4 * blocks(std::int64_t{64} * 256));
    case BaseWeights::kInt8:
      return Bytes(count + 4 * shape.matrices * shape.rows);
    case BaseWeights::kGptqInt4:  // an fp16 scale and a 4-bit zero point for every 128 weights
      return Bytes(blocks(2) + 2 * blocks(128) + blocks(256));
  }
  return Bytes(2 * count);
}

std::int64_t trainable_parameters(const Model& model, const Training& training) {
  const Adapters* const adapters = training.adapters.get();
  if (!adapters && !has_frozen_weights(model, training)) return count_parameters(model).total;
  const WholeModel whole(model);
  const std::vector<bool> frozen = frozen_parts(model, training);
  std::int64_t sum = 0;
  // Whether the word embedding has been seen, so that a tied embedding is counted only once.
  bool has_words = false;
  for (std::size_t part = 0; part < whole.order.size(); ++part) {
    const OperatorGraph& graph = whole.kinds[whole.order[part]];
    for (WeightId id = 0; id < graph.weights.size(); ++id) {
      const Weight& weight = graph.weights[id];
      if (weight.home == WeightHome::kWordEmbedding && std::exchange(has_words, true)) continue;
      if (adapters ? is_also_trained(*adapters, model, graph, id) : !frozen[part])
        sum += weight.shape.elements();
    }
    if (!adapters) continue;
    for (const Operator& op : graph.operators) sum += adapter_parameters(*adapters, graph, op);
  }
  return sum;
}

double checkpoint_bytes(const Model& model, const Plan& plan, const Training& training,
                        const Traits& traits) {
  const bool fp32_adapters = training.adapters && traits_for(training, traits).fp32_weights;
  NumberFormats formats = training.formats;
  formats.master_weights |= fp32_adapters;
  formats.master_remainders |= implies_master_remainders(plan, training, traits);
  const std::int64_t weight =
      fp32_adapters ? 4 : std::max<std::int64_t>(size_of(training.precision), 2);
  const Optimizer& optimizer = find_optimizer(training.optimizer);
  std::int64_t state = optimizer.state_bytes_per_parameter(weight < 4 ? formats.master_bytes() : 0,
                                                           formats.has_half_moments());
  // Adafactor's sums, the scales of 8-bit moments and the second moment of the few weights that
  // Muon leaves to Adam are omitted.
  if (optimizer.update == KernelKind::kAdam8Bit) state += 2;
  if (optimizer.update == KernelKind::kMomentum) state += formats.has_half_moments() ? 2 : 4;
  const std::int64_t trained = trainable_parameters(model, training);
  const std::int64_t saved = training.adapters ? trained : count_parameters(model).total;
  return static_cast<double>(saved) * static_cast<double>(weight) +
         static_cast<double>(trained) * static_cast<double>(state);
}

FlopsByMask flops_saved_by_adapters(const Model& model, const Adapters& adapters,
                                    std::int64_t seq_len) {
  const WholeModel whole(model, seq_len);
  std::vector<AdaptedFlops> kinds;
  for (const OperatorGraph& graph : whole.kinds)
    kinds.push_back(adapted_flops(adapters, model, graph));
  const std::vector<PartWork> work = work_of_parts(model, seq_len);
  FlopsByMask saved;
  bool has_backward = false;
  for (std::size_t part = 0; part < work.size(); ++part) {
    const AdaptedFlops& flops = kinds[whole.order[part]];
    has_backward |= flops.trains;
    const Flops net(flops.frozen - 3 * flops.adapters);
    saved.full += has_backward ? net : work[part].forward * 2.0;
    saved.causal += has_backward ? net : work[part].causal_forward * 2.0;
  }
  return saved;
}

ModuleNaming module_naming(const Model& model, ModuleNaming::Rule rule) {
  ModuleNaming naming{.rule = rule, .of_model = model.modules};
  for (const Part& part : composition_of(model).parts)
    if (part.modules)
      naming.of_parts.insert(naming.of_parts.end(), part.modules->begin(), part.modules->end());
  return naming;
}

std::vector<std::string> drop_sliced_targets(const Model& model, Adapters& adapters) {
  if (adapters.naming.of_model.empty() && adapters.naming.of_parts.empty()) return {};
  const WholeModel whole(model);
  std::vector<std::string> kept, dropped;
  for (const std::string& name : adapters.targets) {
    const bool is_slice = whole.has_target(name, {}) && !whole.has_target(name, adapters.naming);
    (is_slice ? dropped : kept).push_back(name);
  }
  if (kept.empty() && dropped == Adapters().targets)
    for (const AdapterTarget& target : kAdapterTargets)
      if (target.kind == ProjectionKind::kQkv && has_module_name(model.modules, target))
        kept.emplace_back(target.name);
  if (kept.empty())
    adapters.naming.rule = ModuleNaming::Rule::kAny;
  else
    adapters.targets = std::move(kept);
  return dropped;
}

bool has_adapter_target(const Model& model, std::string_view name, ModuleNaming::Rule rule) {
  return WholeModel(model).has_target(name, module_naming(model, rule));
}

void check_adapters(const Model& model, const Adapters& adapters, const JsonValue& given,
                    Problems& problems) {
  AdapterCheck(model, adapters, given, problems).run();
}

}  // namespace stepcast
