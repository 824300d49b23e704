// Extracts the model's dimensions from a log. Transformers prints the config.json after "Model
// config", and torchtitan prints the model arguments after "Building".
#pragma once

#include <optional>
#include <string>

#include "sim/apps/interop/importers/logs/logged_model.h"
#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {

class PrintedModel {
 public:
  void add(const PlainLine& line);
  /// Returns the last model that was printed before training last started. If no model precedes the
  /// start of training, returns the last model in the log. Corrupted printouts are ignored.
  LoggedModel finish() const { return trained_.config.empty() ? latest_ : trained_; }

 private:
  void begin_object(const PlainLine& line, bool is_titan);
  void add_to_object(const PlainLine& line);
  void end_object();

  LoggedModel latest_, trained_;
  std::string name_;        ///< name of the model that is printed next
  std::string titan_name_;  ///< torchtitan's model name, without the flavor
  std::string object_;      ///< the model's JSON text collected so far
  /// The line prefix, such as "[rank0]:", of the rank whose JSON is being collected. Unset when no
  /// JSON is being collected.
  std::optional<std::string> labels_;
  int depth_ = 0;
  bool is_titan_ = false;
};

}  // namespace stepcast
