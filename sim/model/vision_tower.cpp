#include "sim/model/vision_tower.h"

#include <algorithm>
#include <memory>
#include <optional>

#include "sim/base/copy_json.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/model/composition.h"
#include "sim/model/model_fields.h"
#include "sim/model/part_kinds/text.h"
#include "sim/model/parts.h"

namespace stepcast {
namespace {

/// The description of a model's vision encoder, parsed from the JSON in Model::vision.
struct TowerDescription {
  JsonValue parts;
  std::int64_t text_tokens = 0;
  /// The side length in pixels of the image square that becomes one token, or 0 if all images are
  /// resized to a fixed size.
  std::int64_t token_side = 0;
  std::int64_t images = 0;
};

std::optional<TowerDescription> describe_tower(const Model& model, Problems& problems) {
  const std::size_t before = problems.all().size();
  Fields fields(*model.vision, problems);
  const std::int64_t tokens = fields.integer("text_tokens", {.min = 1, .max = 1'000'000'000});
  const std::int64_t side = fields.integer("token_side", {.min = 1, .max = 10'000}, 0);
  const std::int64_t images = fields.integer("images", {.min = 0, .max = kMaxImages}, 0);
  fields.boolean("input_embedding", true);
  const auto parts = fields.required_child("parts");
  fields.finish();
  if (parts && parts->keys().empty()) fields.reject("parts", "must list the parts of the tower");
  if (!parts || problems.all().size() > before) return {};
  return TowerDescription{*parts, tokens, side, images};
}

/// Builds a composed model from a transformer and its vision tower, by writing both as components
/// in JSON and parsing the result.
class TowerComposer {
 public:
  TowerComposer(const Model& model, const TowerDescription& tower) : model_(model), tower_(tower) {
    json_.begin_object();
    json_.member("name", model.name);
    json_.key("parts");
    json_.begin_object();
  }

  Model image_before_text(Problems& problems) && {
    // A tied embedding must be the model's first component. An untied embedding is placed after the
    // vision tower, which allows the graph to be split between the tower's layers.
    if (model_.tied_embeddings) write_embedding("tokens", tower_.text_tokens);
    for (const std::string& name : tower_.parts.keys()) {
      json_.key(name);
      copy_json(json_, *tower_.parts.member(name));
    }
    if (!model_.tied_embeddings) write_embedding("tokens", tower_.text_tokens);
    write_decoder({tower_.parts.keys().back(), "text"});
    return finish(problems);
  }

  Model images_within_text(const Images& images, Problems& problems) && {
    for (const std::string& name : tower_.parts.keys()) write_tower_part(name, images);
    write_embedding("from", tower_.parts.keys().back());
    write_decoder({"text"});
    return finish(problems);
  }

 private:
  void begin_part(const char* name, const char* kind) {
    json_.key(name);
    json_.begin_object();
    json_.member("kind", kind);
  }

  void write_tower_part(const std::string& name, const Images& images) {
    const JsonValue part = *tower_.parts.member(name);
    const auto kind = part.member("kind");
    const bool is_projector = kind && kind->as_string() == "dense";
    const bool freezes = is_projector ? images.freeze_projector : images.freeze_tower;
    json_.key(name);
    json_.begin_object();
    json_.member("images", images.count);
    if (freezes) json_.member("frozen", true);
    for (const std::string& key : part.keys()) {
      if (key == "frozen" && freezes) continue;
      json_.key(key);
      const JsonValue value = *part.member(key);
      if (key == "image" && images.pixels > 0 && tower_.token_side > 0 && !value.elements().empty())
        write_image(value.elements().front(), images.pixels);
      else
        copy_json(json_, value);
    }
    json_.end_object();
  }

  /// Writes the shape [channels, height, width] of an image with about `pixels` pixels. The aspect
  /// ratio does not affect the cost, so the image is made as wide as kMaxImageSide allows, with the
  /// fewest possible rows of tokens.
  void write_image(const JsonValue& channels, std::int64_t pixels) {
    const std::int64_t side = tower_.token_side, max_columns = kMaxImageSide / side;
    const std::int64_t rows = pixels / (side * side * max_columns) + 1, column = rows * side * side;
    json_.begin_array();
    copy_json(json_, channels);
    json_.value(side * rows);
    json_.value(side * std::max<std::int64_t>((pixels + column / 2) / column, 1));
    json_.end_array();
  }

  /// Writes the token embedding component, with the additional JSON member `key`: `value`.
  template <typename Value>
  void write_embedding(const char* key, const Value& value) {
    begin_part("text", "embedding");
    json_.member("vocab_size", model_.vocab_size);
    json_.member("hidden_size", model_.hidden_size);
    json_.member("norm", name_of(model_.norm));
    json_.member(key, value);
    json_.end_object();
  }

  void write_decoder(const std::vector<std::string>& inputs) {
    begin_part("language", "transformer");
    json_.key("from");
    json_.begin_array();
    for (const std::string& input : inputs) json_.value(input);
    json_.end_array();
    json_.member("position_embedding", name_of(model_.position_embedding));
    write_fields(transformer_part_fields(), json_, model_);
    json_.end_object();

    begin_part("head", "lm_head");
    json_.member("from", "language");
    json_.member("tied_embeddings", model_.tied_embeddings);
    if (model_.num_labels > 0) json_.member("num_labels", model_.num_labels);
    json_.member("final_norm", false);
    json_.end_object();
  }

  Model finish(Problems& problems) {
    json_.end_object();
    json_.end_object();
    const std::string file = tower_.parts.problem("").file + " (as a composed model)";
    Model whole = read_model(parse_json(json_.text(), file).root(), problems);
    whole.warnings = model_.warnings;
    whole.modules = model_.modules;
    name_dropped_fields(whole.warnings);
    return whole;
  }

  /// Warns of each field that the text model sets and that no component has taken.
  void name_dropped_fields(std::vector<Problem>& warnings) const {
    constexpr std::string_view kTaken =
        "name vision modules vocab_size tied_embeddings position_embedding";
    for (const FieldRow<Model>& row : model_fields()) {
      const std::string key(row.spec.key);
      if (is_listed(key, kTaken) || find_field(transformer_part_fields(), key)) continue;
      if (row.get && row.get(model_) != row.get(Model{}))
        warnings.push_back(
            {.path = key,
             .message =
                 "is not supported with images, so parameters, memory and times do not include it",
             .code = "model_key_not_modeled"});
    }
  }

  const Model& model_;
  const TowerDescription& tower_;
  JsonWriter json_;
};

}  // namespace

Model with_images(const Model& model, const Images& images, Problems& problems) {
  const std::size_t before = problems.all().size();
  const std::optional<TowerDescription> tower = describe_tower(model, problems);
  if (!tower) return model;
  Model whole = TowerComposer(model, *tower).images_within_text(images, problems);
  if (problems.all().size() > before) return model;
  const auto composition = std::make_shared<Composition>(*whole.composition);
  composition->text_model = std::make_shared<const Model>(model);
  whole.composition = composition;
  return whole;
}

ImageSize image_size_of(const Model& model) {
  const Composition& composition = composition_of(model);
  const std::shared_ptr<const Model>& text = composition.text_model;
  return {.pixels = composition.sample.positions(),
          .tokens = composition.image_tokens / composition.parts.front().images,
          .is_fixed = !text || !text->vision || !text->vision->member("token_side")};
}

bool tower_has_input_embedding(const Model& model) {
  const std::shared_ptr<const Model>& text = composition_of(model).text_model;
  if (!text || !text->vision) return embeds_images(model);
  Problems checked_before;
  return Fields(*text->vision, checked_before).boolean("input_embedding", true);
}

bool tower_has_windows(const Model& model) {
  return embeds_images(model) &&
         std::ranges::any_of(layer_types(model), [](const LayerType& layer) {
           return layer.kind.chunk > 0 && !layer.model.causal;
         });
}

bool tower_has_frames(const Model& model) {
  return embeds_images(model) && composition_of(model).sample.has_frames();
}

std::int64_t usual_images(const Model& model) {
  Problems problems;
  const auto tower = model.vision ? describe_tower(model, problems) : std::nullopt;
  return tower ? tower->images : 0;
}

Model with_vision_tower(const Model& model, Problems& problems) {
  const std::size_t before = problems.all().size();
  const auto tower = model.vision ? describe_tower(model, problems) : std::nullopt;
  if (!tower) return model;
  Model whole = TowerComposer(model, *tower).image_before_text(problems);
  if (problems.all().size() > before) return model;
  const Flow& image = whole.composition->sample;
  whole.warnings.push_back(
      {.path = "vision",
       .message =
           "is included, with samples of one image of " + std::to_string(image.height) + " x " +
           std::to_string(image.width) + " pixels and " + std::to_string(tower->text_tokens) +
           " text tokens; to change them, set training.images and training.seq_len. A "
           "training with seq_len alone has only the text model, of " +
           with_thousands(static_cast<double>(count_parameters(model).total)) + " parameters",
       .code = "image_size",
       .fields = {{"height", std::to_string(image.height)},
                  {"width", std::to_string(image.width)}}});
  return whole;
}

}  // namespace stepcast
