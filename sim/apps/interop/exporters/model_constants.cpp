#include "sim/apps/interop/exporters/model_constants.h"

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/model/huggingface/huggingface.h"
#include "sim/model/model_fields.h"
#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// Looks up each of the space-separated `keys` in `object`, and returns the first value that is a
/// positive number.
std::optional<double> positive_constant(const JsonValue& object, std::string_view keys) {
  for (const std::string& key : split_at(keys, " "))
    if (const auto value = object.member(key); value && value->as_number().value_or(0) > 0)
      return value->as_number();
  return std::nullopt;
}

RopeScaling rope_scaling_in(const JsonValue& rope) {
  RopeScaling scaling;
  for (const char* key : {"type", "rope_type"})
    if (const auto type = rope.member(key)) scaling.type = type->as_string().value_or("");
  if (scaling.type.empty() || scaling.type == "default") return {};
  for (const auto& [key, field] :
       {std::pair("factor", &RopeScaling::factor),
        std::pair("original_max_position_embeddings", &RopeScaling::original_positions),
        std::pair("low_freq_factor", &RopeScaling::low_freq_factor),
        std::pair("high_freq_factor", &RopeScaling::high_freq_factor),
        std::pair("beta_fast", &RopeScaling::beta_fast),
        std::pair("beta_slow", &RopeScaling::beta_slow), std::pair("mscale", &RopeScaling::mscale),
        std::pair("mscale_all_dim", &RopeScaling::mscale_all_dim)})
    scaling.*field = positive_constant(rope, key).value_or(scaling.*field);
  return scaling;
}

void read_rope_constants(const JsonValue& object, ModelConstants& constants) {
  if (const auto theta = positive_constant(object, "rope_theta rotary_emb_base"))
    constants.rope_theta = theta;
  if (const auto fraction = positive_constant(object, "partial_rotary_factor rotary_pct"))
    constants.rotary_fraction = *fraction;
}

/// Writes `rope` without the constants that a model file has at its top level.
void write_rope_scaling(JsonWriter& json, const JsonValue& rope) {
  json.key("rope_scaling");
  json.begin_object();
  for (const std::string& key : rope.keys()) {
    if (key == "rope_theta" || key == "partial_rotary_factor") continue;
    json.key(key);
    copy_json(json, *rope.member(key));
  }
  json.end_object();
}

}  // namespace

ModelConstants read_model_constants(const std::string& config) {
  ModelConstants constants;
  if (config.empty()) return constants;
  const JsonValue text = text_part(parse_json(config, "config.json").root());
  read_rope_constants(text, constants);
  // Check both keys, because Transformers 5 stores the RoPE base and scaling in rope_parameters,
  // whereas older versions use rope_scaling.
  for (const char* key : {"rope_scaling", "rope_parameters"})
    if (const auto rope = text.member(key); rope && rope->is_object()) {
      read_rope_constants(*rope, constants);
      constants.scaling = rope_scaling_in(*rope);
    }
  if (text.member("rope_local_base_freq")) constants.rope_theta.reset();
  constants.norm_epsilon = positive_constant(
      text, "rms_norm_eps layer_norm_eps layer_norm_epsilon norm_eps norm_epsilon");
  constants.aux_loss_coefficient = positive_constant(text, "router_aux_loss_coef aux_loss_alpha");
  constants.routed_scaling_factor = positive_constant(text, "routed_scaling_factor");
  if (const auto normalizes = text.member("norm_topk_prob"))
    constants.normalizes_top_k = normalizes->as_boolean();
  if (const auto name = text.member("name"); name && !is_huggingface_config(text))
    constants.model_name = name->as_string().value_or("");
  return constants;
}

std::string model_file_with_constants(const Model& model, const JsonValue& source) {
  JsonWriter json;
  if (!is_layer_stack(model)) {
    write_model(json, model);
    return json.text();
  }
  const ModelConstants constants = read_model_constants(json_or_text(source));
  json.begin_object();
  write_fields(model_fields(), json, model);
  if (constants.rope_theta) json.member("rope_theta", *constants.rope_theta);
  for (const char* key : {"rope_parameters", "rope_scaling"})
    if (const auto rope = text_part(source).member(key);
        rope && rope->is_object() && !constants.scaling.type.empty()) {
      write_rope_scaling(json, *rope);
      break;
    }
  if (constants.rotary_fraction < 1)
    json.member("partial_rotary_factor", constants.rotary_fraction);
  if (constants.norm_epsilon) json.member("norm_epsilon", *constants.norm_epsilon);
  json.end_object();
  return json.text();
}

std::string rope_origin_text(const ModelConstants& constants) {
  if (!constants.rope_theta || constants.model_name.empty()) return "";
  return "RoPE has the settings of " + constants.model_name +
         "; a checkpoint derived from it may have others.";
}

std::string rope_scaling_text(const RopeScaling& scaling) {
  return scaling.type + " scaling of RoPE" +
         (scaling.factor != 1 ? " by a factor of " + number_text(scaling.factor) : "");
}

}  // namespace stepcast
