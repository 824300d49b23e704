// Applies LoRA to a model: determines which modules get an adapter and which weights are trained or
// quantized, and computes the resulting parameter and FLOP counts.
#pragma once

#include <cstdint>
#include <string_view>
#include <vector>

#include "sim/base/json_fields.h"
#include "sim/model/operators.h"
#include "sim/model/part_work.h"
#include "sim/plan/adapters.h"
#include "sim/plan/plan.h"

namespace stepcast {

/// The slice of a possibly fused linear operator that corresponds to one PyTorch module, such as
/// `k_proj` within the QKV projection.
struct LinearModule {
  std::string name;
  std::int64_t first = 0, count = 0;  ///< the range of output features on this rank
};

/// Returns the PyTorch modules within the possibly fused linear operator `op` that get a LoRA
/// adapter, ordered by their position in its output.
std::vector<LinearModule> adapted_modules(const Adapters& adapters, const OperatorGraph& graph,
                                          const Operator& op);

/// Returns the modules of `op` whose weights are stored quantized. With quantized base weights,
/// these are the modules that the target `all_linear` selects. Routers, gates of shared experts and
/// the output matrix are never quantized.
std::vector<LinearModule> quantized_modules(const Adapters& adapters, const OperatorGraph& graph,
                                            const Operator& op);

/// Returns whether `adapters.also_trained` selects `weight`, so that it is trained along with the
/// LoRA adapters instead of being frozen.
bool is_also_trained(const Adapters& adapters, const Model& model, const OperatorGraph& graph,
                     WeightId weight);

/// Returns the size of a weight of `shape` in the quantized `format`, including its scales. For an
/// MoE weight, the size covers the matrices of all experts in `shape`.
Bytes quantized_size(BaseWeights format, const WeightShape& shape);

/// Returns the number of parameters that the optimizer updates. With LoRA, it counts the adapters
/// and the modules in `also_trained`. Otherwise it counts all parameters that are not frozen.
std::int64_t trainable_parameters(const Model& model, const Training& training);

/// Returns the size in bytes of a checkpoint, which holds the weights and the optimizer state. A
/// LoRA checkpoint includes only the trained weights.
double checkpoint_bytes(const Model& model, const Plan& plan, const Training& training,
                        const Traits& traits);

/// Returns the FLOPs per sequence that LoRA saves relative to full training, whose FLOPs are three
/// times those of the forward pass. Frozen matrices need no weight gradient and layers before the
/// first adapter need no backward pass, but the adapters add their own GEMMs.
FlopsByMask flops_saved_by_adapters(const Model& model, const Adapters& adapters,
                                    std::int64_t seq_len);

ModuleNaming module_naming(const Model& model, ModuleNaming::Rule rule);

/// Removes the targets that are only a slice of a fused module, which PEFT does not match, and
/// returns them. The default targets become the fused QKV module, as in PEFT. If no target would
/// remain, all are kept as separate modules, under the rule kAny.
std::vector<std::string> drop_sliced_targets(const Model& model, Adapters& adapters);

/// Returns whether the LoRA target name `name` matches any module of the model.
bool has_adapter_target(const Model& model, std::string_view name, ModuleNaming::Rule rule);

/// Adds a problem for every module name in `adapters` that the model lacks, or that selects weights
/// twice. `given` is the JSON from which `adapters` was read, and locates the errors.
void check_adapters(const Model& model, const Adapters& adapters, const JsonValue& given,
                    Problems& problems);

}  // namespace stepcast
