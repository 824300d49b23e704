// Reads a models/*.json object; tools/manual/models.md describes the keys.

#include "sim/base/copy_json.h"
#include "sim/base/json_writer.h"
#include "sim/model/composition.h"
#include "sim/model/huggingface/huggingface.h"
#include "sim/model/model_fields.h"

namespace stepcast {
namespace {

void check_positions(Fields& fields, const Model& model) {
  const bool learned = model.position_embedding == PositionEmbedding::kLearned;
  if (learned && model.max_positions == 0)
    fields.reject("max_positions",
                  "must be at least 1 with learned position embeddings; set it to the longest "
                  "sequence length, or choose another position_embedding (rotary, alibi, none)");
  if (!learned && model.max_positions > 0)
    fields.reject("max_positions",
                  "= " + std::to_string(model.max_positions) +
                      " applies only to learned position embeddings; leave it out, or set "
                      "position_embedding to \"learned\"");
}

void check_head(Fields& fields, const Model& model) {
  if (model.masked_token_fraction < 1 && !model.mlm_head)
    fields.reject("masked_token_fraction",
                  "requires a masked-LM head; set mlm_head to true, or remove the field");
  if (model.num_labels > 0 && (model.tied_embeddings || model.more_predictions > 0))
    fields.reject("num_labels",
                  "replaces the logits over the vocabulary; set tied_embeddings to false, and "
                  "leave out mtp_num_layers");
  if (model.nsp_head && !model.pooler)
    fields.reject("nsp_head", "= true reads the pooler's output; set pooler to true as well");
  if (model.causal && (model.pooler || model.mlm_head))
    fields.reject(model.pooler ? "pooler" : "mlm_head",
                  "= true requires a bidirectional model; set causal to false, or leave it out");
}

}  // namespace

Model read_model(JsonValue value, Problems& problems, bool may_describe) {
  const std::size_t problems_before = problems.all().size();
  const auto is_valid = [&] { return problems.all().size() == problems_before; };
  const bool is_composed = value.member("parts").has_value();
  const bool is_config = !is_composed && is_huggingface_config(value);
  Fields fields(is_config ? text_part(value) : value, problems);
  Model model;
  if (is_config) {
    model = read_huggingface_model(value, fields, problems, may_describe);
  } else if (is_composed) {
    model.name = fields.text("name");
    fields.text("source", "");
    if (const auto parts = fields.required_child("parts"))
      read_composition(*parts, fields, model, problems);
  } else {
    read_model_fields(model_fields(), fields, problems, model);
  }
  if (!is_config) fields.finish();
  // Comparing values that were not understood would only add noise.
  if (is_valid() && !is_composed) {
    check_layer_fields(fields, model);
    check_positions(fields, model);
    check_head(fields, model);
  }
  try {
    if (is_valid()) count_parameters(model);
  } catch (const Error& error) {
    fields.reject("", error.what());
  }
  return model;
}

void write_model(JsonWriter& json, const Model& model) {
  if (const auto& text = composition_of(model).text_model) return write_model(json, *text);
  json.begin_object();
  if (model.composition) {
    json.member("name", model.name);
    json.key("parts");
    copy_json(json, *model.composition->written);
    write_tasks(json, *model.composition);
    return json.end_object();
  }
  write_fields(model_fields(), json, model);
  json.end_object();
}

}  // namespace stepcast
