#include "sim/apps/rl/rl/rl_costs.h"

#include "sim/base/embedded_file.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

/// The constants of the RL cost model. Each row has a JSON key, a member of RlCosts, a prior value
/// and the prior's sigma. The priors are rough estimates that regularize the fit
/// (sim/apps/rl/rl_tables/rl_fit.h). Predictions use the fitted values in data/costs.json.
constexpr RlConstant kRlConstants[] = {
    {"gemm_factor", &RlCosts::gemm_factor, 1, 0.15,
     "Factor on the profile's time of dense GEMMs in decoding"},
    {"expert_factor", &RlCosts::expert_factor, 1.2, 0.3,
     "The same factor for the GEMMs of experts"},
    {"attention_efficiency", &RlCosts::attention_efficiency, 0.8, 0.1,
     "Share of the memory bandwidth at which attention reads the KV cache"},
    {"layer_s", &RlCosts::layer, 5e-5, 0.5, "Small kernels of a layer in decoding"},
    {"moe_layer_s", &RlCosts::moe_layer, 3.4e-5, 0.5, "Their addition in an MoE layer"},
    {"layer_bytes", &RlCosts::layer_bytes, 44, 0.5,
     "Bytes that they move for each element of the hidden states"},
    {"all_reduce_s", &RlCosts::all_reduce, 6e-6, 0.5, "Latency of an all-reduce in a node"},
    {"network_all_reduce_s", &RlCosts::network_all_reduce, 2.5e-5, 0.5, "Its latency across nodes"},
    {"all_reduce_efficiency", &RlCosts::all_reduce_efficiency, 0.3, 0.3,
     "Its algorithm bandwidth, as a share of the link's"},
    {"eager_layer_s", &RlCosts::eager_layer, 0.00026, 0.4,
     "CPU time to launch a layer without CUDA graphs"},
    {"eager_tp_factor", &RlCosts::eager_tp_factor, 2.5, 0.3,
     "Factor on it with tensor parallelism"},
    {"eager_moe_factor", &RlCosts::eager_moe_factor, 1.35, 0.3, "Factor on it for MoE"},
    {"eager_adapter_factor", &RlCosts::eager_adapter_factor, 2.8, 0.3, "Factor on it for LoRA"},
    {"iteration_s", &RlCosts::iteration, 0.0008, 0.5, "CPU time of the engine for an iteration"},
    {"sequence_s", &RlCosts::sequence, 2.5e-5, 0.5, "Its addition for each running sequence"},
    {"rollout_s", &RlCosts::rollout, 3, 0.5, "Fixed time of generation"},
    {"rollout_token_s", &RlCosts::rollout_token, 2e-7, 0.5,
     "Time to collect the responses, for each token of the padded batch"},
    {"update_factor", &RlCosts::update_factor, 1.05, 0.15, "Factor on the simulated update"},
    {"forward_factor", &RlCosts::forward_factor, 1.1, 0.2,
     "Factor on the simulated forward passes"},
    {"update_microbatch_s", &RlCosts::update_microbatch, 0.025, 0.5,
     "Further time for a microbatch of the update"},
    {"forward_microbatch_s", &RlCosts::forward_microbatch, 0.013, 0.5,
     "Further time for a forward microbatch"},
    {"pass_s", &RlCosts::pass, 0.6, 0.5, "Fixed time of each phase of the trainer"},
    {"pass_token_s", &RlCosts::pass_token, 1e-7, 0.5,
     "Time to distribute its data, for each token of the padded batch"},
    {"offload_bytes_per_s", &RlCosts::offload_bandwidth, 9e9, 0.4,
     "Rate at which a GPU's state moves to or from the host"},
    {"reference_bytes_per_s", &RlCosts::reference_bandwidth, 5e10, 0.4,
     "Rate at which FSDP loads the reference for each microbatch"},
    {"sync_s", &RlCosts::sync, 1.8, 0.5, "Fixed time of weight synchronization"},
    {"sync_bytes_per_s", &RlCosts::sync_bandwidth, 9e9, 0.4,
     "Its rate for an engine of one GPU; it grows with the root of `tp`"},
    {"sync_sigma", &RlCosts::sync_sigma, 0.6, 0,
     "Standard deviation of the logarithm of the error of synchronization"},
    {"generation_sigma", &RlCosts::generation_sigma, 0.35, 0, "The same for generation"},
    {"forward_sigma", &RlCosts::forward_sigma, 0.4, 0, "The same for log-probabilities"},
    {"update_sigma", &RlCosts::update_sigma, 0.3, 0, "The same for the update"},
    {"phase_correlation", &RlCosts::phase_correlation, 0.5, 0,
     "Correlation of the errors of two phases of a run"},
    {"run_correlation", &RlCosts::run_correlation, 0.7, 0,
     "Correlation of a phase's errors in two runs of one team, model and GPU"},
};

constexpr EmbeddedFile kRlCostFiles[] = {
#include "rl_costs.inc"
};

/// Returns the range allowed for a user's override of `constant`. It is wide, and meant only to
/// reject absurd input.
NumberRange allowed_range_of(const RlConstant& constant) {
  constexpr double kMaxCostFactor = 1000, kMaxSigmaFactor = 10;
  const bool is_divisor = constant.key.ends_with("_per_s") || constant.key.ends_with("efficiency");
  const double min = is_divisor ? constant.prior / kMaxCostFactor : 0;
  if (constant.key.ends_with("correlation")) return {.min = min, .max = 1};
  const double factor = constant.sigma > 0 ? kMaxCostFactor : kMaxSigmaFactor;
  return {.min = min, .max = constant.prior * factor};
}

}  // namespace

std::span<const RlConstant> rl_constants() { return kRlConstants; }

RlCosts shipped_rl_costs(const std::string& without) {
  static const JsonValue file = kRlCostFiles[0].parsed();
  RlCosts costs;
  for (const RlConstant& constant : kRlConstants) costs.*constant.member = constant.prior;
  Problems problems;
  read_rl_costs(file.member("without")->member(without).value_or(*file.member("costs")), problems,
                costs);
  problems.raise_if_any();
  return costs;
}

void read_rl_costs(const JsonValue& value, Problems& problems, RlCosts& costs) {
  Fields fields(value, problems);
  for (const RlConstant& constant : kRlConstants) {
    const NumberRange range = allowed_range_of(constant);
    costs.*constant.member = fields.number(constant.key, range, costs.*constant.member);
  }
  fields.finish();
}

void write_rl_costs(JsonWriter& json, const RlCosts& costs, JsonWriter::Layout layout) {
  json.begin_object(layout);
  for (const RlConstant& constant : kRlConstants)
    json.member(constant.key,
                number_of<double>(number_text(costs.*constant.member, 4)).value_or(0));
  json.end_object();
}

}  // namespace stepcast
