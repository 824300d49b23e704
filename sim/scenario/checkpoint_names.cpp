#include "sim/scenario/checkpoint_names.h"

#include <cstdlib>
#include <filesystem>
#include <map>
#include <span>
#include <utility>

#include "sim/base/file_io.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/scenario/resolve.h"

namespace stepcast {
namespace {

/// Words in a checkpoint name that identify its publisher, tuning or storage format. They do not
/// affect the model's dimensions, so name matching ignores them.
constexpr std::string_view kWordsWithoutSizes =
    "meta unsloth instruct instruction chat it pt base hf thinking sft dpo 2507 1m fp16 bf16 "
    "sharded bnb nf4 4bit 8bit int4 int8 gptq awq dequantized deduped";

/// Words in a checkpoint name that specify the model size within a model family.
constexpr std::string_view kSizeWords = "tiny nano micro mini small medium large xl lite";

/// Words in a checkpoint name that indicate that the layers, vocabulary or output head differ from
/// the base model's.
constexpr std::string_view kReshapingWords =
    "prun* minitron sheared width depth *layer *layers* moe *expert* upcycl* upscal* expan* pro "
    "draft eagle* medusa* mamba* hybrid mla random* dummy debug guard embed* rerank* reward rm prm "
    "classif* chinese vocab*";

constexpr std::string_view kMultimodalWords =
    "vl vision llava* pixtral omni audio voxtral paligemma* internvl* smolvlm* idefics*";

/// Each entry maps a space-separated list of checkpoint names, normalized with bare_name(), to a
/// shipped model that has the same dimensions under a different name.
constexpr std::pair<std::string_view, std::string_view> kSameSizes[] = {
    {"llama3.370b deepseekr1distillllama70b", "llama3.1-70b"},
    {"deepseekr1distillllama8b llama3.1tulu38b", "llama3.1-8b"},
    {"llama38bchinese", "llama3-8b"},
    {"llama7b vicuna7b openllama7b", "llama2-7b"},
    {"llama13b vicuna13b openllama13b", "llama2-13b"},
    {"tinyllama tinyllamav1.1", "tinyllama-1.1b"},
    {"mistral7bv0.1 zephyr7b", "mistral-7b"},
    {"mathstral7b", "mistral-7b-v0.3"},
    {"mistralnemo mistralnemo2407", "mistral-nemo-12b"},
    {"mistralsmall24b2501", "mistral-small-24b"},
    {"mixtral8x7bv0.1", "mixtral-8x7b"},
    {"mixtral8x22bv0.1", "mixtral-8x22b"},
    {"qwen20.5b qwen2.5coder0.5b", "qwen2.5-0.5b"},
    {"qwen21.5b qwen2.5coder1.5b qwen2.5math1.5b qwen2math1.5b", "qwen2.5-1.5b"},
    {"qwen2.5coder3b", "qwen2.5-3b"},
    {"qwen27b qwen2.5coder7b qwen2.5math7b qwen2math7b deepseekr1distillqwen7b", "qwen2.5-7b"},
    {"qwen2.5coder14b deepseekr1distillqwen14b", "qwen2.5-14b"},
    {"qwen2.5coder32b qwq32b qwq32bpreview deepseekr1distillqwen32b", "qwen2.5-32b"},
    {"qwen272b qwen2.5math72b", "qwen2.5-72b"},
    {"qwen3coder30ba3b", "qwen3-30b-a3b"},
    {"gemma1.12b codegemma2b", "gemma-2b"},
    {"gemma1.17b codegemma7b zephyr7bgemma", "gemma-7b"},
    {"phi3mini phi3mini4k phi3mini128k", "phi3.5-mini"},
    {"phi4", "phi4-14b"},
    {"smollm135m", "smollm2-135m"},
    {"smollm360m", "smollm2-360m"},
    {"smollm1.7b", "smollm2-1.7b"},
    {"deepseekmath7b deepseekcoder7bv1.5", "deepseek-llm-7b"},
    {"deepseekcoderv2lite", "deepseek-v2-lite"},
    {"olmo211247b", "olmo2-7b"},
    {"internlm2.57b", "internlm2-7b"},
    {"yi1.56b", "yi-6b"},
    {"yi1.534b", "yi-34b"},
    {"llama4scout17b16e", "llama4-scout"},
    {"llama4maverick17b128e", "llama4-maverick"},
    {"deepseekr1", "deepseek-v3"},
    {"qwen3.827b", "qwen3.6-27b"},
    {"glm5.3", "glm-5.2"},
    {"minimaxm2.7", "minimax-m2.5"},
    {"hy3preview", "hy3"},
    {"gpt2", "gpt2-small"},
};

using NameWords = std::span<const std::string>;

bool has_word(NameWords words, std::string_view listed) {
  return std::ranges::any_of(words,
                             [&](const std::string& word) { return is_listed(word, listed); });
}

/// Returns whether `word` specifies a model size, such as "8b", "135m", "8x7b", "a3b" or "mini".
bool is_size_word(const std::string& word) {
  const std::size_t digit = word.starts_with('a') ? 1 : 0;
  return is_listed(word, kSizeWords) ||
         (word.size() > digit + 1 && is_listed(word, "*b *m *x") &&
          word.find_first_not_of("0123456789.x", digit) >= word.size() - 1);
}

bool hints_at_sizes(NameWords words) {
  return std::ranges::any_of(words, is_size_word) || has_word(words, kReshapingWords) ||
         has_word(words, kMultimodalWords);
}

/// Splits a path component into lowercase words. An underscore that represents a decimal point, as
/// in "qwen2_5" and "1_5b", is replaced by "." instead of separating words.
std::vector<std::string> words_of_component(const std::string& component) {
  std::string text = "--" + lower_case(component) + "--";
  const auto is_digit = [&](std::size_t at) { return text[at] >= '0' && text[at] <= '9'; };
  const auto is_gap = [&](std::size_t at) { return text[at] == '-' || text[at] == '_'; };
  for (std::size_t i = 2; i + 2 < text.size(); ++i)
    if (text[i] == '_' && is_digit(i - 1) && is_digit(i + 1) &&
        (is_gap(i + 2) || (text[i + 2] == 'b' && text[i - 1] < '2' && is_gap(i - 2))))
      text[i] = '.';
  return split_at(text, "-_ ");
}

std::vector<std::string> words_of_name(const std::string& name) {
  const std::vector<std::string> components = split_at(name, "/");
  return components.empty() ? components : words_of_component(components.back());
}

std::vector<std::string> telling_words(std::vector<std::string> words) {
  std::erase_if(words, [](const std::string& word) { return is_listed(word, kWordsWithoutSizes); });
  return words;
}

/// Joins the significant words of a model's name. Both "Meta-Llama-3.1-8B-Instruct" and
/// "llama3.1-8b" lead to "llama3.18b".
std::string bare_name(NameWords words) {
  std::string bare;
  for (const std::string& word : words) bare += word;
  return bare;
}

std::map<std::string, std::string> models_by_bare_name(const Library& library) {
  std::map<std::string, std::string> models;
  const auto shipped = shipped_files(library, &Library::model_file);
  for (const auto& [names, model] : kSameSizes)
    if (shipped.contains(std::string(model)))
      for (const std::string& name : split_at(names, " ")) models.emplace(name, model);
  for (const auto& [model, file] : shipped)
    models.emplace(bare_name(telling_words(words_of_name(model))), model);
  return models;
}

/// Returns whether `words` match `model` only because a digit of their size is taken for its
/// version, as "Qwen-34B" matches qwen3-4b.
bool has_longer_size(NameWords words, const std::string& model) {
  const std::string size = model.substr(model.rfind('-') + 1);
  return is_size_word(words.back()) && words.back() != size && words.back().ends_with(size);
}

/// Returns the model whose name matches the longest consecutive run of `words`, provided that the
/// remaining words do not suggest a different size. Returns "" otherwise.
std::string model_among(NameWords words, const std::map<std::string, std::string>& models) {
  constexpr std::size_t kMaxWords = 8;
  for (std::size_t count = std::min(words.size(), kMaxWords); count > 0; --count)
    for (std::size_t first = 0; first + count <= words.size(); ++first) {
      const NameWords run = words.subspan(first, count);
      const auto found = models.find(bare_name(run));
      // A match of only some of the words must include a model size such as "7b". A name without a
      // size, such as DeepSeek-R1, is also a prefix of other models' names.
      if (found != models.end() && !has_longer_size(run, found->second) &&
          (count == words.size() || std::ranges::any_of(run, is_size_word)) &&
          !hints_at_sizes(words.first(first)) && !hints_at_sizes(words.subspan(first + count)))
        return found->second;
    }
  return "";
}

/// Returns the folder of the Hugging Face cache, from the environment variables that
/// huggingface_hub/constants.py reads.
std::filesystem::path hub_cache_folder() {
  constexpr std::pair<const char*, const char*> kRoots[] = {{"HF_HUB_CACHE", ""},
                                                            {"HUGGINGFACE_HUB_CACHE", ""},
                                                            {"HF_HOME", "hub"},
                                                            {"XDG_CACHE_HOME", "huggingface/hub"},
                                                            {"HOME", ".cache/huggingface/hub"}};
  for (const auto& [variable, below] : kRoots)
    if (const char* const root = std::getenv(variable); root != nullptr && *root != '\0')
      return std::filesystem::path(root) / below;
  return {};
}

}  // namespace

std::string cached_checkpoint(const std::string& name) {
  const std::vector<std::string> components = split_at(name, "/");
  if (components.empty() || components.size() > 2 || name.find_first_of("/.") == 0) return "";
  std::string folder = "models";
  for (const std::string& component : components) folder += "--" + component;
  const std::filesystem::path repository = hub_cache_folder() / folder;
  std::error_code failed;
  if (!std::filesystem::is_regular_file(repository / "refs/main", failed)) return "";
  const std::vector<std::string> revision =
      split_at(read_text_file(repository / "refs/main", 1024), " \n");
  if (revision.empty()) return "";
  const std::filesystem::path snapshot = repository / "snapshots" / revision.front();
  return std::filesystem::exists(snapshot / "config.json", failed) ? snapshot.string() : "";
}

ModelOfName shipped_model_for(const std::string& name, const Library& library) {
  const std::map<std::string, std::string> models = models_by_bare_name(library);
  const std::vector<std::string> components = split_at(name, "/");
  for (auto component = components.rbegin(); component != components.rend(); ++component) {
    const std::vector<std::string> words = telling_words(words_of_component(*component));
    const bool is_last = component == components.rbegin();
    const std::string model = model_among(words, models);
    if (!model.empty() && is_last && models.contains(bare_name(words)))
      return {model, name + " has the sizes of the shipped model " + model, true};
    // Any other match, such as a partial match or one with a parent folder, counts only if the name
    // includes a model size, such as "8b".
    if (!model.empty() && std::ranges::any_of(words, is_size_word))
      return {model, name + " is derived from the shipped model " + model +
                         " and has its sizes, as its name suggests; if not, pass its config.json "
                         "with --model"};
    if (hints_at_sizes(words)) break;
  }
  return {};
}

bool names_multimodal_model(const std::string& name) {
  return has_word(words_of_name(name), kMultimodalWords);
}

QuantizationOfName quantization_of_name(const std::string& name) {
  const std::vector<std::string> words = words_of_name(name);
  const bool has_8_bits = has_word(words, "8bit int8");
  if (has_word(words, "gptq awq") && !has_8_bits) return {true, BaseWeights::kGptqInt4};
  if (has_word(words, "bnb nf4"))
    return {true, has_8_bits ? BaseWeights::kInt8 : BaseWeights::kNf4Double};
  return {has_8_bits || has_word(words, "4bit 3bit 2bit int4 nvfp4 w4a16 w8a8 aqlm hqq gguf")};
}

}  // namespace stepcast
