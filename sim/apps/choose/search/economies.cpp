#include "sim/apps/choose/search/economies.h"

#include <algorithm>
#include <memory>
#include <utility>

#include "sim/base/messages/audience.h"
#include "sim/model/composition.h"
#include "sim/model/parts.h"
#include "sim/plan/adapters.h"
#include "sim/plan/microbatches.h"
#include "sim/plan/objective.h"

namespace stepcast {
namespace {

bool chunk_the_loss(Scenario& scenario) {
  // A DPO trainer that takes the logits from the model, as LLaMA-Factory's, has no chunked loss.
  if (scenario.traits.dpo_casts_logits && is_dpo(scenario.training)) return false;
  return std::exchange(scenario.training.loss, Loss::kChunked) != Loss::kChunked;
}

/// Switches to padding-free batching, which concatenates the samples of each microbatch. Unlike
/// packing to seq_len, it does not change which samples a step trains on.
///
/// It is not applicable to DPO or images, which TRL always pads, or to recurrent layers, which
/// would carry their state from one sample to the next. It also needs FlashAttention 2, and
/// therefore a GPU with bf16.
bool remove_padding(Scenario& scenario) {
  Training& training = scenario.training;
  if (!has_lengths(training) || !training.lengths->pads() || is_dpo(training) ||
      embeds_images(scenario.model) || has_recurrent_mixer(scenario.model) ||
      has_block(scenario.model, &GenericBlock::mixes_tokens) || size_of(training.precision) > 2 ||
      scenario.topology.device.peak_bf16 == FlopsPerSec{})
    return false;
  SequenceLengths lengths = *training.lengths;
  lengths.batching = Batching::kPaddingFree;
  lengths.attention_skips_padding = false;
  training.lengths = std::make_shared<const SequenceLengths>(std::move(lengths));
  return true;
}

bool load_frozen_weights_in_bf16(Scenario& scenario) {
  std::shared_ptr<const Adapters>& adapters = scenario.training.adapters;
  if (!adapters || !adapters->upcast_frozen) return false;
  Adapters changed = *adapters;
  changed.upcast_frozen = false;
  adapters = std::make_shared<const Adapters>(std::move(changed));
  return true;
}

/// Drops the fp32 master weights. This is applicable only with bf16 and FSDP2, because DeepSpeed
/// and fp16 loss scaling both require master weights.
bool train_in_bf16(Scenario& scenario) {
  Training& training = scenario.training;
  return !training.adapters && training.precision == Dtype::kBf16 && scenario.traits.fsdp2 &&
         std::exchange(training.formats.master_weights, false);
}

/// Switches fp32 training to bf16, for both the weights and the computation.
bool compute_in_bf16(Scenario& scenario) {
  if (size_of(scenario.training.precision) < 4) return false;
  scenario.training.precision = Dtype::kBf16;
  load_frozen_weights_in_bf16(scenario);
  train_in_bf16(scenario);
  return true;
}

/// Replaces Adam or AdamW with 8-bit Adam, and returns whether it did. Applies only to FSDP2,
/// because DeepSpeed substitutes its own optimizer when it offloads.
bool use_8_bit_adam(Scenario& scenario) {
  std::string& optimizer = scenario.training.optimizer;
  if ((optimizer != "adam" && optimizer != "adamw") || !scenario.traits.fsdp2) return false;
  if (scenario.software.framework == Framework::kMegatron) return false;  // Its FSDP2 has none.
  optimizer = "adam_8bit";
  // The Trainer keeps the moments of a trained embedding in fp32.
  if (scenario.software.framework == Framework::kAccelerate && !scenario.training.adapters)
    scenario.training.formats.moments = StateDtype::kFp32;
  return true;
}

constexpr Economy kEconomies[] = {
    {"training.loss", chunk_the_loss},
    {"training.batching", remove_padding, true},
    {"training.precision", compute_in_bf16},
    {"training.adapters.upcast_frozen", load_frozen_weights_in_bf16},
    {"training.master_weights", train_in_bf16},
    {"training.optimizer", use_8_bit_adam},
};

constexpr NamedSetting kNamedSettings[] = {
    {"training.batching=padding_free", "padding-free batches"},
    {"training.batching=packed", "packed samples"},
    {"plan.recompute=full", "full recomputation"},
    {"plan.recompute=selective", "selective recomputation"},
    {"plan.recompute=none", "no recomputation"},
    {"training.loss=chunked", "a chunked loss"},
    {"training.optimizer=adam_8bit", "8-bit Adam"},
    {"training.moment_dtype=fp32", "fp32 moments for the embedding"},
    {"training.master_weights=false", "no fp32 master weights"},
    {"training.adapters.upcast_frozen=false", "frozen weights in 16 bits"},
};

}  // namespace

std::span<const Economy> economies() { return kEconomies; }

Scenario with_economies(Scenario scenario, const std::vector<std::string>& settings) {
  if (settings.empty()) return scenario;
  const auto is_wanted = [&](const std::string& setting) {
    return std::ranges::count(settings, setting) > 0;
  };
  for (const Economy& economy : economies())
    if (Scenario changed = scenario;
        economy.apply(changed) &&
        std::ranges::all_of(settings_between(scenario, changed), is_wanted))
      scenario = std::move(changed);
  return scenario;
}

std::string set_options(const std::vector<std::string>& settings) {
  std::string text;
  for (const std::string& setting : settings) {
    // Layouts and partial recomputation have characters that a shell would interpret.
    const bool is_plain = setting.find_first_of(" |*()[\"") == std::string::npos;
    if (audience.is_buyer)
      text += (text.empty() ? " " : " and ") + setting_words(setting);
    else
      text += " --set " + (is_plain ? setting : "'" + setting + "'");
  }
  return text;
}

std::string economies_text(const std::vector<std::string>& settings) {
  return " use" + set_options(settings) + "; they are slower or do not fit otherwise";
}

std::span<const NamedSetting> named_settings() { return kNamedSettings; }

std::string setting_words(std::string_view setting) {
  const auto* const named = std::ranges::find(kNamedSettings, setting, &NamedSetting::technical);
  if (named != std::end(kNamedSettings)) return std::string(named->plain);
  std::string words(setting.substr(setting.rfind('.', setting.find('=')) + 1));
  std::ranges::replace(words, '_', ' ');
  std::ranges::replace(words, '=', ' ');
  return words;
}

}  // namespace stepcast
