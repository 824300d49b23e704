#include "sim/apps/interop/exporters/trainer_images.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/exporters/python_parts.h"
#include "sim/base/copy_json.h"
#include "sim/base/json_writer.h"
#include "sim/frameworks/framework_check.h"
#include "sim/model/vision_tower.h"

namespace stepcast {
namespace {

/// Looks up the dimensions of a vision tower by component ("pixels", "vision" or "projector") and
/// key.
class TowerSizes {
 public:
  explicit TowerSizes(const Model& model) : tower_(*model.vision) {}

  std::int64_t of(const char* part, const char* key, std::int64_t otherwise = 1) const {
    const auto value = find(part, key);
    if (value && value->is_array() && !value->elements().empty())
      return value->elements().back().as_integer().value_or(otherwise);
    return value ? value->as_integer().value_or(otherwise) : otherwise;
  }
  /// Returns the integer `key` from the description of Qwen2.5-VL's window-attention layers, which
  /// is the first "layers" entry of the vision encoder. Returns 1 if the key is absent.
  std::int64_t of_windows(const char* key) const {
    const auto runs = find("vision", "layers");
    const auto value =
        runs && !runs->elements().empty() ? runs->elements().front().member(key) : std::nullopt;
    return value ? value->as_integer().value_or(1) : 1;
  }

 private:
  std::optional<JsonValue> find(const char* part, const char* key) const {
    return member_at(tower_, std::string("parts.") + part + "." + key);
  }

  JsonValue tower_;
};

std::int64_t side_of_square(std::int64_t area) {
  return std::max<std::int64_t>(std::llround(std::sqrt(area)), 1);
}

/// Writes the JSON array `key` with `count` zero-based layer indices, one for every `period`-th
/// layer. For example, a period of 8 gives [7, 15, 23, ...].
void write_every_nth_layer(JsonWriter& json, const char* key, std::int64_t period,
                           std::int64_t count) {
  json.key(key);
  json.begin_array(JsonWriter::Layout::kOneLine);
  for (std::int64_t i = 1; i <= count; ++i) json.value(i * period - 1);
  json.end_array();
}

void write_qwen_tower(JsonWriter& json, const TowerSizes& tower) {
  json.member("depth", tower.of("vision", "num_layers"));
  json.member("num_heads", tower.of("vision", "num_heads"));
  json.member("out_hidden_size", tower.of("projector", "widths"));
  json.member("spatial_merge_size", side_of_square(tower.of("projector", "merge")));
}

void write_qwen2_5_tower(JsonWriter& json, const TowerSizes& tower) {
  write_qwen_tower(json, tower);
  json.member("window_size", side_of_square(tower.of_windows("attention_chunk_size")) *
                                 tower.of("pixels", "patch"));
  const std::int64_t period = tower.of_windows("count") + 1;
  write_every_nth_layer(json, "fullatt_block_indexes", period,
                        tower.of("vision", "num_layers") / period);
}

void write_qwen3_tower(JsonWriter& json, const TowerSizes& tower) {
  write_qwen_tower(json, tower);
  json.member("num_position_embeddings", tower.of("pixels", "max_positions"));
  const std::int64_t branches = tower.of("projector", "side_branches", 0);
  write_every_nth_layer(json, "deepstack_visual_indexes",
                        tower.of("vision", "num_layers") / (branches + 1), branches);
}

void write_siglip_tower(JsonWriter& json, const TowerSizes& tower) {
  json.member("num_hidden_layers", tower.of("vision", "num_layers"));
  json.member("num_attention_heads", tower.of("vision", "num_heads"));
  json.member("image_size", tower.of("pixels", "image"));
  json.member("vision_use_head", false);
}

struct VisionLanguageClass {
  std::string_view text_type, model_type;
  void (*write_tower)(JsonWriter& json, const TowerSizes& tower);
};
constexpr VisionLanguageClass kVisionLanguageClasses[] = {
    {"qwen2", "qwen2_5_vl", write_qwen2_5_tower},
    {"qwen3", "qwen3_vl", write_qwen3_tower},
    {"qwen3_moe", "qwen3_vl_moe", write_qwen3_tower},
    {"qwen3_5_text", "qwen3_5", write_qwen3_tower},
    {"qwen3_5_moe_text", "qwen3_5_moe", write_qwen3_tower},
    {"gemma3_text", "gemma3", write_siglip_tower}};

void write_text_config(JsonWriter& json, const JsonValue& text, const Model& model) {
  json.key("text_config");
  json.begin_object();
  for (const std::string& key : text.keys()) {
    if (key == "model_type") continue;
    json.key(key);
    copy_json(json, *text.member(key));
  }
  // Qwen2.5-VL uses multimodal RoPE, so write mrope_section, which divides each head's dimension
  // pairs among time, height and width.
  if (text.member("model_type")->as_string() == "qwen2") {
    const std::int64_t pairs = model.head_dim / 2, spatial = pairs * 3 / 8;
    json.key("rope_parameters");
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("rope_type", "default");
    json.key("mrope_section");
    json.begin_array();
    for (const std::int64_t section : {pairs - 2 * spatial, spatial, spatial}) json.value(section);
    json.end_array();
    json.end_object();
  }
  json.end_object();
}

std::string wrapper_config(const VisionLanguageClass& type, const Scenario& scenario,
                           const JsonValue& text) {
  const Model& model = text_model_of(scenario.model);
  const TowerSizes tower(model);
  const bool is_gemma = type.model_type == "gemma3";
  JsonWriter json;
  json.begin_object();
  json.member("model_type", type.model_type);
  json.member("tie_word_embeddings", model.tied_embeddings);
  json.member(is_gemma ? "image_token_index" : "image_token_id", model.vocab_size - 2);
  json.member(is_gemma ? "mm_tokens_per_image" : "video_token_id",
              is_gemma ? image_size_of(scenario.model).tokens : model.vocab_size - 1);
  write_text_config(json, text, model);
  json.key("vision_config");
  json.begin_object();
  json.member("hidden_size", tower.of("vision", "hidden_size"));
  json.member("intermediate_size", tower.of("vision", "ffn_hidden_size"));
  json.member("patch_size", tower.of("pixels", "patch"));
  type.write_tower(json, tower);
  json.end_object();
  json.end_object();
  return json.text();
}

bool has_the_same_tower(const std::string& config, const Scenario& scenario) {
  Problems problems;
  const Model model = read_model(parse_json(config, "config.json").root(), problems);
  if (!problems.empty() || !model.vision) return false;
  const Model whole = with_images(model, *scenario.training.images, problems);
  return problems.empty() &&
         count_parameters(whole).total == count_parameters(scenario.model).total &&
         forward_flops_per_sequence(whole, 1) == forward_flops_per_sequence(scenario.model, 1);
}

}  // namespace

std::string vision_language_config(const Scenario& scenario, const std::string& text_config) {
  const auto document = parse_json(text_config, "config.json");
  for (const VisionLanguageClass& type : kVisionLanguageClasses) {
    if (document.root().member("model_type")->as_string() != type.text_type) continue;
    std::string config = wrapper_config(type, scenario, document.root());
    if (has_the_same_tower(config, scenario)) return config;
  }
  throw Error(ErrorKind::kUnsupported,
              {{.file = scenario.file,
                .path = "training.images",
                .message = ": only the towers of Qwen2.5-VL, Qwen3-VL, Qwen3.5 and Gemma 3 are "
                           "exported; --images 0 trains the text model",
                .unsupported = true}});
}

std::string random_images(const Scenario& scenario) {
  const ImageSize size = image_size_of(scenario.model);
  return python_part("trainer_data:images",
                     {{"__IMAGES__", std::to_string(scenario.training.images->count)},
                      {"__IMAGE_TOKENS__", std::to_string(size.tokens)}}) +
         (size.is_fixed ? python_part("trainer_data:fixed_size_images")
                        : python_part("trainer_data:gridded_images")) +
         "\n\n";
}

std::string frozen_tower_pattern(const Training& training) {
  if (!training.images) return "";
  std::string names;
  if (training.images->freeze_tower) names = R"(|(visual|vision_tower)\.(?!.*merger))";
  if (training.images->freeze_projector) names += "|merger|multi_modal_projector";
  return names.empty() ? "" : ".*(" + names.substr(1) + ").*";
}

}  // namespace stepcast
