#include "sim/plan/adapted_model.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <numeric>
#include <set>
#include <string>
#include <utility>

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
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

/// Mixtral's names of the matrices of routed experts.
constexpr std::string_view kMixtralNames = "w1 w2 w3";

/// The usual modules of each kind of matrix, in the form of Projection::names.
constexpr std::pair<ProjectionKind, std::string_view> kUsualModules[] = {
    {ProjectionKind::kQkv,
     "q_proj:0 k_proj:1 v_proj:2 | qkv_proj query_key_value c_attn linear_qkv | query:0 key:1 "
     "value:2 W_pack Wqkv wqkv qkv"},
    {ProjectionKind::kAttentionOutput,
     "o_proj | c_proj linear_proj | wo dense projection_layer proj out_proj"},
    {ProjectionKind::kQueryDown, "q_a_proj | linear_q_down_proj"},
    {ProjectionKind::kKeyValueDown, "kv_a_proj_with_mqa | linear_kv_down_proj"},
    {ProjectionKind::kKeyValueUp, "kv_b_proj | linear_kv_up_proj"},
    {ProjectionKind::kGateUp,
     "gate_proj:0 up_proj:1 | w1:0 w3:1 gate_up_proj linear_fc1 | dense_h_to_4h input_linear"},
    {ProjectionKind::kUp,
     "up_proj | c_fc linear_fc1 | dense_h_to_4h fc1 mlp.0 linear_1 linear in_proj input_proj "
     "merging_layer embedding_projection"},
    {ProjectionKind::kDown,
     "down_proj | w2 c_proj linear_fc2 | dense_4h_to_h output_linear fc2 mlp.2 linear_2"},
    {ProjectionKind::kRouter, "| router | wg"},
    {ProjectionKind::kSharedGate, "shared_expert_gate"},
    {ProjectionKind::kLogits, "| lm_head"}};

struct AdapterTarget {
  enum class Use : std::uint8_t { kInAllLinear, kByName, kWhereListed, kRenamed };
  std::string_view name;
  Use use{};
  int first = kAllSections, last = kAllSections;  ///< the sections of the matrix that it spans

  bool spans_same(const AdapterTarget& other) const {
    return first == other.first && last == other.last;
  }
};

/// Parses a word of Projection::names, such as "q_proj:0-1".
AdapterTarget target_of(std::string_view word, AdapterTarget::Use use) {
  AdapterTarget target{take_until(':', word), use};
  target.first = number_of<int>(take_until('-', word)).value_or(kAllSections);
  target.last = number_of<int>(word).value_or(target.first);
  return target;
}

/// Returns the modules of `projection`. An entry "w_in=up_proj:0" of Model::modules adds the module
/// w_in to the matrix that holds up_proj.
std::vector<AdapterTarget> targets_of(const Projection& projection, const ModuleNaming& naming) {
  using enum AdapterTarget::Use;
  std::string_view groups = projection.names;
  for (const auto& [kind, names] : kUsualModules)
    if (groups.empty() && kind == projection.kind) groups = names;
  std::vector<AdapterTarget> targets;
  for (const AdapterTarget::Use use : {kInAllLinear, kByName, kWhereListed})
    for (std::string_view words = take_until('|', groups); !words.empty();)
      if (const std::string_view word = take_until(' ', words); !word.empty())
        targets.push_back(target_of(word, use));
  const std::vector<AdapterTarget> known = targets;
  for (std::string_view entry : naming.of_model) {
    const std::string_view name = take_until('=', entry);
    if (AdapterTarget other = target_of(entry, kRenamed);
        std::ranges::contains(known, other.name, &AdapterTarget::name)) {
      other.name = name;
      targets.push_back(other);
    }
  }
  return targets;
}

bool has_module_name(const std::vector<std::string>& names, const AdapterTarget& target) {
  return target.use == AdapterTarget::Use::kRenamed || std::ranges::contains(names, target.name);
}

/// Returns those of `targets` that Model::modules lists. If two names cover the same weights, the
/// first counts: StarCoder2 has o_proj, so its c_proj is only in the MLP.
std::vector<const AdapterTarget*> own_modules(const ModuleNaming& naming,
                                              const std::vector<AdapterTarget>& targets) {
  std::vector<const AdapterTarget*> own;
  for (const AdapterTarget& target : targets)
    if (has_module_name(naming.of_model, target) &&
        !std::ranges::contains(own, target.first, &AdapterTarget::first))
      own.push_back(&target);
  return own;
}

/// Returns whether the LoRA target `name` selects the module `target` in `op`.
bool selects_module(std::string_view name, const AdapterTarget& target, const Operator& op,
                    const std::vector<const AdapterTarget*>& own, const ModuleNaming& naming) {
  using enum ModuleNaming::Rule;
  using enum AdapterTarget::Use;
  if (name != kAllLinear && name != target.name) return false;
  if (op.projection.modules) return std::ranges::contains(*op.projection.modules, target.name);
  const bool is_own = std::ranges::count(own, &target) > 0;
  const bool is_like_llama = own.empty() || naming.rule == kAny;
  if (name == kAllLinear) return is_like_llama ? target.use == kInAllLinear : is_own;
  if (is_own || (is_like_llama && target.use == kInAllLinear)) return true;

  // The name is that of another family or framework, unless the model has it somewhere else.
  if (target.use >= kWhereListed ||
      (is_listed(target.name, kMixtralNames) && !op.projection.routed))
    return false;
  if (naming.rule == kAny || op.projection.routed) return true;
  if (has_module_name(naming.of_model, target) || has_module_name(naming.of_parts, target))
    return false;
  const auto has_same_weights = [&](const AdapterTarget* other) {
    return other->spans_same(target);
  };
  return own.empty() || (naming.rule == kSameWeights && std::ranges::any_of(own, has_same_weights));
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
  if (op.projection.kind == ProjectionKind::kNone) return modules;
  const WeightShape& matrix = graph.weights[op.weights.front()].shape;
  std::vector<std::int64_t> sections = matrix.joined;
  if (sections.empty())
    sections = op.projection.kind == ProjectionKind::kGateUp
                   ? std::vector{matrix.rows / 2, matrix.rows / 2}
                   : std::vector{matrix.rows};
  const std::vector<AdapterTarget> targets = targets_of(op.projection, naming);
  const auto own =
      op.projection.routed ? std::vector<const AdapterTarget*>() : own_modules(naming, targets);
  const auto before = [&](int section) {
    return std::reduce(sections.begin(), sections.begin() + section);
  };
  for (const AdapterTarget& target : targets) {
    // A matrix may lack its last section, as that of KDA lacks a low-rank output gate.
    if (!selects_module(name, target, op, own, naming) || target.last >= std::ssize(sections) ||
        target.last < target.first)
      continue;
    if (target.first < 0)
      modules.push_back({std::string(target.name), 0, matrix.rows});
    else
      modules.push_back({std::string(target.name), before(target.first),
                         before(target.last + 1) - before(target.first)});
  }
  return modules;
}

/// Returns whether the target `name` explicitly refers to routed experts, by the "experts." prefix
/// or by one of Mixtral's expert module names.
bool names_routed_experts(std::string_view name, const ModuleNaming& naming) {
  const auto renames = [&](std::string_view entry) {
    return take_until('=', entry) == name && !entry.empty();
  };
  return name.starts_with(kRoutedPrefix) ||
         (is_listed(name, kMixtralNames) && std::ranges::none_of(naming.of_model, renames));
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

  /// Returns every name of a linear module, the usual ones first.
  std::vector<std::string> module_names(const ModuleNaming& naming) const {
    std::vector<std::string> names;
    for (const bool is_usual : {true, false})
      for (const OperatorGraph& graph : kinds)
        for (const Operator& op : graph.operators)
          for (const AdapterTarget& target : targets_of(op.projection, naming))
            if ((!is_usual || target.use == AdapterTarget::Use::kInAllLinear) &&
                !std::ranges::contains(names, target.name))
              names.emplace_back(target.name);
    return names;
  }

  std::vector<OperatorGraph> kinds;
  std::vector<std::uint32_t> order;
};

std::int64_t adapter_parameters(const Adapters& adapters, const OperatorGraph& graph,
                                const Operator& op) {
  std::int64_t sum = 0;
  for (const LinearModule& module : adapted_modules(adapters, graph, op)) {
    const WeightShape& matrix = graph.weights[op.weights.front()].shape;
    const std::int64_t inputs = op.projection.continues_module ? 0 : matrix.columns;
    sum += matrix.matrices * adapters.rank * (inputs + module.count);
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
    if (problems_.empty() && !adapts_any_module(false))
      add("targets",
          "selects only routed experts, but on_experts is false; write \"experts.\" before the "
          "names, or add other modules");
    if (problems_.empty() && is_layer_stack(model_) && !adapts_any_module(true))
      add("targets", "selects only the indexer, which the loss does not train; add other modules");
  }

 private:
  void add(const char* field, std::string message) {
    const std::optional<JsonValue> value = given_.member(field);
    problems_.add(value ? value->problem(std::move(message))
                        : given_.problem("by default " + message));
  }

  bool adapts_any_module(bool with_input_gradient) const {
    return std::ranges::any_of(whole_.kinds, [&](const OperatorGraph& graph) {
      return std::ranges::any_of(graph.operators, [&](const Operator& op) {
        return !(with_input_gradient && op.inputs.empty()) &&
               !adapted_modules(adapters_, graph, op).empty();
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
    if (names.empty()) return;
    std::vector<std::string> known = whole_.module_names({});
    for (const auto& [kind, usual] : kUsualModules)
      for (const AdapterTarget& target : targets_of({kind}, {})) known.emplace_back(target.name);
    for (const std::string& name : names)
      if (!name.contains('=') && !name.starts_with("in_proj_") &&
          !std::ranges::contains(known, name))
        add("targets", "cannot select \"" + name + "\" in the modules of " + std::string(owner) +
                           ", which is an unknown name; use those of "
                           "tools/manual/models.md#composed-models");
  }

  std::string valid_names() const {
    std::vector<std::string> names = whole_.module_names(adapters_.naming);
    std::erase_if(
        names, [&](const std::string& name) { return !whole_.has_target(name, adapters_.naming); });
    return fmt::format("use \"all_linear\", or a list of {}", fmt::join(names, ", "));
  }

  void check_overlaps() {
    for (const OperatorGraph& graph : whole_.kinds)
      for (const Operator& op : graph.operators) {
        const std::vector<LinearModule> modules = adapted_modules(adapters_, graph, op);
        for (std::size_t i = 1; i < modules.size(); ++i)
          if (modules[i].first < modules[i - 1].first + modules[i - 1].count)
            return add("targets", "selects both " + modules[i - 1].name + " and " +
                                      modules[i].name +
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
    if (op.projection.routed && !adapters.on_experts &&
        !names_routed_experts(name, adapters.naming))
      continue;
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
    for (const AdapterTarget& target : targets_of({ProjectionKind::kQkv}, adapters.naming))
      if (has_module_name(model.modules, target)) kept.emplace_back(target.name);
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
