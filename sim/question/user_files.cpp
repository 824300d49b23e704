#include "sim/question/user_files.h"

#include <fmt/format.h>
#include <fmt/ranges.h>

#include <algorithm>
#include <cmath>
#include <filesystem>
#include <map>
#include <tuple>

#include "sim/apps/interop/importers/data_sets/data_set.h"
#include "sim/base/named_by.h"
#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/model/vision_tower.h"
#include "sim/question/defaults.h"
#include "sim/question/model_sizes.h"
#include "sim/scenario/checkpoint_names.h"
#include "sim/scenario/references.h"
#include "sim/scenario/spellings.h"
#include "sim/scenario/written_out.h"

namespace stepcast {

/// Caches the sample lengths of data sets. Tokenizing a data set takes seconds, and a search or a
/// suggested fix loads many variants of a scenario that use the same data set.
class DataSetCache {
 public:
  const DataSet& read(const std::string& file, const DataSetOptions& options) {
    const auto key =
        std::tuple(file, options.tokenizer, options.model_folder, options.trains_on_pairs);
    if (!known_.contains(key)) known_.emplace(key, read_data_set(std::span(&file, 1), options));
    return known_.at(key);
  }

 private:
  std::map<std::tuple<std::string, std::string, std::string, bool>, DataSet> known_;
};

std::shared_ptr<DataSetCache> new_data_set_cache() { return std::make_shared<DataSetCache>(); }

namespace {

constexpr const char* kPixelsPath = "training.images.pixels";
constexpr const char* kImageCountPath = "training.images.count";

/// Returns the text that the user gives `path`, or "". The values of a file need no conversion.
std::string given_text(const Draft& job, const std::string& path) {
  return job.is_given(path) ? job.get(path).value_or("") : "";
}

/// Returns the file that the user gives as the lengths of the samples, or "".
std::string data_set_of(const Draft& job) {
  const std::string lengths = given_text(job, "training.lengths");
  return lengths.find_first_of("[{") == 0 ? "" : lengths;
}

/// Replaces the given value of `path` by an equivalent one.
void respell(Draft& job, const std::string& path, const std::string& value) {
  job.set(path, value, job.origin(path).value_or(ValueOrigin::kProgram));
}

/// Resolves a given model that is a folder, a Hugging Face name or a size to one that can be
/// loaded. Returns the folder in which to look for the model's tokenizer, or "".
std::string resolve_model(ScenarioSource& job, const Library& library, Notes& notes) {
  const std::string name = job.get("model").value_or("{");
  if (!job.is_given("model")) {
    if (name.starts_with('{') || !is_path(name) || data_set_of(job).empty()) return "";
    return std::filesystem::absolute(path_from(folder_of(job.file()), name, library)).parent_path();
  }
  std::error_code failed;
  if (name.starts_with('{') || shipped_files(library, &Library::model_file).contains(name))
    return "";
  if (name.ends_with(".json") || std::filesystem::is_regular_file(name, failed))
    return std::filesystem::absolute(name, failed).parent_path();
  const bool is_local = std::filesystem::exists(name + "/config.json", failed);
  if (std::string folder = is_local ? name : cached_checkpoint(name); !folder.empty()) {
    respell(job, "model", folder + "/config.json");
    if (is_local) return folder;
    job.checkpoint = name;
    notes.assume("cached_model",
                 "assumed: " + name + " is the model in the Hugging Face cache, " + folder,
                 {{"name", name}, {"folder", folder}}, "--model");
    return folder;
  }
  if (const std::string sized = model_of_size(name, library, notes); !sized.empty()) {
    respell(job, "model", sized);
    return "";
  }
  const auto [model, assumption, is_exact] = shipped_model_for(name, library);
  if (model.empty() && is_path(name))
    throw Error(
        ErrorKind::kInput,
        "--model " + name +
            ": cannot be read: it is not a file, a folder with a config.json, a model in the "
            "Hugging Face cache, or named after a shipped one; download its config.json, or "
            "see `stepcast list models`");
  if (model.empty()) return "";
  if (quantization_of_name(name).is_quantized &&
      job.get("training.base_weights").value_or("unquantized") == "unquantized")
    throw Error(ErrorKind::kUsage, "--model " + name +
                                       " is a quantized checkpoint; add --qlora, or --lora-r with "
                                       "--set training.base_weights=FORMAT");
  respell(job, "model", model);
  if (is_path(name)) job.checkpoint = name;
  notes.assume("shipped_model", "assumed: " + assumption, {{"name", name}, {"model", model}},
               "--model");
  return "";
}

/// Returns the given number of GPUs or, without one, the number that the parallel sizes require.
std::int64_t cards_needed(const Draft& job) {
  // Cap each parallel size so that their product cannot overflow.
  constexpr std::int64_t kLargestDegree = 1024;
  const auto given = [&](const std::string& path, std::int64_t otherwise) {
    return job.is_given(path) ? job.count(path, otherwise) : otherwise;
  };
  const auto degree = [&](const std::string& key) {
    return std::min(given("plan." + key, 1), kLargestDegree);
  };
  const std::int64_t trainers =
      degree("pp") * std::max(degree("tp") * degree("cp") * degree("dp"), degree("ep"));
  return given("num_gpus",
               std::max(trainers, given("rl.generation.tp", 1)) + given("rl.generation.gpus", 0));
}

/// Replaces the name of a PCIe GPU, as in --topology 4090, with a machine that has that GPU. It has
/// several if the GPU count or the plan needs them, or if the GPU count will be searched.
void resolve_card(Draft& job, const Question& question, const Library& library) {
  const std::string name = given_text(job, "topology");
  if (name.empty() || question.has_several_clusters) return;
  const auto [cluster, count] = counted_cluster(name, library);
  if (count > 0 && library_name(name, library, &Library::topology_file) == cluster) {
    respell(job, "topology", cluster);
    if (question.num_gpus == 0 && !question.has_open_size && !job.is_given("num_gpus"))
      job.set("num_gpus", std::to_string(count));
    return;
  }
  const std::int64_t gpus = question.num_gpus > 0 ? question.num_gpus : cards_needed(job);
  // A scenario file or a search may have more GPUs than `gpus`, and fields of the node or the
  // network imply a multi-GPU server or a cluster.
  if (gpus == 1 &&
      (question.has_open_size || !question.scenario.empty() ||
       job.names("topology.node.gpus topology.node.nic* topology.num_nodes topology.fabric*")))
    return;
  respell(job, "topology", machine_for(name, gpus, library));
}

/// Loads the model of `job`. Returns nothing if there is none, which its reader reports later.
std::optional<Model> model_of(const Draft& job, const Library& library) {
  if (job.is_given("model")) return named_model(job, library);
  if (!job.has("model")) return std::nullopt;
  return load_model(part_argument(job, library, "model"), library);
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

void resolve_image_size(Draft& job, const Library& library) {
  const std::string size = given_text(job, kPixelsPath);
  if (size.empty()) return;
  const std::int64_t side = token_side_of(model_of(job, library));
  // The smallest image that the model's image processor allows (min_pixels) covers 2 x 2 image
  // tokens.
  const std::int64_t least = 4 * side * side;
  const std::vector<std::string> sides = split_at(size, "xX");
  if (sides.size() == 2 && number_of<std::uint16_t>(sides[0]) > 0 &&
      number_of<std::uint16_t>(sides[1]) > 0) {
    const double pixels = resized_side(number_of<double>(sides[0]).value_or(0), side) *
                          resized_side(number_of<double>(sides[1]).value_or(0), side);
    respell(job, kPixelsPath, std::to_string(std::max<std::int64_t>(std::llround(pixels), least)));
    return;
  }
  if (job.count(kPixelsPath, least) < least)
    throw Error(
        ErrorKind::kUsage,
        fmt::format("{0}{1} counts all pixels of an image, and this model needs at least "
                    "{2}; for the length of a side, write {1}x{1}",
                    job.origin(kPixelsPath) == ValueOrigin::kFlag ? "--image-pixels "
                                                                  : "--set training.images.pixels=",
                    size, least));
}

/// Sets the images per sample to `images`, those of the data set `file`. If the user or the
/// scenario has decided on another number, warns instead.
void resolve_image_count(std::int64_t images, const std::string& file, Draft& job,
                         const Question& question, const Library& library, Notes& notes) {
  const std::optional<Model> model = model_of(job, library);
  if (!model || job.is_given("training.images")) return;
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
  const bool describes_images = job.gives("training.images");
  if (question.scenario.empty() && !job.is_given(kImageCountPath) &&
      (images > 0 || !describes_images)) {
    if (images == 0 && usual_images(*model) == 0) return;
    job.set(kImageCountPath, std::to_string(images));
    return notes.assume("images_of_data_set",
                        "assumed: --images " + std::to_string(images) + ", because " + found,
                        {{"file", file}, {"images", std::to_string(images)}}, "--images");
  }
  const std::int64_t used =
      job.origin(kImageCountPath) || !describes_images ? job.count(kImageCountPath, 0) : 1;
  if (used != images)
    notes.warn("other_image_count",
               found + ", but the prediction is for " + std::to_string(used) + "; --images " +
                   std::to_string(images) + " follows the data",
               {{"file", file},
                {"images", std::to_string(images)},
                {"predicted_images", std::to_string(used)}});
}

/// Gives `job` the lengths of `data`, and returns the result of resolve_user_files().
std::int64_t resolve_lengths(ScenarioSource& job, const std::string& file, const DataSet& data,
                             Notes& notes) {
  const bool has_length = job.is_given("run.samples") || job.origin("run.tokens");
  if (!data.is_list_of_lengths) {
    respell(job, "training.lengths", fmt::format("[{}]", fmt::join(data.lengths, ",")));
    job.data_set = file;
    if (!has_length) job.set("run.samples", std::to_string(data.samples));
  } else if (has_length || job.has("run.samples")) {
    return 0;
  }
  notes.assume("lengths_of_data_set", "assumed: " + data.method, {{"file", file}});
  if (!data.warning.empty()) notes.warn("uncertain_lengths", data.warning, {{"file", file}});
  // A given run.samples means fine-tuning, but a plain list may also be of pretraining documents.
  return data.is_list_of_lengths ? data.samples : 0;
}

}  // namespace

void require_one_data_set(const Draft& job, const Question& question, const Library& library) {
  const std::string &scenario = question.scenario, data_set = data_set_of(job);
  const std::filesystem::path extension = std::filesystem::path(data_set).extension();
  if (!extension.empty() && !scenario.starts_with('{') &&
      std::filesystem::path(scenario).extension() == extension &&
      (extension != ".json" || Draft(scenario, library).file().is_array()))
    throw Error(ErrorKind::kUsage,
                fmt::format("--lengths takes one file, but got {} and {}; join them, as cat does "
                            "with JSONL files",
                            data_set, scenario));
}

std::int64_t resolve_user_files(ScenarioSource& job, const Question& question,
                                const Library& library, Notes& notes) {
  const std::string model_folder = resolve_model(job, library, notes);
  resolve_card(job, question, library);
  resolve_image_size(job, library);
  const std::string file = data_set_of(job);
  if (file.empty()) {
    if (question.tokenizer.empty()) return 0;
    throw Error(ErrorKind::kUsage,
                "--tokenizer counts the tokens of a data set; add --lengths FILE");
  }
  const auto data_sets = question.data_sets ? question.data_sets : new_data_set_cache();
  const DataSet& data =
      data_sets->read(file, {.tokenizer = question.tokenizer,
                             .model_folder = model_folder,
                             .trains_on_pairs = job.get("training.objective") == "dpo"});
  const std::int64_t listed_samples = resolve_lengths(job, file, data, notes);
  if (data.images) resolve_image_count(*data.images, file, job, question, library, notes);
  return listed_samples;
}

}  // namespace stepcast
