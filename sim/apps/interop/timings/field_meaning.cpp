#include "sim/apps/interop/timings/field_meaning.h"

#include <algorithm>
#include <array>
#include <utility>

#include "sim/apps/interop/timings/line_cursor.h"
#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

using Measure = MeasuredUnit::Measure;
using NameWords = std::vector<std::string>;

constexpr std::string_view kTimingWords =
    "time times timer timing dt duration took elapsed elapse runtime wall walltime wallclock "
    "latency t "
    "steptime itertime batchtime bt";
constexpr std::string_view kAverageWords = "avg average mean running overall smoothed ema";
/// These words may accompany a time without changing what it covers.
constexpr std::string_view kNeutralWords =
    "train training perf performance metrics stats info last current curr cur cost taken used "
    "spent "
    "relative process since start clock done finished completed is of for the";
/// These words show that a time or a rate covers a part of a step, or other work than training.
constexpr std::string_view kOtherWorkWords =
    "forward fwd fw backward bwd bw optim* opt comm* reduce allreduce gather allgather sync clip* "
    "sav* checkpoint* ckpt load* compil* init* setup warmup generat* infer* decode prefill rollout "
    "gc std stddev minimum max limit timeout hardware var variance maximum worst fastest slowest";

/// Returns whether `key` names a percentile other than the median, as "step_time_p75" does.
bool names_outer_percentile(const std::string& key) {
  if (is_listed(key, "p9* *_p9* p_9* *_p_9*")) return true;
  return std::ranges::any_of(split_at(key, "_"), [](const std::string& word) {
    return word[0] == 'p' && word.size() == 3 && number_of<int>(word.substr(1)).value_or(50) != 50;
  });
}

FieldRole role_of_count(NameWords words, std::string_view label) {
  if (label == "kimg") return FieldRole::kSampleCounter;
  if (label == "_step") return FieldRole::kLogCounter;
  if (label.ends_with("step/max_steps")) return FieldRole::kUpdateCounter;
  const std::string key = name_key(label);
  if (is_listed(key,
                "*steps_per_epoch *iters_per_epoch *iterations_per_epoch *updates_per_epoch "
                "*batches_per_epoch *train_batches *training_batches"))
    return FieldRole::kStepsPerEpoch;
  if (is_listed(key,
                "*num_examples *train_samples *training_samples *training_examples "
                "*training_images *train_size *train_dataset_size *training_set_size") &&
      !has_listed_word(words, "consumed max"))
    return FieldRole::kSamplesPerEpoch;
  const bool is_sum = has_listed_word(words, "consumed seen total trained processed count");
  const bool is_number = has_listed_word(words, "num");
  std::erase_if(words, [](const std::string& word) {
    return is_listed(
        word, "train training idx id index num no count seen trained processed consumed done");
  });
  if (words.empty()) return FieldRole::kOther;
  const std::string last = words.back(), before = words.size() > 1 ? words[words.size() - 2] : "";
  // A slash separates a group from a name, as in "trainer/step", but the word "per" makes a ratio.
  if (before == "per" && label.find('/') == std::string_view::npos) return FieldRole::kOther;
  if (is_listed(last, "epoch ep")) return FieldRole::kEpoch;
  if (last == "size" && before == "batch" && has_listed_word(words, "global"))
    return FieldRole::kBatchSize;
  if (is_sum && last == "tokens") return FieldRole::kTokenCounter;
  if (is_sum && is_listed(last, "samples examples images")) return FieldRole::kSampleCounter;
  if (!is_listed(last,
                 "step steps gstep it itr iter iters iteration iterations batch batches minibatch "
                 "microbatch update updates upd up"))
    return FieldRole::kOther;
  if (before == "skipped") return FieldRole::kSkippedSteps;
  if (has_listed_word(words,
                      "warmup warm nan acc accum* decay save every best remaining tokens samples"))
    return FieldRole::kOther;
  if (has_listed_word(words, "max total") && last.ends_with('s')) return FieldRole::kTotalSteps;
  if (has_listed_word(words, "max")) return FieldRole::kOther;
  if (last.find("batch") != std::string::npos || is_listed(before, "micro local"))
    return before == "global" ? FieldRole::kOther : FieldRole::kBatchCounter;
  if (is_listed(before, "global opt optim* update current completed") || last == "gstep" ||
      (last.starts_with("up") && (is_number || last != "update")))
    return FieldRole::kUpdateCounter;
  return last.starts_with("it") ? FieldRole::kIterationCounter : FieldRole::kStepCounter;
}

/// Returns the role of a time or a rate, and sets how clearly it covers a step.
FieldRole role_of_speed(const NameWords& words, FieldMeaning& meaning) {
  using Clarity = FieldMeaning::Clarity;
  MeasuredUnit& unit = meaning.unit;
  const bool is_time = unit.measure == Measure::kTime;
  // In "loss 3.1 (best) step_time 2 s", the remark belongs to the loss.
  if (has_listed_word(words, "best") && !meaning.name.starts_with("best)"))
    return FieldRole::kOther;
  // The Trainer prints these two rates once, for the whole run. Axolotl's rate counts only the
  // tokens that have a label.
  if (has_listed_word(words, kOtherWorkWords) || names_outer_percentile(meaning.key) ||
      is_listed(meaning.key, "*train_steps_per_second *train_samples_per_second") ||
      meaning.key.ends_with("tokens_per_train_per_sec_per_gpu") ||
      (is_time && unit.times_steps() &&
       has_listed_word(words, "token tokens sample samples kimg percent")))
    return FieldRole::kOther;
  if (is_time && has_listed_word(words, "epoch")) return FieldRole::kEpochTime;
  // The "total" of a time refers to the parts of a step, not to the GPUs.
  if (is_time && unit.scope == MeasuredUnit::Scope::kTotal) unit.scope = {};
  if (has_listed_word(words, "steptime itertime batchtime bt"))
    unit.span = MeasuredUnit::Span::kStep;
  // "time per 100 iter" covers several steps, although its last word is singular.
  for (std::size_t i = 1; is_time && i + 1 < words.size(); ++i) {
    const int count = number_of<int>(words[i]).value_or(0);
    if (count <= 1 || !is_listed(words[i - 1], "per for last over")) continue;
    unit.span = {};
    if (has_listed_word(std::span(words).subspan(i), kStepNouns))
      meaning.named_steps = count;
    else if (words[i - 1] == "per" && unit_named(words[i + 1]).measure != Measure::kTime)
      return FieldRole::kOther;
  }
  const bool is_per_step = unit.measure == Measure::kStepRate ||
                           (is_time && (unit.span == MeasuredUnit::Span::kStep ||
                                        unit.span == MeasuredUnit::Span::kMicrobatch));
  const bool is_plain = std::ranges::all_of(words, [](const std::string& word) {
    return number_of<int>(word) || is_listed(word, kTimingWords) ||
           is_listed(word, kNeutralWords) || is_listed(word, kAverageWords) ||
           !unit_named(word).has_other_words;
  });
  meaning.has_plain_name = is_plain;
  meaning.clarity = is_per_step ? Clarity::kPerStep
                    : is_plain || (!is_time && unit.measure != Measure::kAnyRate)
                        ? Clarity::kPlain
                        : Clarity::kDoubtful;
  // The "train_speed" of ms-swift is a mean, too.
  meaning.is_average =
      has_listed_word(words, kAverageWords) || meaning.key.find("train_speed") != std::string::npos;
  meaning.may_be_clock =
      is_time && !is_per_step &&
      has_listed_word(words, "elapse* total wall* runtime relative since cumulative");
  return FieldRole::kSpeed;
}

FieldRole role_of_field(const NameWords& words, FieldMeaning& meaning) {
  MeasuredUnit& unit = meaning.unit;
  const auto has = [&](std::string_view list) { return has_listed_word(words, list); };
  // A name with a call is from source code, which some programs copy into their logs.
  if (meaning.is_of_evaluation || meaning.name.find("() ") != std::string::npos)
    return FieldRole::kOther;
  if (has("*loss loss* ppl perplexity xent nll") && !has("time")) return FieldRole::kLoss;
  if (has("mem memory vram") ||
      (!unit.memory_kind.empty() && (has("max peak") || unit.measure == Measure::kMemory))) {
    // In torch.cuda.memory_stats(), "allocated" and "freed" after a pool are sums over the run.
    if (unit.is_speed() || is_listed(meaning.key, "*_all_allocated *_pool_allocated *_freed") ||
        has("cpu host ram rss free total available capacity percent pct delta "
            "retries inactive theoretical estimated limit len swap sys frac* ratio "
            "activation* increase growth diff") ||
        (has("util*") && unit.scale == 0))
      return FieldRole::kOther;
    unit.measure = Measure::kMemory;
    meaning.is_peak = has("max peak maximum");
    return FieldRole::kMemory;
  }
  if (has("eta remain* left etc estimated")) return FieldRole::kRemainingTime;
  if (has("timestamp stamp datetime date ts")) return FieldRole::kTimeStamp;
  if ((unit.measure == Measure::kNone || unit.measure == Measure::kAnyRate) &&
      (has(kTimingWords) || meaning.key == "data" || (has("cost") && has("batch step reader")))) {
    unit.measure = Measure::kTime;
    unit.scale = 0;
  }
  if (unit.measure == Measure::kTime && has("data dataload* loader reader"))
    return has("percent") ? FieldRole::kOther : FieldRole::kDataWait;
  return unit.is_speed() ? role_of_speed(words, meaning) : role_of_count(words, meaning.name);
}

/// Returns the factor in the name of a rate, as in "kTokens/s" or "tokens/s (M)", or 1.
double multiplier_in_name(const FieldMeaning& meaning) {
  const MeasuredUnit& unit = meaning.unit;
  // A separate factor belongs to the previous number, as in "seen 12 M tok/s 4000", unless it
  // follows a bracket that the name closes.
  const std::size_t space = meaning.name.find(' ');
  const bool is_separate =
      space == 1 || is_listed(meaning.name.substr(0, space), "thousand million");
  if (meaning.role != FieldRole::kSpeed || unit.times_steps() || unit.scale != 1 ||
      (is_separate && meaning.name.find('(') <= meaning.name.find(')')))
    return 1;
  if (is_listed(meaning.key,
                "k_tok* *_k_tok* ktok* *_ktok* k_samples* *_k_samples* *_k *_thousands *_thousand "
                "thousand_*"))
    return 1e3;
  return is_listed(meaning.key,
                   "m_tok* *_m_tok* mtok* *_mtok* m_samples* *_m_samples* *_m *_millions *_million "
                   "million_*")
             ? 1e6
             : 1;
}

/// Returns `name` with other words in place of those that only look like units of time, as in
/// "d_step_time". Such a word is a unit only at the end, in brackets or beside "per".
std::string without_false_units(const std::string& name) {
  const NameWords words = name_words(name);
  std::string result;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::string& word = words[i];
    if (is_listed(word, "ktok* mtok*")) {  // multiplier_in_name() reads the first letter.
      result += "tokens ";
      continue;
    }
    const bool is_kept =
        !is_listed(word, i == 0 ? "d h m min ns s" : "d h m min ns") || i + 1 == words.size() ||
        (words[i + 1] == "per" && word != "d") ||
        (word == "s" && words.size() == 2 && is_listed(words[1], "it iter step")) ||
        (i > 0 && words[i - 1] == "per" && unit_named(result + word).measure > Measure::kTime) ||
        name.find(word + ')') != std::string::npos || name.find(word + ']') != std::string::npos;
    result += (is_kept ? word : word == "min" ? "minimum" : "other") + ' ';
  }
  return result;
}

/// Returns whether the reader knows every part of `word`, which therefore is no secret.
bool is_known_word(const std::string& word) {
  return std::ranges::all_of(name_words(word), [](const std::string& part) {
    const FieldMeaning alone = field_meaning(part, "");
    return alone.role != FieldRole::kOther || alone.is_of_evaluation || part == "per" ||
           number_of<int>(part) || !unit_named(part).has_other_words ||
           std::ranges::any_of(std::array{kNeutralWords, kAverageWords, kOtherWorkWords},
                               [&](std::string_view list) { return is_listed(part, list); });
  });
}

}  // namespace

FieldMeaning FieldMeaning::as_found_in(std::string_view line) const {
  constexpr std::size_t kMaxQualifier = 8;
  const std::vector<std::string> words = split_at(name, " ");
  if (words.empty()) return *this;
  // The scanner may have composed or translated the name, so that the line has only its start.
  const std::optional<std::string_view> rest = text_after(line, name);
  const std::size_t at = line.find(rest ? name : words.front());
  const std::string_view after = rest.value_or("").substr(0, 2);
  // The name of a table's column is not in its rows, and quotes delimit a key.
  if (at == std::string_view::npos || after == "\":" || after == "':") return *this;
  const std::size_t mark = at == 0 ? at : line.find_last_not_of(" \"'", at - 1);
  const bool follows_key = char_at(line, mark) == '=' ||
                           (char_at(line, mark) == ':' && !is_ascii_digit(char_at(line, mark - 1)));
  std::size_t first = words.size();
  while (first > 0 && is_known_word(words[first - 1])) --first;
  // The last word is the name, unless it is a key's value or a unit alone gives the meaning.
  const bool is_name =
      after.starts_with(':') || after.starts_with('=') ||
      (words.size() == 1 ? !follows_key
                         : !has_unit_suffix || !unit.is_speed() ||
                               field_meaning(words.back(), "").role != FieldRole::kOther);
  if (first == words.size() && is_name) --first;
  // One plain word may qualify a name, as in "grad norm".
  if (first == 1 && words.size() == 2 && !follows_key && words[0].size() <= kMaxQualifier &&
      std::ranges::all_of(words[0], is_ascii_letter))
    first = 0;
  FieldMeaning found = *this;
  if (first == 0) return found;
  found.shown = "...";
  for (const std::string& word : std::span(words).subspan(first)) found.shown += ' ' + word;
  return found;
}

std::string FieldMeaning::offered_key() const {
  return shown == name ? key : name_key("field " + shown);
}

double take_multiplier(std::string_view& suffix) {
  constexpr std::pair<std::string_view, double> kMultipliers[] = {
      {"k", 1e3}, {"K", 1e3}, {"thousand", 1e3}, {"M", 1e6}, {"million", 1e6},
      {"B", 1e9}, {"G", 1e9}, {"billion", 1e9},  {"T", 1e12}};
  for (const auto& [word, value] : kMultipliers)
    if (suffix.starts_with(word) && (suffix == word || suffix[word.size()] == ' ' ||
                                     suffix.substr(word.size()).starts_with("tok"))) {
      suffix.remove_prefix(word.size());
      return value;
    }
  return 1;
}

FieldMeaning field_meaning(std::string_view label, std::string_view suffix) {
  FieldMeaning meaning;
  const bool may_be_bytes = suffix == "B";
  meaning.multiplier = label == "kimg" ? 1e3 : take_multiplier(suffix);
  // In "time (data): 2.0 (0.1)", the name in parentheses belongs to the second number.
  if (label == "time (data)") label = "time";
  if (suffix.starts_with(' ')) suffix.remove_prefix(1);
  const MeasuredUnit after = unit_named(suffix);
  // In "16 sent/s - 900 words/s", the name before the second number is the unit of the first.
  if (is_listed(label, "*/s */sec") && label.find_first_of(" _") == std::string_view::npos &&
      after.is_speed() && suffix.find('/') != std::string_view::npos &&
      unit_named(label).measure != after.measure)
    label = "";
  const bool is_count = is_listed(suffix, "batch batches steps iters iterations updates epoch");
  meaning.has_unit_suffix =
      suffix == "%" || is_count || (!after.has_other_words && after.measure != Measure::kNone);
  meaning.shown = meaning.name = label.empty() || is_count ? suffix : label;
  meaning.key = name_key(meaning.name);
  meaning.id = std::hash<std::string>()(meaning.key);
  if (!meaning.has_unit_suffix && !suffix.empty()) return meaning;
  // Weights & Biases exports a column as "RUN - METRIC".
  std::string metric = meaning.name + (suffix == "%" ? "%" : "");
  if (const std::size_t dash = metric.rfind(" - "); dash != std::string::npos)
    metric.erase(0, dash);
  metric = without_false_units(metric);
  const NameWords words = name_words(metric);
  meaning.is_of_evaluation =
      has_listed_word(words, "eval* val valid validat* test testing cv") ||
      (has_listed_word(words, "dev") && !is_listed(meaning.key, "*_per_*_per_dev"));
  meaning.unit = filled_unit(after, unit_named(metric));
  meaning.role = role_of_field(words, meaning);
  meaning.has_plain_name &= !label.empty();
  // A program may switch between "980 ms/step", "1.2 s/step" and "0.8 it/s" for one field.
  if (label.empty() && meaning.clarity == FieldMeaning::Clarity::kPerStep &&
      meaning.unit.span != MeasuredUnit::Span::kMicrobatch)
    meaning.id = std::hash<std::string>()("s/step");
  if (meaning.role == FieldRole::kMemory && meaning.unit.scale == 0 && meaning.multiplier >= 1e6)
    meaning.unit.scale = std::exchange(meaning.multiplier, 1);
  if (meaning.role == FieldRole::kMemory && may_be_bytes) meaning.unit.scale = 1;
  if (meaning.multiplier == 1) meaning.multiplier = multiplier_in_name(meaning);
  return meaning;
}

}  // namespace stepcast
