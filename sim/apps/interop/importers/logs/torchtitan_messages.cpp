#include "sim/apps/interop/importers/logs/torchtitan_messages.h"

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/apps/interop/importers/logs/torchtitan_model.h"
#include "sim/base/json_writer.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

constexpr SettingMessage kTitanMessages[] = {
    {"Applied full activation checkpointing", kTitanRecomputeKey, "full"},
    {"Applied FullAC activation checkpointing", kTitanRecomputeKey, "full"},
    {"Applied selective activation checkpointing", kTitanRecomputeKey, "selective"},
    {"Applied SelectiveAC activation checkpointing", kTitanRecomputeKey, "selective"},
    {" budget option", kTitanRecomputeKey, "memory_budget"},
    {"TransformerBlock with torch.compile", "compile.enable", "true"},
    {"enable_fsdp_float8_all_gather=True", "float8.enable_fsdp_float8_all_gather", "true"},
    {"Float8 training active with recipe rowwise", "float8.recipe_name", "rowwise"},
    {"Swapped to Float8Linear", kTitanConvertersKey, "float8"},
    {"Swapped to MXLinear", kTitanConvertersKey, "mx"},
    {"layers to MXFP8Linear", kTitanConvertersKey, "mx"},
    {"layers to NVFP4Linear", kTitanConvertersKey, "nvfp4"},
    {" to use dynamic float8", kTitanConvertersKey, "quantize.grouped_mm.float8"},
    {" to use dynamic mxfp8", kTitanConvertersKey, "quantize.grouped_mm.mx"},
    {"Async Tensor Parallelism", "parallelism.enable_async_tensor_parallel", "true"},
    {"Async TP is enabled", "parallelism.enable_async_tensor_parallel", "true"},
    {"Applied CPU Offloading", "training.enable_cpu_offload", "true"},
};

std::vector<std::string> words_after(std::string_view line, std::string_view label) {
  return split_at(text_after(line, label).value_or("").substr(0, 200), " ");
}

}  // namespace

void add_settings_of_titan_message(std::string_view line,
                                   std::map<std::string, std::string>& settings) {
  for (const auto& [text, key, value] : kTitanMessages) {
    if (!text_after(line, text)) continue;
    std::string& stored = settings[key];
    // The converters are a list, and each rank repeats their messages.
    if (stored.empty() || key != std::string_view(kTitanConvertersKey))
      stored = value;
    else if (!is_listed(value, stored))
      stored += std::string(" ") + value;
  }
  if (const auto built = titan_flavor_in(line)) {
    settings["model.name"] = built->name;
    settings["model.flavor"] = built->flavor;
  }
  if (const auto words = words_after(line, "Using pipeline schedule ");
      words.size() > 1 && words[1] == "with") {
    settings[kTitanScheduleKey] = words[0];
    if (const std::int64_t count = count_after(line, " with ", " microbatches"))
      settings["parallelism.pipeline_parallel_microbatches"] = std::to_string(count);
  }
  if (const std::int64_t count = count_after(line, "local batch size", ","))
    settings["training.local_batch_size"] = std::to_string(count);
}

std::string inferred_titan_config(const TrainingLog& log) {
  std::map<std::string, std::string> settings = log.torchtitan_settings;
  if (!settings.contains("model.flavor") || !settings.contains("training.local_batch_size") ||
      log.stated(RunFact::kGpus) == 0 || log.stated(RunFact::kSeqLen) == 0 ||
      log.stated(RunFact::kGlobalBatch) == 0)
    return "";
  settings.emplace(kTitanRecomputeKey, "none");
  settings["training.seq_len"] = std::to_string(log.stated(RunFact::kSeqLen));
  settings["training.global_batch_size"] = std::to_string(log.stated(RunFact::kGlobalBatch));
  JsonWriter json(JsonWriter::Layout::kOneLine);
  json.begin_object();
  for (const auto& [key, value] : settings) json.member(key, value);
  json.end_object();
  return json.text();
}

}  // namespace stepcast
