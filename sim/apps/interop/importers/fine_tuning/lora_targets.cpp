#include "sim/apps/interop/importers/fine_tuning/lora_targets.h"

#include <regex>

#include "sim/model/parts.h"
#include "sim/plan/adapted_model.h"

namespace stepcast {
namespace {

/// The linear modules of a Llama-like layer in Transformers, with those of latent attention.
constexpr std::string_view kLayerModules =
    "self_attn.q_proj self_attn.k_proj self_attn.v_proj self_attn.q_a_proj self_attn.q_b_proj "
    "self_attn.kv_a_proj_with_mqa self_attn.kv_b_proj self_attn.o_proj mlp.gate_proj mlp.up_proj "
    "mlp.down_proj";
/// The modules that such a layer has only if Model::modules lists them.
constexpr std::string_view kListedLayerModules =
    "self_attn.qkv_proj self_attn.W_pack self_attn.dense mlp.gate_up_proj mlp.fc1 mlp.fc2 mlp.c_fc "
    "mlp.c_proj";
/// The module path prefixes of the layers in a language model and in multimodal models.
constexpr std::string_view kLayerPrefixes[] = {"model.layers.", "model.language_model.layers.",
                                               "language_model.model.layers."};
/// The linear modules of the vision towers of Qwen-VL and of CLIP.
constexpr const char* kTowerModules[] = {
    "visual.blocks.0.attn.qkv",    "visual.blocks.0.attn.proj",
    "visual.blocks.0.mlp.up_proj", "visual.blocks.0.mlp.fc1",
    "visual.blocks.0.mlp.fc2",     "vision_tower.vision_model.encoder.layers.0.self_attn.q_proj"};
constexpr std::size_t kMaxPatternBytes = 1000, kMaxTargets = 100;
constexpr std::int64_t kMaxMatchedLayers = 128;

#ifdef __GLIBCXX__
/// libstdc++'s __polynomial option avoids backtracking, which takes exponential time for some
/// patterns.
constexpr auto kPatternSyntax = std::regex::ECMAScript | std::regex_constants::__polynomial;
#else
constexpr auto kPatternSyntax = std::regex::ECMAScript;
#endif

constexpr ValueRow<std::string_view> kAdaptedParameters[] = {
    {"*experts.gate_up_proj *experts.gate_proj", "experts.gate_up_proj"},
    {"*experts.up_proj", "experts.up_proj"},
    {"*experts.down_proj", "experts.down_proj"},
    {"*gate.weight *router.weight", "router"},
};

constexpr ValueRow<std::string_view> kSavedModules[] = {
    {"embed_tokens wte word_embeddings embed_in", "embedding"},
    {"lm_head embed_out", "head"},
};

/// Returns the last component of a module path, such as "q_proj" for "self_attn.q_proj".
std::string last_name(std::string_view module) {
  return std::string(module.substr(module.rfind('.') + 1));
}

/// Returns whether the model has a linear module called `name`. For a model that is normally
/// trained on images, the vision tower is searched too.
bool has_module(const Model& model, std::string_view name) {
  Problems problems;
  const Model whole = usual_images(model) > 0 ? with_images(model, {.count = 1}, problems) : model;
  using enum ModuleNaming::Rule;
  // Slices of fused modules count here. The scenario drops them if its stack lacks them.
  return has_adapter_target(whole, name,
                            has_adapter_target(whole, name, kSameWeights) ? kExact : kAny);
}

void add_once(std::vector<std::string>& names, std::string name) {
  if (std::ranges::find(names, name) == names.end()) names.push_back(std::move(name));
}

/// Returns the short names, such as "q_proj", of the linear modules whose full paths satisfy
/// `matches`. Returns an empty list if a module matches in only some of the layers.
template <typename Predicate>
std::vector<std::string> matched_modules(const Predicate& matches, const Model& model) {
  const auto num_layers = std::clamp<std::int64_t>(model.num_layers, 1, kMaxMatchedLayers);
  std::vector<std::string> candidates;
  for (const std::string& module : split_at(kLayerModules, " "))
    if (model.num_layers == 0 || has_module(model, last_name(module))) candidates.push_back(module);
  for (const std::string& module : split_at(kListedLayerModules, " "))
    if (std::ranges::count(model.modules, last_name(module)) > 0) candidates.push_back(module);
  std::vector<std::string> modules;
  for (const std::string_view prefix : kLayerPrefixes) {
    for (const std::string_view module : candidates) {
      std::int64_t matched = 0;
      for (std::int64_t layer = 0; layer < num_layers; ++layer)
        if (matches(std::string(prefix) + std::to_string(layer) + "." + std::string(module)))
          ++matched;
      if (matched == num_layers)
        modules.push_back(last_name(module));
      else if (matched > 0)
        return {};
    }
    if (!modules.empty()) break;
  }
  if (matches("lm_head")) modules.emplace_back("lm_head");
  return modules;
}

/// Returns whether `matches` may select a module whose path the describer has not recorded.
template <typename Predicate>
bool may_match_described_module(const Predicate& matches, const Model& model) {
  std::vector<std::string> names;
  for (const std::string& entry : model.modules)
    if (entry.contains('=')) names.push_back(entry.substr(0, entry.find('=')));
  for (const GenericBlock& block : model.blocks ? *model.blocks : std::vector<GenericBlock>())
    for (const BlockStep& step : block.steps) names.append_range(step.modules);
  for (const std::string& module : split_at(kLayerModules, " "))
    std::erase(names, last_name(module));
  for (const std::string_view prefix : kLayerPrefixes)
    for (const char* const parent : {"0.", "0.self_attn.", "0.mlp."})
      for (const std::string& name : names)
        if (matches(std::string(prefix) + parent + name)) return true;
  return false;
}

void read_target_pattern(Config& config, const std::string& key, FineTune& tune) {
  if (has_recurrent_mixer(tune.run.model))
    return config.refuse(key,
                         ": a regular expression is not supported for a model with recurrent "
                         "mixers; list the modules");
  const std::string pattern = config.word(key);
  std::vector<std::string> modules;
  bool matches_tower = false;
  try {
    const std::regex expression(pattern.size() <= kMaxPatternBytes ? pattern : "", kPatternSyntax);
    const auto matches = [&](const std::string& path) {
      return std::regex_match(path, expression);
    };
    if (!may_match_described_module(matches, tune.run.model))
      modules = matched_modules(matches, tune.run.model);
    if (matches("model.embed_tokens")) tune.leave_out(key + ": the adapter on embed_tokens");
    for (const char* path : kTowerModules) {
      if (modules.empty() || !tune.run.model.vision || !matches(path)) continue;
      matches_tower = true;
      if (has_module(tune.run.model, last_name(path))) add_once(modules, last_name(path));
    }
  } catch (const std::regex_error&) {
    return config.refuse(key, ": stepcast cannot read this regular expression; list the modules");
  }
  if (modules.empty())
    return config.refuse(key,
                         ": only a regular expression of at most 1000 characters that selects the "
                         "same projections in every layer is supported; list the modules");
  tune.adapters.targets = std::move(modules);
  tune.adapts_only_text = !matches_tower;
}

/// Reads a list of LoRA targets that contain layer numbers, such as "27.mlp.up_proj". LLaMA-Factory
/// and PEFT write such lists to select every layer of the language model while excluding the vision
/// tower.
void read_target_suffixes(Config& config, const std::string& key, FineTune& tune) {
  const std::vector<std::string> suffixes = config.words(key);
  const auto matches = [&](const std::string& path) {
    return std::ranges::any_of(
        suffixes, [&](const std::string& end) { return ("." + path).ends_with("." + end); });
  };
  tune.adapters.targets = matched_modules(matches, tune.run.model);
  tune.adapts_only_text = true;
  const auto unmatched = std::ranges::find_if(suffixes, [&](const std::string& end) {
    return std::ranges::count(tune.adapters.targets, last_name(end)) == 0 ||
           end.find("vis") != std::string::npos || end.find("blocks") != std::string::npos;
  });
  if (unmatched != suffixes.end() && tune.run.model.num_layers > 0)
    config.refuse(key, ": \"" + *unmatched +
                           "\" is in a list that names single layers; only adapters in every layer "
                           "are supported, so name the modules alone");
}

/// Translates a module name of Phi, GPT-NeoX, BLOOM, OPT, ChatGLM or Baichuan to stepcast's name,
/// for example "dense" to "o_proj", for a model file that does not list its modules.
std::string usual_module_name(const std::string& name, const Model& model) {
  if (model.num_layers == 0 || has_module(model, name)) return name;
  if (is_listed(name, "W_pack Wqkv")) return "qkv_proj";
  if (is_listed(name, "dense out_proj")) return "o_proj";
  if (is_listed(name, "dense_h_to_4h fc1")) return model.gated_mlp ? "gate_up_proj" : "up_proj";
  return is_listed(name, "dense_4h_to_h fc2") ? "down_proj" : name;
}

/// Removes the LoRA targets that the model does not have, provided that at least one target
/// remains. PEFT ignores unmatched targets under the same condition.
void drop_absent_targets(const std::string& key, FineTune& tune) {
  std::vector<std::string>& targets = tune.adapters.targets;
  if (tune.run.model.num_layers == 0) return;
  std::vector<std::string> present;
  std::string absent;
  for (const std::string& target : targets) {
    if (has_module(tune.run.model, target))
      present.push_back(target);
    else
      absent += " " + target;
  }
  if (absent.empty() || present.empty()) return;
  targets = std::move(present);
  tune.leave_out(
      key + ": adapters on these modules, which are not among the model's linear layers:" + absent);
}

}  // namespace

void read_lora_targets(Config& config, const std::string& key, FineTune& tune) {
  const Flag* const flag = config.find(key);
  if (flag == nullptr) return;
  if (flag->values.size() == 1 &&
      flag->values.front().find_first_of("*+|(\\$") != std::string::npos)
    return read_target_pattern(config, key, tune);
  std::vector<std::string> targets;
  for (const std::string& module : config.words(key)) {
    const std::vector<std::string> path = split_at(module, ".");
    if (path.size() > 1 && std::ranges::any_of(path, [](const std::string& name) {
          return name.find_first_not_of("0123456789") == std::string::npos;
        }))
      return read_target_suffixes(config, key, tune);
    const std::string experts = module.find("shared_expert") < module.rfind('.') && path.size() > 1
                                    ? "shared_experts."
                                    : "";
    add_once(targets,
             is_listed(module, "all all-linear") ? "all_linear" : experts + last_name(module));
    if (targets.size() > kMaxTargets)
      return config.refuse(key, ": has more than " + std::to_string(kMaxTargets) +
                                    " different modules; list those of one layer, such as q_proj");
  }
  // Map module names of other model families to this model's names. Skip this if the model is
  // Llama-like and the list has q_proj: such a list may be written for several models, with names
  // that are not meant for this one.
  const Model& model = tune.run.model;
  const bool is_like_llama = model.gated_mlp && std::ranges::count(targets, "q_proj") > 0;
  tune.adapters.targets.clear();
  for (const std::string& target : targets)
    add_once(tune.adapters.targets, is_like_llama ? target : usual_module_name(target, model));
  drop_absent_targets(key, tune);
  // GPT-2 has a c_proj in both attention and the MLP, and a path selects one of them.
  std::vector<std::string> paths = config.words(key);
  std::erase_if(paths, [](const std::string& path) { return last_name(path) != "c_proj"; });
  if (paths.size() == 1 && is_listed(paths[0], "attn.c_proj mlp.c_proj"))
    std::ranges::replace(tune.adapters.targets, std::string("c_proj"),
                         std::string(paths[0] == "mlp.c_proj" ? "down_proj" : "o_proj"));
}

void read_adapted_parameters(Config& config, const std::string& key, FineTune& tune) {
  for (const std::string& parameter : config.words(key)) {
    const auto* const row = std::ranges::find_if(
        kAdaptedParameters, [&](const auto& known) { return is_listed(parameter, known.values); });
    if (row == std::end(kAdaptedParameters) ||
        parameter.find_first_of("0123456789") != std::string::npos)
      return config.refuse(key, ": an adapter on \"" + parameter +
                                    "\" is not supported; name the experts or the router of every "
                                    "layer, such as mlp.experts.down_proj");
    // Gated experts hold their gate and up projections in one tensor.
    const bool is_fused = row->meaning == "experts.up_proj" && tune.run.model.gated_mlp;
    add_once(tune.adapters.targets, is_fused ? "experts.gate_up_proj" : std::string(row->meaning));
  }
}

void read_modules_to_save(Config& config, const std::string& key, FineTune& tune) {
  for (const std::string& module : config.words(key)) {
    const auto* const row = std::ranges::find_if(kSavedModules, [&](const auto& known) {
      return is_listed(last_name(module), known.values);
    });
    if (row != std::end(kSavedModules))
      add_once(tune.adapters.also_trained, std::string(row->meaning));
    else if (module.ends_with("norm"))
      tune.leave_out(key + ": training the few weights of " + module);
    else
      config.refuse(key, ": training \"" + module +
                             "\" in full is not supported; known: embed_tokens, lm_head");
  }
  FrameworkRun& run = tune.run;
  if (!run.model.tied_embeddings || tune.adapters.also_trained.size() < 2 ||
      config.on(config.first_of("ensure_weight_tying peft_ensure_weight_tying")))
    return;
  run.model.tied_embeddings = false;
  run.shipped_model.clear();
  run.changes_model = true;
  tune.assume("untied_embeddings",
              "the embedding and the head are not tied, because PEFT trains a copy of each unless "
              "ensure_weight_tying is set");
}

void assume_saved_rank(const std::string& folder, const std::string& rank_key, FineTune& tune) {
  tune.assume("lora_rank",
              "the saved adapters in " + folder + ", which were not read, have rank " +
                  std::to_string(tune.adapters.rank) + "; --set " + rank_key +
                  "=N gives the r of their adapter_config.json",
              {{"rank", std::to_string(tune.adapters.rank)}, {"folder", folder}}, "--set");
}

}  // namespace stepcast
