#include "sim/apps/interop/importers/fine_tuning/base_model.h"

#include <filesystem>

#include "sim/model/huggingface/quantization.h"
#include "sim/plan/rules/quantized_model.h"
#include "sim/scenario/checkpoint_names.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

namespace fs = std::filesystem;

/// Infers the quantization format of the base weights from a checkpoint name such as
/// "Llama-3.1-8B-bnb-4bit".
void read_quantized_name(Config& config, const std::string& key, const std::string& name,
                         FineTune& tune) {
  const auto [is_quantized, format] = quantization_of_name(name);
  if (!is_quantized) return;
  // If load_in_4bit is set, accept a model name that contains "4bit" but names no quantization
  // format. LoftQ and QPiSSA checkpoints have such names, and are loaded with bitsandbytes.
  if (!format && lower_case(name).find("4bit") != std::string::npos && config.on("load_in_4bit"))
    return;
  if (!format)
    return config.refuse(key,
                         "= \"" + name +
                             "\" is a checkpoint in a quantized format that is not supported, "
                             "or that its name does not show; pass its config.json with "
                             "--model",
                         /*unsupported=*/true, {"--model"});
  tune.quantize(*format, key);
  tune.assume(
      "quantized_checkpoint",
      std::string("the checkpoint has ") +
          (format == BaseWeights::kGptqInt4 ? "4-bit integer weights"
           : format == BaseWeights::kInt8   ? "8-bit weights in all layers"
                                          : "NF4 weights with double quantization in all layers") +
          ", as its name suggests");
}

/// Sets the quantization format of the base weights from the quantization_config in `model`.
/// `source` describes `model` in error messages.
void read_quantization(const JsonValue& model, const std::string& source, Config& config,
                       const std::string& key, FineTune& tune) {
  const auto checkpoint = quantized_checkpoint(model);
  if (!checkpoint) return;
  if (const auto format = base_weights_named(checkpoint->base_weights))
    tune.quantize(*format, key);
  else
    config.refuse(key, ": the quantization_config of " + source + " has the format " +
                           checkpoint->format + ", which is not supported");
}

/// Gives `model` its logits, since these trainers build a language model from any checkpoint.
void use_language_head(const JsonValue& config, Model& model) {
  if (model.num_labels == 0) return;
  Problems checked_before;
  Model with_logits =
      read_model(config.over(parse_json("{}", "").root(), {"architectures"}), checked_before);
  with_logits.name = model.name;
  model = std::move(with_logits);
}

/// Reads the config.json that the run's log prints. Returns false if it prints none.
bool read_logged_model(Config& config, const std::string& key, FineTune& tune) {
  const LoggedModel& logged = tune.options.logged_model;
  if (logged.config.empty()) return false;
  const JsonValue root = parse_json(logged.config, "the model in the log").root();
  Problems problems;
  Model& model = tune.run.model = read_model(root, problems);
  problems.raise_if_any();
  use_language_head(root, model);
  if (!logged.name.empty())
    model.name = logged.name;
  else if (!root.member("_name_or_path"))
    model.name = root.member("model_type").value_or(root).as_string().value_or("model");
  tune.assume("logged_model",
              "the model is the last one whose configuration the log prints before training: " +
                  model.name + ", with " + parameters_text(count_parameters(model).total),
              {{"model", model.name}}, "--model");
  read_quantization(root, "the model in the log", config, key, tune);
  return true;
}

/// Reads a model file, or the config.json in a folder.
void read_model_file(fs::path file, Config& config, const std::string& key, FineTune& tune) {
  std::error_code failed;
  if (fs::is_directory(file, failed)) file /= "config.json";
  const std::string path = file.has_parent_path() ? file.string() : "./" + file.string();
  tune.run.model = load_model(path, tune.library);
  tune.model_folder = fs::path(path).parent_path();
  const JsonValue root = read_json_file(path).root();
  use_language_head(root, tune.run.model);
  read_quantization(root, path, config, key, tune);
}

void use_shipped_model(const std::string& model, FineTune& tune) {
  tune.run.model = load_model(model, tune.library);
  tune.run.shipped_model = model;
}

/// Loads the model `name` from the local Hugging Face cache. If it is not cached, uses the built-in
/// model that matches the name. Returns false if neither is available.
bool read_hub_model(Config& config, const std::string& key, const std::string& name,
                    FineTune& tune) {
  if (const std::string folder = cached_checkpoint(name); !folder.empty()) {
    read_model_file(folder, config, key, tune);
    tune.assume("cached_model", name + " is the model in the Hugging Face cache, " + folder,
                {{"name", name}, {"folder", folder}}, "--model");
    return true;
  }
  read_quantized_name(config, key, name, tune);
  const auto [model, assumption, is_exact] = shipped_model_for(name, tune.library);
  if (model.empty()) return false;
  use_shipped_model(model, tune);
  tune.assume("shipped_model", assumption, {{"name", name}, {"model", model}}, "--model");
  return true;
}

/// Loads the model given with --model. `name` is the checkpoint name in the config file, and is
/// used only to infer the quantization format.
void read_given_model(Config& config, const std::string& key, const std::string& name,
                      FineTune& tune) {
  const std::string& given = tune.options.model;
  std::error_code failed;
  const bool is_local =
      is_path(given) ? fs::exists(given, failed) : fs::exists(given + "/config.json", failed);
  const bool is_shipped =
      !is_local && shipped_files(tune.library, &Library::model_file).contains(given);
  if (!is_shipped && (is_local || given.ends_with(".json")))
    read_model_file(given, config, key, tune);
  else if (is_shipped || !read_hub_model(config, key, given, tune))
    use_shipped_model(given, tune);  // for an unknown model, throws and suggests similar names
  if (tune.quantized_by.empty()) read_quantized_name(config, key, name, tune);
}

void read_named_model(Config& config, const std::string& key, const std::string& name,
                      FineTune& tune) {
  if (!tune.options.model.empty()) return read_given_model(config, key, name, tune);
  const std::string file = name.ends_with(".json") ? name : name + "/config.json";
  const std::string local = name.empty() ? "" : tune.files.locate(file, config.file());
  if (tune.files.is_stale(file, config.file()))
    tune.missing.push_back({.message = "the script may change " + local +
                                       "; give the file as the run reads it with --model FILE",
                            .related = {"--model"}});
  if (!local.empty()) return read_model_file(local, config, key, tune);
  if (read_hub_model(config, key, name, tune) || read_logged_model(config, key, tune)) return;
  tune.missing.push_back(
      {.message =
           (name.empty() ? "the file names no model"
                         : key + " = \"" + config.word(key) +
                               "\" is not a shipped model, a folder with a config.json, or in the "
                               "Hugging Face cache") +
           "; add --model config.json, or --model with a name from `stepcast list models`",
       .related = {"--model"}});
}

}  // namespace

void read_base_model(Config& config, const std::string& key, const std::string& name,
                     FineTune& tune) {
  std::string path = name;
  std::ranges::replace(path, '\\', '/');  // The file may come from Windows.
  read_named_model(config, key, path, tune);
  const Model& model = tune.run.model;
  if (names_multimodal_model(path) && model.num_layers > 0 && !model.vision)
    config.refuse(key,
                  "= \"" + name + "\" has a vision or audio tower, but " + model.name +
                      " has none; pass the checkpoint's config.json with --model",
                  /*unsupported=*/true, {"--model"});
}

}  // namespace stepcast
