// Reads the two banners that Unsloth prints: one when it loads a model, and one in place of the
// Trainer's "Running training" lines.
#pragma once

#include <cstdint>
#include <map>
#include <string>

#include "sim/apps/interop/importers/logs/training_log.h"
#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {

/// The key in TrainingLog::trainer_arguments that marks a run of Unsloth.
inline constexpr const char* kUnslothKey = "use_unsloth";

class UnslothBanner {
 public:
  /// Reads the next line of the log.
  void add(const PlainLine& line);
  /// Adds the batch sizes, parameter counts and settings of the last training run to `log`. Does
  /// nothing if Unsloth started no training.
  void complete(TrainingLog& log) const;

 private:
  /// The numbers in the banner of training. A number is 0 if it is missing or cut off.
  struct Counts {
    std::int64_t line = 0;
    std::int64_t devices = 0;  ///< the number of GPUs that hold one replica of the model
    std::int64_t samples = 0, epochs = 0, steps = 0;
    std::int64_t micro_batch = 0, accumulation = 0, global_batch = 0;
    std::int64_t trainable = 0, parameters = 0;
  };
  /// The messages about one loaded model.
  struct Run {
    std::string family = {}, precision = {};
    LoggedFact layers = {};
    std::map<std::string, std::string> arguments = {};
    Counts counts = {};
  };

  void read_message(const PlainLine& line);
  void read_counts(const PlainLine& line);

  /// The latest model, and the last trained one before it. Scripts often load a model again after
  /// training, in order to merge or test it.
  Run latest_, trained_;
};

}  // namespace stepcast
