#include "sim/model/huggingface/quantization.h"

#include "sim/base/plain_text.h"
#include "sim/base/words.h"
#include "sim/model/huggingface/huggingface.h"

namespace stepcast {
namespace {

std::string text_in(const JsonValue& config, std::string_view key) {
  const auto value = config.member(key);
  return value ? value->as_string().value_or("") : "";
}

bool is_true_in(const JsonValue& config, std::string_view key) {
  const auto value = config.member(key);
  return value && value->as_boolean().value_or(false);
}

std::int64_t bits_in(const JsonValue& config) {
  for (const char* const key : {"bits", "w_bit", "num_bits"})
    if (const auto value = config.member(key)) return value->as_integer().value_or(0);
  return 0;
}

/// Returns whether `config`, a quantization_config written by the compressed-tensors or ModelOpt
/// library, stores all quantized weights in FP8.
bool has_fp8_weights(const JsonValue& config) {
  if (text_in(config, "quant_algo") == "FP8") return true;
  const auto groups = config.member("config_groups");
  if (!groups || groups->keys().empty()) return false;
  return std::ranges::all_of(groups->keys(), [&](const std::string& name) {
    const auto weights = groups->member(name)->member("weights");
    return weights && bits_in(*weights) == 8 && text_in(*weights, "type") == "float";
  });
}

}  // namespace

std::optional<QuantizedCheckpoint> quantized_checkpoint(const JsonValue& model_file) {
  auto found = model_file.member("quantization_config");
  if (!found || found->is_null()) found = text_part(model_file).member("quantization_config");
  if (!found || !found->is_object() || found->keys().empty()) return std::nullopt;
  const JsonValue& config = *found;
  // Treat bitsandbytes' FP4 format as NF4. The two differ only in their lookup table of 16 values.
  if (is_true_in(config, "load_in_4bit") || is_true_in(config, "_load_in_4bit"))
    return {{config, "4-bit bitsandbytes",
             is_true_in(config, "bnb_4bit_use_double_quant") ? "nf4_double" : "nf4"}};
  if (is_true_in(config, "load_in_8bit") || is_true_in(config, "_load_in_8bit"))
    return {{config, "8-bit bitsandbytes", "int8"}};
  const std::string method = text_in(config, "quant_method");
  if (is_one_of(method, {"fp8", "fbgemm_fp8", "mxfp4"}) || has_fp8_weights(config))
    return std::nullopt;
  const std::int64_t bits = bits_in(config);
  // Treat AWQ as GPTQ, because both store 4-bit integers with a scale and a zero point per group.
  const bool is_int4 = bits == 4 && is_one_of(method, {"gptq", "awq"});
  return {{config,
           (bits > 0 ? std::to_string(bits) + "-bit " : "") + (method.empty() ? "unnamed" : method),
           is_int4 ? "gptq_int4" : ""}};
}

void name_unquantized_modules(const JsonValue& model_file, std::vector<Problem>& warnings) {
  // These modules are never simulated as quantized, or are small projectors.
  constexpr std::string_view kHarmless =
      "*lm_head *embed_tokens *gate *router *merger *projector *modality_projection";
  const auto checkpoint = quantized_checkpoint(model_file);
  for (const char* const key : {"llm_int8_skip_modules", "modules_to_not_convert"}) {
    const auto list = checkpoint ? checkpoint->config.member(key) : std::nullopt;
    if (list && !std::ranges::all_of(list->elements(), [&](const JsonValue& name) {
          return is_listed(name.as_string().value_or(""), kHarmless);
        }))
      warnings.push_back({.path = list->path(),
                          .message = "keeps modules in 16 bits, but they are simulated as "
                                     "quantized, so their weights take more memory than predicted",
                          .code = "model_key_not_modeled"});
  }
}

}  // namespace stepcast
