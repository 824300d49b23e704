// Finds the training command that a launch script has echoed into the log of Megatron-LM.
#pragma once

#include <string>
#include <vector>

#include "sim/apps/interop/timings/log_text.h"

namespace stepcast {

class EchoedCommand {
 public:
  void add(const PlainLine& line);
  /// Returns the last echoed command that has a .py script and --num-layers, split into arguments.
  /// Empty if the log has no such command.
  const std::vector<std::string>& words() const { return words_; }

 private:
  /// The text so far of a multi-line command whose lines end in a backslash.
  std::string continued_;
  std::vector<std::string> words_;
};

}  // namespace stepcast
