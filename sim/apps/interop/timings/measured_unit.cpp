#include "sim/apps/interop/timings/measured_unit.h"

#include <algorithm>
#include <map>

#include "sim/apps/interop/timings/log_text.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/time_units.h"
#include "sim/base/text_encoding.h"

namespace stepcast {
namespace {

using Measure = MeasuredUnit::Measure;
using UnitScope = MeasuredUnit::Scope;
using UnitSpan = MeasuredUnit::Span;

struct UnitWord {
  std::string_view spellings;
  MeasuredUnit unit;
  bool is_amount = false;  ///< whether the word is a rate only together with a time
};

constexpr UnitWord kUnitWords[] = {
    {"steps its iters iterations batches updates", {Measure::kStepRate}, true},
    {"step it iter itr iteration batch update",
     {.measure = Measure::kStepRate, .span = UnitSpan::kStep},
     true},
    {"microbatch microbatches micro",
     {.measure = Measure::kStepRate, .span = UnitSpan::kMicrobatch},
     true},
    {"tokens token tok toks words", {Measure::kTokenRate}, true},
    {"samples sample images image img imgs im examples ex sequences seq seqs sentences sents utts "
     "clips videos",
     {Measure::kSampleRate},
     true},
    {"ups bps", {Measure::kStepRate, 1}},
    {"tps wps", {Measure::kTokenRate, 1}},
    {"tgs", {Measure::kTokenRate, 1, UnitScope::kGpu}},
    {"throughput speed ips sps fps", {Measure::kAnyRate, 1}},
    {"tflop tflops", {Measure::kFlopRate, 1e12}},
    {"pflop pflops", {Measure::kFlopRate, 1e15}},
    {"mfu", {Measure::kMfu}},
    {"bytes", {Measure::kMemory, 1}},
    {"mib", {Measure::kMemory, 1 << 20}},
    {"gib", {Measure::kMemory, 1 << 30}},
    {"mb", {Measure::kMemory, 1e6}},
    {"gb gigabytes", {Measure::kMemory, 1e9}},
    {"allocated alloc", {.memory_kind = "allocated"}},
    {"reserved cached", {.memory_kind = "reserved"}},
    {"smi", {.memory_kind = "device"}},
    {"gpu device rank chip card", {.scope = UnitScope::kGpu}},
    {"node", {.scope = UnitScope::kNode}},
    {"total global aggregate", {.scope = UnitScope::kTotal}},
    {"interval", {.span = UnitSpan::kInterval}},
    {"cumulative", {.span = UnitSpan::kRun}},
    {"remaining", {.span = UnitSpan::kRemaining}},
    {"per in nvidia percent fraction", {}},
};

constexpr auto kLoggedTimes = time_words("ns", "d");

std::optional<UnitWord> find_unit_word(const std::string& spelling) {
  if (const TimeWord* const time = find_time_word(spelling, kLoggedTimes, "min"))
    return UnitWord{time->name, {Measure::kTime, time->seconds()}};
  static const auto rows = [] {
    std::map<std::string, const UnitWord*> by_spelling;
    for (const UnitWord& row : kUnitWords)
      for (const std::string& word : split_at(row.spellings, " ")) by_spelling.emplace(word, &row);
    return by_spelling;
  }();
  const auto found = rows.find(spelling);
  return found == rows.end() ? std::nullopt : std::optional(*found->second);
}

/// Returns a unit of time for an option, or its name and `ending` for a sentence.
std::string time_spelling(double seconds, bool in_words, const char* ending = "") {
  for (const TimeWord& time : kLoggedTimes)
    if (std::abs(time.seconds() / seconds - 1) < 1e-9)
      return in_words ? std::string(time.name) + ending
                      : std::string(time.symbol == "d" ? time.name : time.symbol);
  return number_text(seconds) + " s";
}

/// Adds the scope, span and memory kind of `other` where `unit` has none.
void add_qualifiers(MeasuredUnit& unit, const MeasuredUnit& other) {
  if (unit.scope == UnitScope::kUnstated) unit.scope = other.scope;
  if (unit.span == UnitSpan::kUnstated) unit.span = other.span;
  if (unit.memory_kind.empty()) unit.memory_kind = other.memory_kind;
}

std::string spelled_unit(const MeasuredUnit& unit, bool in_words) {
  const std::string per = in_words ? " per " : "/";
  const std::string scope = unit.scope == UnitScope::kTotal
                                ? (in_words ? " in total" : "-total")
                                : per + (unit.scope == UnitScope::kGpu ? "GPU" : "node");
  if (unit.measure == Measure::kMfu) return unit.scale == 1 ? "MFU-fraction" : "%MFU";
  if (unit.measure == Measure::kTime) {
    const std::string time = time_spelling(unit.scale, in_words, "s");
    if (unit.span == UnitSpan::kRun) return time + (in_words ? " since the start" : "-cumulative");
    if (unit.span == UnitSpan::kRemaining)
      return time + (in_words ? " until the end" : "-remaining");
    if (unit.span == UnitSpan::kSample) return time + per + "sample" + scope;
    return time + per +
           (unit.span == UnitSpan::kInterval     ? "interval"
            : unit.span == UnitSpan::kMicrobatch ? "microbatch"
                                                 : "step");
  }
  const bool is_flops = unit.measure == Measure::kFlopRate;
  const std::string time = per + time_spelling(is_flops ? 1 : 1 / unit.scale, in_words);
  if (unit.measure == Measure::kStepRate)
    return (unit.span == UnitSpan::kMicrobatch ? "microbatches" : "steps") + time;
  const std::string rate =
      is_flops ? (unit.scale == 1e15 ? "PFLOP" : "TFLOP") + time
               : (unit.measure == Measure::kTokenRate ? "tokens" : "samples") + time;
  return rate + scope;
}

}  // namespace

std::vector<std::string> name_words(std::string_view name) {
  std::string spaced;
  const auto is_lower = [&](std::size_t i) {
    return i < name.size() && name[i] >= 'a' && name[i] <= 'z';
  };
  for (std::size_t i = 0; i < name.size(); ++i) {
    const char c = name[i];
    // The test of the next letter keeps "GiB" together, and that of the one before splits "perGPU".
    if (is_ascii_letter(c) && !is_lower(i) && is_lower(i - 1) &&
        (is_lower(i + 1) || is_lower(i - 2)))
      spaced += ' ';
    if (i > 0 && is_ascii_digit(name[i - 1]) && is_listed(name.substr(i), "step* it* batch*"))
      spaced += ' ';
    if (c == '/' || c == '%')
      spaced += c == '/' ? " per " : " percent ";
    else if (name.substr(0, i + 1).ends_with("µ") || name.substr(0, i + 1).ends_with("μ"))
      spaced += 'u';
    else
      spaced += is_ascii_letter(c) || is_ascii_digit(c) ? c : ' ';
  }
  return split_at(lower_case(spaced), " ");
}

std::string name_key(std::string_view name) {
  std::string key;
  for (const std::string& word : name_words(name)) key += (key.empty() ? "" : "_") + word;
  return key;
}

bool has_listed_word(std::span<const std::string> words, std::string_view list) {
  return std::ranges::any_of(words, [&](const std::string& word) { return is_listed(word, list); });
}

MeasuredUnit unit_named(std::string_view text) {
  const std::vector<std::string> words = name_words(text);
  MeasuredUnit unit;
  Measure amount = Measure::kNone;
  double seconds = 0;
  bool divides = false;
  for (std::size_t i = 0; i < words.size(); ++i) {
    const std::optional<UnitWord> word = find_unit_word(words[i]);
    if (!word) {
      unit.has_other_words = true;
      continue;
    }
    add_qualifiers(unit, word->unit);
    if (word->unit.scope == UnitScope::kGpu) unit.scope = UnitScope::kGpu;
    if (word->is_amount) {
      if (amount <= Measure::kStepRate) amount = word->unit.measure;
      if (word->unit.measure == Measure::kSampleRate && i > 0 && words[i - 1] == "per" &&
          (i == 1 || seconds > 0 || words[i - 2] == "time") && !words[i].ends_with('s'))
        unit.span = UnitSpan::kSample;
    } else if (word->unit.measure == Measure::kTime) {
      if (seconds > 0) continue;
      seconds = word->unit.scale;
      // "it/s" and "tokens_sec" are rates, but "step_sec", "time/s" and "perf/s_per_step" are
      // times.
      divides = amount > Measure::kStepRate || (i == 1 && words[0] == "per") ||
                (amount == Measure::kStepRate && words[i - 1] == "per" && words[i - 2] != "time");
    } else if (word->unit.measure != Measure::kNone) {
      unit.measure = word->unit.measure;
      unit.scale = word->unit.scale;
    }
  }
  if (unit.measure == Measure::kMemory && seconds > 0) return {.has_other_words = true};
  if (unit.measure == Measure::kMfu)
    unit.scale = has_listed_word(words, "percent")    ? 0.01
                 : has_listed_word(words, "fraction") ? 1
                                                      : 0;
  if (unit.measure != Measure::kNone && unit.measure != Measure::kAnyRate) return unit;
  if (divides && unit.span != UnitSpan::kSample) {
    unit.measure = amount == Measure::kNone ? Measure::kAnyRate : amount;
    unit.scale = 1 / seconds;
  } else if (seconds > 0) {
    if (amount > Measure::kStepRate && unit.span != UnitSpan::kSample)
      return {.has_other_words = true};
    unit.measure = Measure::kTime;
    unit.scale = seconds;
  }
  return unit;
}

MeasuredUnit filled_unit(MeasuredUnit unit, const MeasuredUnit& other) {
  if (unit.measure == Measure::kNone ||
      (unit.measure == Measure::kAnyRate && other.measure > Measure::kTime &&
       other.measure < Measure::kAnyRate))
    unit.measure = other.measure;
  if (unit.measure == other.measure && unit.scale == 0) unit.scale = other.scale;
  add_qualifiers(unit, other);
  return unit;
}

std::vector<MeasuredUnit> possible_units(const MeasuredUnit& unit, const TimedJob& job) {
  std::vector<MeasuredUnit> units;
  const auto try_each = [&]<typename Part>(Part MeasuredUnit::*part,
                                           std::initializer_list<Part> values) {
    for (const Part value : values) {
      MeasuredUnit stated = unit;
      stated.*part = value;
      std::ranges::copy(possible_units(stated, job), std::back_inserter(units));
    }
  };
  const bool needs_scope = !unit.times_steps() && unit.measure != Measure::kMfu;
  if (unit.measure == Measure::kNone) {
    try_each(&MeasuredUnit::measure, {Measure::kTime, Measure::kAnyRate});
  } else if (unit.measure == Measure::kAnyRate) {
    try_each(&MeasuredUnit::measure,
             {Measure::kTokenRate, Measure::kSampleRate, Measure::kStepRate});
  } else if (unit.scale == 0) {
    try_each(&MeasuredUnit::scale, {1.0});
    if (unit.measure == Measure::kTime) try_each(&MeasuredUnit::scale, {1e-3});
    if (unit.measure == Measure::kMfu) try_each(&MeasuredUnit::scale, {0.01});
  } else if (needs_scope && unit.scope == UnitScope::kUnstated) {
    try_each(&MeasuredUnit::scope, {UnitScope::kTotal});
    if (job.gpus > 1) try_each(&MeasuredUnit::scope, {UnitScope::kGpu});
  } else if (seconds_per_step(1, unit, job) > 0) {
    units.push_back(unit);
  }
  return units;
}

double seconds_per_step(double value, const MeasuredUnit& unit, const TimedJob& job) {
  value *= unit.scale;
  const double repeats = unit.span == UnitSpan::kMicrobatch ? job.microbatches : 1;
  const double copies = unit.scope == UnitScope::kGpu    ? job.gpus
                        : unit.scope == UnitScope::kNode ? job.nodes
                                                         : 1;
  const double total = value * copies;
  switch (unit.measure) {
    case Measure::kTime:
      return value * (unit.span == UnitSpan::kSample ? job.samples / copies : repeats);
    case Measure::kStepRate:
      return repeats / value;
    case Measure::kTokenRate:
      return job.tokens / total;
    case Measure::kSampleRate:
      return job.samples / total;
    case Measure::kFlopRate:
      return job.flops / total;
    case Measure::kMfu:
      return job.peak_flops > 0 ? job.flops / (value * job.peak_flops) : 0;
    default:
      return 0;
  }
}

std::string unit_option(const MeasuredUnit& unit) { return spelled_unit(unit, false); }
std::string unit_in_words(const MeasuredUnit& unit) { return spelled_unit(unit, true); }

void keep_physical_readings(std::vector<PossibleReading>& readings, const TimedJob& job) {
  // Both limits are assumptions: a training loop takes a millisecond to launch the kernels of a
  // step, and a job with more work than that reaches a thousandth of the peak FLOP/s.
  constexpr double kShortestStep = 1e-3, kMaxSlowdown = 1000;
  const auto rule_out = [&](const auto& is_impossible) {
    if (!std::ranges::all_of(readings, is_impossible)) std::erase_if(readings, is_impossible);
  };
  rule_out([&](const PossibleReading& reading) {
    return reading.seconds < std::max(job.least_seconds, kShortestStep);
  });
  if (job.least_seconds > kShortestStep)
    rule_out([&](const PossibleReading& reading) {
      return reading.seconds > kMaxSlowdown * job.least_seconds;
    });
}

void ask_for_reading(Problem problem, std::span<const PossibleReading> readings) {
  for (const PossibleReading& reading : readings) {
    const std::string option =
        (reading.field.empty() ? "" : reading.field + "=") + unit_option(reading.unit);
    problem.message += "\n  as " + unit_in_words(reading.unit) + ", a step takes " +
                       to_text(Seconds(reading.seconds)) + ": --measured-as " + option;
    problem.fields.push_back({"reading_" + std::to_string(problem.fields.size() + 1), option});
  }
  problem.code = "ambiguous_measurement";
  problem.related = {"--measured-as"};
  throw Error(ErrorKind::kInput, {std::move(problem)});
}

StatedReading stated_reading(const std::string& text) {
  using Counts = StatedReading::Counts;
  constexpr std::pair<std::string_view, Counts> kCounted[] = {
      {"steps", Counts::kSteps},
      {"microbatches", Counts::kMicrobatches},
      {"samples", Counts::kSamples},
      {"tokens", Counts::kTokens}};
  if (text == "partial") return {.text = text, .is_partial = true};
  if (text.starts_with("loss=") && !name_key(text.substr(5)).empty())
    return {.text = text, .loss = name_key(text.substr(5))};
  const std::size_t equals = text.rfind('=');
  const bool has_field = equals != std::string::npos;
  const std::string unit = has_field ? text.substr(equals + 1) : text;
  StatedReading reading{.text = text, .field = has_field ? name_key(text.substr(0, equals)) : ""};
  for (const auto& [name, counts] : kCounted)
    if (unit == name) reading.counts = counts;
  if (reading.counts != Counts::kUnstated) return reading;
  std::string_view ratio = unit;
  if (const double number = take_number(ratio, 1e9).value_or(0); number >= 1e-6) {
    const std::string key = name_key(ratio);
    if (is_listed(key, "step_per_line steps_per_line"))
      return {.text = text, .steps_per_line = number};
    if (is_listed(key, "step_per_epoch steps_per_epoch"))
      return {.text = text, .steps_per_epoch = number};
    if (key == "microbatches_per_step")
      return {.text = text, .counts = Counts::kMicrobatches, .microbatches = number};
  }
  reading.unit = unit_named(unit);
  if (!reading.unit.has_other_words && !name_key(unit).empty()) return reading;
  if (!has_field && !name_key(text).empty()) return {.text = text, .field = name_key(text)};
  throw Error(ErrorKind::kUsage,
              "--measured-as " + text + ": \"" + unit +
                  "\" is no unit; write, for example, ms/step, s/interval, s-cumulative, it/s, "
                  "tokens/s/GPU, samples/s-total, GiB-reserved or microbatches",
              {"--measured-as"});
}

}  // namespace stepcast
