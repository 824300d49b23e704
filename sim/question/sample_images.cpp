#include "sim/question/sample_images.h"

#include <algorithm>
#include <cmath>

#include "sim/base/copy_json.h"
#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/model/vision_tower.h"
#include "sim/scenario/written_out.h"

namespace stepcast {
namespace {

constexpr const char* kPixelsPath = "training.images.pixels";
constexpr const char* kImageCountPath = "training.images.count";

std::optional<JsonValue> field_of_scenario(const Question& question, const Library& library,
                                           const std::string& path) {
  if (question.scenario.empty()) return std::nullopt;
  return member_at(
      parse_json(changed_scenario_text(question.scenario, library, {}), question.scenario).root(),
      path);
}

/// Loads the model that `changes` or the scenario specifies. Returns nullopt if there is none; the
/// scenario parser reports that error later.
std::optional<Model> model_asked_about(const Changes& changes, const Question& question,
                                       const Library& library) {
  if (const auto name = value_set(changes, "model"))
    return named_by("--model", [&] { return load_model(*name, library); });
  const auto field = field_of_scenario(question, library, "model");
  if (!field) return std::nullopt;
  return load_model(json_or_text(*field), library);
}

/// Returns the side, in pixels, of the square that one image token covers, or 0 if images have a
/// fixed size.
std::int64_t token_side_of(const std::optional<Model>& model) {
  const auto side = model && model->vision ? model->vision->member("token_side") : std::nullopt;
  return side ? std::clamp<std::int64_t>(side->as_integer().value_or(0), 0, 10'000) : 0;
}

/// Rounds an image's side length to a multiple of `token_side`, with ties to even, like
/// smart_resize() in Qwen's image processor.
double resized_side(double pixels, std::int64_t token_side) {
  const auto side = static_cast<double>(token_side);
  return token_side == 0 ? pixels : std::max(std::nearbyint(pixels / side), 1.0) * side;
}

}  // namespace

void resolve_image_size(Changes& changes, const Question& question, const Library& library) {
  const auto size = value_set(changes, kPixelsPath);
  if (!size) return;
  const std::int64_t side = token_side_of(model_asked_about(changes, question, library));
  // The smallest image that the model's image processor allows (min_pixels) covers 2 x 2 image
  // tokens.
  const std::int64_t least = 4 * side * side;
  const std::vector<std::string> sides = split_at(*size, "xX");
  if (sides.size() == 2 && number_of<std::uint16_t>(sides[0]) > 0 &&
      number_of<std::uint16_t>(sides[1]) > 0) {
    const double pixels = resized_side(number_of<double>(sides[0]).value_or(0), side) *
                          resized_side(number_of<double>(sides[1]).value_or(0), side);
    replace_value(changes, kPixelsPath,
                  std::to_string(std::max<std::int64_t>(std::llround(pixels), least)));
    return;
  }
  if (value_set(question.flags, kPixelsPath) && number_set(changes, kPixelsPath, least) < least)
    throw Error(ErrorKind::kUsage, "--image-pixels " + *size +
                                       " counts all pixels of an image, and this model needs at "
                                       "least " +
                                       std::to_string(least) +
                                       "; for the length of a side, write " + *size + "x" + *size);
}

void resolve_image_count(std::int64_t images, const std::string& file, Changes& changes,
                         const Question& question, const Library& library, Notes& notes) {
  const std::optional<Model> model = model_asked_about(changes, question, library);
  if (!model || value_set(changes, "training.images")) return;
  const std::string found =
      "the samples of " + file + " have " + (images == 0 ? "no images" : counted(images, "image"));
  if (!model->vision) {
    if (images > 0)
      notes.warn("images_without_tower",
                 found + ", but " + model->name +
                     " has no vision tower, so only their text counts; pass the config.json of a "
                     "vision-language model with --model",
                 {{"file", file}, {"images", std::to_string(images)}, {"model", model->name}});
    return;
  }
  const bool describes_images = sets_within(changes, "training.images");
  if (question.scenario.empty() && !value_set(changes, kImageCountPath) &&
      (images > 0 || !describes_images)) {
    if (images == 0 && usual_images(*model) == 0) return;
    changes.push_back(std::string(kImageCountPath) + "=" + std::to_string(images));
    return notes.assume("images_of_data_set",
                        "assumed: --images " + std::to_string(images) + ", because " + found,
                        {{"file", file}, {"images", std::to_string(images)}}, "--images");
  }
  const auto written = field_of_scenario(question, library, kImageCountPath);
  const std::int64_t used = value_set(changes, kImageCountPath)
                                ? number_set(changes, kImageCountPath, 0)
                            : written ? written->as_integer().value_or(0)
                                      : static_cast<std::int64_t>(describes_images);
  if (used != images)
    notes.warn("other_image_count",
               found + ", but the prediction is for " + std::to_string(used) + "; --images " +
                   std::to_string(images) + " follows the data",
               {{"file", file},
                {"images", std::to_string(images)},
                {"predicted_images", std::to_string(used)}});
}

}  // namespace stepcast
