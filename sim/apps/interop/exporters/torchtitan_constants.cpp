#include "sim/apps/interop/exporters/torchtitan_constants.h"

#include "sim/apps/interop/exporters/model_constants.h"
#include "sim/apps/interop/exporters/python_parts.h"
#include "sim/base/quantity_text.h"

namespace stepcast {
namespace {

std::string flavor_assignment(std::string_view attribute, double value) {
  return "flavor." + std::string(attribute) + " = " + number_text(value) + "\n";
}

/// Appends to `code` the Python statements that configure RoPE scaling, and returns whether they
/// reproduce `scaling` exactly. torchtitan's llama3 and deepseek_v3 scale RoPE by default, so if
/// the model does not use their kind of scaling, the statements disable it with a factor of 1.
bool add_titan_rope_scaling(std::string& code, std::string_view family, const RopeScaling& scaling,
                            std::int64_t seq_len) {
  const bool is_llama = family == "llama3";
  if (family == "qwen3") return scaling.type.empty();
  if (scaling.type != (is_llama ? "llama3" : "yarn") || scaling.original_positions == 0) {
    code += flavor_assignment(is_llama ? "rope_scaling_args.scaling_factor" : "rope_factor", 1);
    return scaling.type.empty();
  }
  if (is_llama) {
    code += flavor_assignment("rope_scaling_args.scaling_factor", scaling.factor) +
            flavor_assignment("rope_scaling_args.low_freq_factor", scaling.low_freq_factor) +
            flavor_assignment("rope_scaling_args.high_freq_factor", scaling.high_freq_factor) +
            flavor_assignment("rope_scaling_args.original_max_position_embeddings",
                              scaling.original_positions);
    return true;
  }
  code += flavor_assignment("rope_factor", scaling.factor) +
          flavor_assignment("original_seq_len", scaling.original_positions) +
          flavor_assignment("beta_fast", scaling.beta_fast) +
          flavor_assignment("beta_slow", scaling.beta_slow) +
          flavor_assignment("mscale", scaling.mscale_all_dim);
  // The export is exact only under these two conditions, because torchtitan applies YaRN only
  // beyond the original context length and has a single setting for mscale and mscale_all_dim.
  return static_cast<double>(seq_len) > scaling.original_positions &&
         scaling.mscale == scaling.mscale_all_dim;
}

TitanConstants release_constants(const Scenario& scenario, const TitanModel& titan,
                                 const ModelConstants& constants) {
  const std::string family(titan.name);
  TitanConstants result;
  result.code = "\nfrom torchtitan.models import " + family + "\n\nflavor = " + family +
                ".get_train_spec().model_args[\"" + std::string(titan.flavor) + "\"]\n" +
                flavor_assignment("rope_theta", constants.rope_theta.value());
  if (constants.norm_epsilon) result.code += flavor_assignment("norm_eps", *constants.norm_epsilon);
  if (!add_titan_rope_scaling(result.code, family, constants.scaling, scenario.training.seq_len))
    result.to_set.push_back("The model's " + rope_scaling_text(constants.scaling) +
                            ": torchtitan's " + family + " does not reproduce it.");
  if (constants.rotary_fraction < 1)
    result.to_set.emplace_back(
        "The model's partial_rotary_factor: torchtitan has no such setting.");
  return result;
}

}  // namespace

TitanConstants titan_constants(const Scenario& scenario, TitanVersion version,
                               const LaunchOptions& options) {
  const TitanModel titan = find_titan_model(scenario.model, version).value();
  const ModelConstants constants = read_model_constants(options.model_config);
  const bool is_release = version == TitanVersion::kRelease;
  TitanConstants result;
  if (is_release && constants.rope_theta)
    result = release_constants(scenario, titan, constants);
  else if (constants.rope_theta)
    result.to_set.push_back(
        "RoPE and the epsilon of the norms are those of torchtitan's " + std::string(titan.name) +
        "; the model has a base of " + number_text(*constants.rope_theta, 15) +
        (constants.scaling.type.empty() ? "" : " with " + rope_scaling_text(constants.scaling)) +
        (constants.norm_epsilon ? ", and an epsilon of " + number_text(*constants.norm_epsilon)
                                : "") +
        ".");
  else if (!options.dataset.empty() || !options.checkpoint.empty())
    result.to_set.push_back(
        "The base and the scaling of RoPE, and the epsilon of the norms: they are those of "
        "torchtitan's " +
        std::string(titan.name) + "; compare them with the model's config.json.");
  if (options.dataset.empty() || !scenario.model.experts.are_used() || titan.name != "qwen3")
    return result;
  if (is_release) result.code += python_part("torchtitan_flavor:qwen_balancing");
  result.to_set.emplace_back(
      is_release ? "The conversion of the result: a bias balances the experts, and Qwen3 in "
                   "Transformers has no such bias."
                 : "The load balancing of the experts: check that torchtitan's qwen3 has it.");
  return result;
}

}  // namespace stepcast
