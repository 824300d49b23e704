// Infers what a number in a log stands for from its name and its unit alone. The values of a field
// and of its neighbors refine this later (witnesses.h).
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "sim/apps/interop/timings/measured_unit.h"

namespace stepcast {

enum class FieldRole : std::uint8_t {
  kOther,
  kLoss,
  kEpoch,
  kTotalSteps,
  kStepsPerEpoch,
  kSamplesPerEpoch,
  kBatchSize,
  kSkippedSteps,
  kMemory,
  kDataWait,
  kRemainingTime,
  kEpochTime,  ///< the whole, elapsed or remaining time of an epoch
  kTimeStamp,
  kSpeed,  ///< a time or a rate
  // The counters follow, in the order of how surely they count optimizer steps.
  kTokenCounter,
  kSampleCounter,
  kLogCounter,  ///< the "_step" of Weights & Biases, which by default counts the calls of log()
  kBatchCounter,
  kIterationCounter,
  kStepCounter,
  kUpdateCounter,
};

struct FieldMeaning {
  /// How clearly the name of a speed says that it covers a whole training step.
  enum class Clarity : std::uint8_t {
    kDoubtful,  ///< "augment_time"
    kPlain,     ///< "time", "tok/s"
    kPerStep,   ///< "step_time", "it/s"
  };

  std::string name = {};   ///< the name as logged, or the unit of a number without a name
  std::string key = {};    ///< the name_key() of `name`
  std::string shown = {};  ///< the part of `name` that reports may quote; see as_found_in()
  std::uint64_t id = 0;    ///< a hash of `key`, but one for all unnamed speeds of steps
  FieldRole role = FieldRole::kOther;
  MeasuredUnit unit = {};
  double multiplier = 1;  ///< the value of a suffix such as the K of "13.4K"
  int named_steps = 0;    ///< the 100 of "time per 100 iter", or 0
  Clarity clarity = Clarity::kDoubtful;
  bool has_plain_name = false;  ///< A speed has a name, and all of its words are known.
  bool is_average = false;      ///< The field may be a mean over all steps so far.
  bool may_be_clock = false;    ///< The name suggests a time since the start.
  bool is_peak = false;
  bool is_of_evaluation = false;
  bool has_unit_suffix = false;  ///< A known unit follows the number.

  /// Returns this meaning with `shown` limited to the words that surely name the field in `line`.
  /// The words before a number may begin with any text, such as a password.
  FieldMeaning as_found_in(std::string_view line) const;
  /// Returns the key that messages offer for --measured-as, which has only the words of `shown`.
  std::string offered_key() const;
  /// Returns whether `field`, from --measured-as, names this field.
  bool is_named(std::string_view field) const {
    return !field.empty() && (field == key || field == offered_key());
  }
};

/// The words that make the number before them a number of steps, as a list for is_listed().
inline constexpr std::string_view kStepNouns = "step steps it its itr iter* batch* update*";

/// Removes a multiplier such as "k" from the start of `suffix`, and returns its value or 1.
double take_multiplier(std::string_view& suffix);

/// Returns the meaning of a number that follows `label` and precedes `suffix`. Either may be empty.
FieldMeaning field_meaning(std::string_view label, std::string_view suffix);

}  // namespace stepcast
