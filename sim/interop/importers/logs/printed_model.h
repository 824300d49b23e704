// Finds the sizes of the model in a log. Transformers prints its config.json after "Model config",
// and torchtitan the arguments of its flavor after "Building".
#pragma once

#include <optional>
#include <string>

#include "sim/interop/importers/logs/log_text.h"
#include "sim/interop/importers/logs/logged_model.h"

namespace stepcast {

class PrintedModel {
 public:
  void add(const PlainLine& line);
  /// Returns the last model that was printed before the last start of training. Corrupted printouts
  /// are ignored.
  LoggedModel finish() const { return trained_.config.empty() ? latest_ : trained_; }

 private:
  void begin_object(const PlainLine& line, bool is_titan);
  void add_to_object(const PlainLine& line);
  void end_object();

  LoggedModel latest_, trained_;
  std::string name_;                   ///< name of the model that is printed next
  std::string titan_name_;             ///< torchtitan's model name, without the flavor
  std::string object_;                 ///< the model's JSON text collected so far
  std::optional<std::string> labels_;  ///< the printing rank's line prefix, while it prints
  int depth_ = 0;
  bool is_titan_ = false;
};

}  // namespace stepcast
