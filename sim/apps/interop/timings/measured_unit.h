// The units of step times, throughputs and memory sizes. One vocabulary serves typed values, the
// field names of logs and --measured-as: "tok/s/GPU" and "TokensPerSecPerDevice" are the same unit.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "sim/base/error.h"

namespace stepcast {

/// A unit, of which the text may have stated only some parts.
struct MeasuredUnit {
  enum class Measure : std::uint8_t {
    kNone,
    kTime,
    kStepRate,
    kTokenRate,
    kSampleRate,
    kAnyRate,  ///< a throughput that does not say what it counts
    kFlopRate,
    kMfu,
    kMemory
  };
  enum class Scope : std::uint8_t { kUnstated, kTotal, kGpu, kNode };
  /// What a time covers.
  enum class Span : std::uint8_t {
    kUnstated,
    kStep,
    kMicrobatch,
    kInterval,   ///< all steps since the previous line
    kRun,        ///< all steps so far
    kRemaining,  ///< all steps up to the end of the counter
    kSample,
  };

  Measure measure = Measure::kNone;
  double scale = 0;  ///< the factor to seconds, bytes or an amount per second; 0: unstated
  Scope scope = Scope::kUnstated;
  Span span = Span::kUnstated;
  std::string_view memory_kind = {};  ///< "allocated", "reserved", "device" or empty
  bool has_other_words = false;       ///< whether the text had words that belong to no unit

  /// Returns whether a value gives the step time without knowledge of the job's batch.
  bool times_steps() const {
    return (measure == Measure::kTime && span != Span::kSample) || measure == Measure::kStepRate;
  }
  bool counts_samples() const { return measure == Measure::kSampleRate || span == Span::kSample; }
  bool is_speed() const { return measure != Measure::kNone && measure != Measure::kMemory; }
};

/// The sizes of a job that convert a throughput into a step time. An amount is 0 if it is unknown.
struct TimedJob {
  double gpus = 1, nodes = 1;
  double tokens = 0, samples = 0, flops = 0;  ///< per optimizer step, on all GPUs
  double microbatches = 1;                    ///< the gradient accumulation steps
  double peak_flops = 0;                      ///< the peak FLOP/s of all GPUs
  double least_seconds = 0;                   ///< the time of a step at the peak FLOP/s
  double memory_bytes = 0;                    ///< the capacity of one GPU
  bool may_accumulate = false;                ///< `microbatches` is unknown, as for a capture
};

/// Splits a name into lowercase words, at punctuation and in camel case. "/" becomes "per".
std::vector<std::string> name_words(std::string_view name);
/// Returns the name_words() joined by underscores, the form in which names are compared.
std::string name_key(std::string_view name);
bool has_listed_word(std::span<const std::string> words, std::string_view list);

MeasuredUnit unit_named(std::string_view text);
/// Returns `unit` with its unstated parts taken from `other`, if both can be the same unit.
MeasuredUnit filled_unit(MeasuredUnit unit, const MeasuredUnit& other);
/// Returns each unit that the speed `unit` may stand for, with its measure, scale and scope stated.
/// Omits throughputs of an amount that `job` does not know.
std::vector<MeasuredUnit> possible_units(const MeasuredUnit& unit, const TimedJob& job);
/// Converts a value in one of the possible_units(). A time is taken to cover one step or
/// microbatch.
double seconds_per_step(double value, const MeasuredUnit& unit, const TimedJob& job);
/// Returns the unit of a speed as --measured-as takes it: "tokens/s/GPU".
std::string unit_option(const MeasuredUnit& unit);
/// Returns the unit of a speed in words: "tokens per second per GPU".
std::string unit_in_words(const MeasuredUnit& unit);

/// One way to understand a measurement.
struct PossibleReading {
  MeasuredUnit unit = {};
  double seconds = 0;      ///< the resulting step time
  std::string field = {};  ///< empty for a typed value
};

/// Removes the readings that physics rules out, unless it rules out all of them.
void keep_physical_readings(std::vector<PossibleReading>& readings, const TimedJob& job);
/// Throws Error(kInput) with `problem`, followed by each reading and the option that selects it.
[[noreturn]] void ask_for_reading(Problem problem, std::span<const PossibleReading> readings);

/// A value of --measured-as: UNIT, FIELD, FIELD=UNIT, loss=FIELD or "partial".
struct StatedReading {
  enum class Counts : std::uint8_t { kUnstated, kSteps, kMicrobatches, kSamples, kTokens };

  std::string text = {};
  std::string field = {};  ///< the field's name_key(), or empty
  MeasuredUnit unit = {};
  Counts counts = Counts::kUnstated;  ///< what the log's counter counts
  /// The numbers in "5steps/line", "500steps/epoch" and "4microbatches/step"; 0: unstated.
  double steps_per_line = 0, steps_per_epoch = 0, microbatches = 0;
  std::string loss = {};    ///< the name_key() of the field whose values show the run's health
  bool is_partial = false;  ///< The log is not meant to reach its total of steps.
};

/// Throws Error(kUsage) if the text after "=" is no unit.
StatedReading stated_reading(const std::string& text);

}  // namespace stepcast
