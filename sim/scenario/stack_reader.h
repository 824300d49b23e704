// Reads a Stack (a description of training software) from scenarios/stacks/*.json or from an inline
// object.
#pragma once

#include <string>

#include "sim/scenario/references.h"
#include "sim/scenario/stack.h"

namespace stepcast {

class StackReader {
 public:
  /// Creates a reader of training software descriptions (stacks) for the GPU architecture
  /// `generation`. If `generation` is empty, only the settings common to all architectures apply.
  /// Errors go to `problems`, which must be the list that `references` uses. `references` and
  /// `problems` must outlive the reader.
  StackReader(References& references, Problems& problems, std::string generation)
      : references_(references), problems_(problems), generation_(std::move(generation)) {}

  Stack read(const JsonValue& value);

 private:
  Stack like(const JsonValue& value);
  /// Applies a JSON object to the software description `stack`: its framework options, its "traits"
  /// (behavior) and its "costs" (timings). If `whole` is true, "traits" and "costs" are required.
  void apply(Fields& fields, bool whole, Stack& stack);
  void read_generations(const JsonValue& on, Stack& stack);

  References& references_;
  Problems& problems_;
  std::string generation_;
  int depth_ = 0;
};

/// Returns a hash of the "traits" and "costs" in a JSON description of training software, ignoring
/// their metadata. A file whose values were fitted stores this hash in "fitted_figures", so that
/// stepcast can detect a copy with edited values.
std::string figures_print(const JsonValue& stack);

}  // namespace stepcast
