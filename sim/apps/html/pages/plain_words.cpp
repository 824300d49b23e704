#include "sim/apps/html/pages/plain_words.h"

#include <algorithm>
#include <optional>

namespace stepcast {
namespace {

constexpr Wording kNamedSettings[] = {
    {"training.batching=padding_free", "padding-free batches"},
    {"training.batching=packed", "packed samples"},
    {"plan.recompute=full", "full recomputation"},
    {"plan.recompute=selective", "selective recomputation"},
    {"plan.recompute=none", "no recomputation"},
    {"training.loss=chunked", "a chunked loss"},
    {"training.optimizer=adam_8bit", "8-bit Adam"},
    {"training.master_weights=false", "no fp32 master weights"},
    {"training.adapters.upcast_frozen=false", "frozen weights in 16 bits"},
};

/// Phrases and their plain-English replacements. "{}" matches one value, which is copied to any
/// "{}" in the replacement. If several phrases match at a position, the first in this table is
/// used.
constexpr Wording kPlainPhrases[] = {
    {"--packing --global-batch-size {}", "{} packed sequences per step"},
    {"--global-batch-size {}", "a global batch of {}"},
    {"--precision {}", "{} precision"},
    {"--packing", "packed samples"},
    {"with --measured", "as a measured run"},
    {"and add --measured", "and add it as a measured run"},
    {", or raise --headroom", ""},
    {"less than --headroom", "too little free memory"},
    {"leave --headroom free", "leave enough memory free"},
    {"; `stepcast tune --vary` tries its arguments", ""},
    {", whose script --launch prints,", " with its launch script,"},
    {"; --launch prints its script", " with its launch script"},
    {" with stepcast capture --measure", " with your script"},
    {" (see `stepcast explain`)", ""},
    {". Save this choice with -o FILE; stepcast probe FILE --gpus {} -o probes writes "
     "the runs to time",
     ", and time this plan on them"},
    {"compare them with --offers", "compare again at those prices"},
    {"give --offers a rental and an offer with the term \"owned\"",
     "add a rental offer and a purchase offer"},
    {"give a price with --offers", "give its price"},
    {"its topology has no price_per_gpu_hour", "it has no list price"},
    {"share_in_use", "utilization"},
    {"(on_demand,", "(on demand,"},
    {": training.{}", ""},
    {", +-", ", ±"},
};

/// Returns the first space-delimited word of `text`, without trailing punctuation.
std::string_view leading_value(std::string_view text) {
  const std::string_view word = text.substr(0, text.find(' '));
  return word.substr(0, word.find_last_not_of(".,;:)") + 1);
}

/// Removes `prefix` from `text` and returns true if `text` begins with it.
bool skip_prefix(std::string_view& text, std::string_view prefix) {
  if (!text.starts_with(prefix)) return false;
  text.remove_prefix(prefix.size());
  return true;
}

/// If `text` begins with `phrase.technical`, removes that prefix from `text` and returns its
/// plain-English replacement. Otherwise returns nullopt.
std::optional<std::string> take_phrase(std::string_view& text, const Wording& phrase) {
  std::string_view rest = text, value;
  const std::size_t slot = phrase.technical.find("{}");
  if (!skip_prefix(rest, phrase.technical.substr(0, slot))) return std::nullopt;
  if (slot != std::string_view::npos) {
    value = leading_value(rest);
    rest.remove_prefix(value.size());
    if (!skip_prefix(rest, phrase.technical.substr(slot + 2))) return std::nullopt;
  }
  text = rest;
  std::string plain(phrase.plain);
  if (const std::size_t at = plain.find("{}"); at != std::string::npos) plain.replace(at, 2, value);
  return plain;
}

/// If `text` begins with a --set flag or a phrase of kPlainPhrases, removes that prefix from `text`
/// and returns its plain-English replacement. Otherwise returns nullopt.
std::optional<std::string> take_technical_text(std::string_view& text) {
  if (skip_prefix(text, "--set ")) {
    const std::string_view setting = leading_value(text);
    text.remove_prefix(setting.size());
    return setting_words(setting) + (text.starts_with(" --set ") ? " and" : "");
  }
  for (const Wording& phrase : kPlainPhrases)
    if (std::optional<std::string> plain = take_phrase(text, phrase)) return plain;
  return std::nullopt;
}

}  // namespace

std::span<const Wording> named_settings() { return kNamedSettings; }

std::string setting_words(std::string_view setting) {
  const auto* const named = std::ranges::find(kNamedSettings, setting, &Wording::technical);
  if (named != std::end(kNamedSettings)) return std::string(named->plain);
  std::string words(setting.substr(setting.rfind('.', setting.find('=')) + 1));
  std::ranges::replace(words, '_', ' ');
  std::ranges::replace(words, '=', ' ');
  return words;
}

std::string in_plain_words(std::string_view sentence) {
  std::string text;
  while (!sentence.empty()) {
    if (const std::optional<std::string> plain = take_technical_text(sentence)) {
      text += *plain;
    } else {
      text += sentence.front();
      sentence.remove_prefix(1);
    }
  }
  return text;
}

}  // namespace stepcast
