#include "sim/apps/interop/importers/logs/unsloth_banner.h"

#include <algorithm>
#include <cmath>

#include "sim/apps/interop/importers/logs/log_readers.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

/// The messages of Unsloth that state a setting. The one about offloaded "gradients" comes from its
/// activation checkpointing, which moves each layer's input to the host.
constexpr SettingMessage kUnslothMessages[] = {
    {"Will smartly offload gradients", "gradient_checkpointing", "true"},
    {"Padding-free auto-enabled", "padding_free", "true"},
    {"Padding-free enabled", "padding_free", "true"},
    {"Packing enabled", "packing", "true"},
    {"-bnb-4bit", "load_in_4bit", "true"},
    {"Switching to 16bit LoRA", "load_in_4bit", "false"},
};

/// The banner of training has five lines. The rest allows for empty lines and other ranks' output.
constexpr std::int64_t kBannerLines = 16;

}  // namespace

void UnslothBanner::add(const PlainLine& line) {
  if (line.has("Unsloth")) read_message(line);
  if (latest_.counts.line == 0) {
    // Unsloth uses bf16 by default if the GPU supports it, which is what this line reports.
    if (!latest_.family.empty() && line.has("Bfloat16 = "))
      latest_.precision = line.has("Bfloat16 = TRUE") ? "bf16" : "fp16";
  } else if (line.number < latest_.counts.line + kBannerLines) {
    read_counts(line);
  }
  if (latest_.counts.line > 0 && line.has("'rewards/chosen'")) latest_.arguments["trainer"] = "dpo";
}

void UnslothBanner::read_message(const PlainLine& line) {
  if (const auto rest = text_after(line.text, ": Fast "); rest && line.has(" patching")) {
    if (latest_.counts.line > 0) trained_ = latest_;
    latest_ = {.family = lower_case(rest->substr(0, rest->find(' ')))};
  }
  if (line.has("| Num GPUs")) latest_.counts = {.line = line.number};
  if (const std::int64_t layers = count_after(line.text, " patched ", " layers"))
    latest_.layers = {layers, line.number};
  for (const auto& [text, key, value] : kUnslothMessages)
    if (line.has("Unsloth: ") && line.has(text)) latest_.arguments[key] = value;
}

void UnslothBanner::read_counts(const PlainLine& line) {
  // Releases differ in the order and case of the labels, and in the text before the equals sign.
  constexpr std::pair<std::string_view, std::int64_t Counts::*> kLabels[] = {
      {"num gpus used", &Counts::devices},
      {"num examples", &Counts::samples},
      {"num epochs", &Counts::epochs},
      {"total steps", &Counts::steps},
      {"batch size per device", &Counts::micro_batch},
      {"gradient accumulation steps", &Counts::accumulation},
      {"total batch size", &Counts::global_batch},
      {"trainable parameters", &Counts::trainable}};
  const std::string text = lower_case(line.text);
  Counts& counts = latest_.counts;
  for (const auto& [label, count] : kLabels) {
    auto rest = text_after(text_after(text, label).value_or(""), "= ");
    if (!rest || counts.*count != 0) continue;
    counts.*count = std::llround(take_number(*rest).value_or(0));
    if (count == &Counts::trainable)
      counts.parameters = std::max(count_after(*rest, " of ", " "), count_after(*rest, "/", " "));
  }
}

void UnslothBanner::complete(TrainingLog& log) const {
  const Run& run = latest_.counts.line > 0 ? latest_ : trained_;
  const Counts& counts = run.counts;
  if (counts.line == 0) return;
  log.format = LogFormat::kTrainer;
  log.trainer_arguments[kUnslothKey] = "true";
  const auto reject = [&](const std::string& message) {
    log.broken_configuration = {.line = static_cast<int>(counts.line), .message = message};
  };
  if (std::min({counts.micro_batch, counts.accumulation, counts.global_batch, counts.trainable}) ==
          0 ||
      counts.global_batch % counts.micro_batch != 0 ||
      counts.global_batch / counts.micro_batch % counts.accumulation != 0)
    return reject(
        "the banner of Unsloth that begins here is cut off, or its batch sizes disagree; "
        "import a log that has all five of its lines");
  if (counts.devices > 1)
    reject("Num GPUs used = " + std::to_string(counts.devices) +
           ": splitting the model over the GPUs of one process (device_map) is not supported; "
           "import a run with one GPU per process");
  log.broken_batch_sizes.reset();
  log.state(RunFact::kMicroBatch, counts.micro_batch, counts.line);
  log.state(RunFact::kGlobalBatch, counts.global_batch, counts.line);
  log.state(RunFact::kDataParallel, counts.global_batch / counts.micro_batch / counts.accumulation,
            counts.line);
  log.state(RunFact::kLayers, run.layers.value, run.layers.line);
  log.trainable_parameters = log.model.trainable_parameters = counts.trainable;
  log.model.parameters = counts.parameters;
  if (log.model.config.empty()) log.model.name = run.family;
  log.trainer_arguments.insert(run.arguments.begin(), run.arguments.end());
  if (!run.precision.empty()) log.trainer_settings.emplace(run.precision, "true");
  log.samples = counts.samples;
  log.total_steps = counts.steps;
  // The banner rounds the epochs up, so they describe the run only if its steps cover them.
  if (counts.epochs > 0 && counts.steps / counts.epochs >= counts.samples / counts.global_batch)
    log.epochs = static_cast<double>(counts.epochs);
}

}  // namespace stepcast
