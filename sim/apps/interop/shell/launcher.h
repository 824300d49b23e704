// Reads the numbers of nodes and processes from the command line of torchrun, Accelerate, DeepSpeed
// or mpirun. tests/oracles/launcher_parsers.py compares it with the parsers of the first three.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "sim/apps/interop/settings/flag_list.h"
#include "sim/apps/interop/shell/script.h"

namespace stepcast::shell {

/// The commands of fine-tuning frameworks. Each starts a launcher itself.
inline constexpr std::string_view kTrainingTools = "trl llamafactory-cli lmf axolotl tune swift";

enum class LauncherKind : std::uint8_t { kNone, kTorchrun, kAccelerate, kDeepspeed, kMpi };

struct LaunchCount {
  enum class Source : std::uint8_t { kDefault, kStated, kUnknown };
  Source source = Source::kDefault;
  std::int64_t value = 0;  ///< 0 if the count is unknown, or depends on the machine

  bool is_default() const { return source == Source::kDefault; }
  bool is_stated() const { return source == Source::kStated; }
};

/// What a command's launcher starts. The `file` of each problem is empty.
struct ProcessLaunch {
  LauncherKind kind = LauncherKind::kNone;
  LaunchCount nodes = {.value = 1}, per_node = {};
  LaunchCount processes = {};     ///< the total, if the launcher takes or lists one
  std::int64_t visible_gpus = 0;  ///< the number of GPUs in CUDA_VISIBLE_DEVICES; 0: all
  bool may_have_nodes = false;    ///< whether an option suggests more nodes than the default
  /// The options by their full names, such as "num_processes". A switch has the value "true".
  std::vector<Flag> options = {};
  std::vector<Problem> errors = {};          ///< options that are not read, or that fix no count
  std::vector<Problem> unknown_counts = {};  ///< counts that could not be evaluated
  std::vector<Problem> unknown_words = {};   ///< unevaluated words that may hold options

  /// Returns the problems of all three kinds.
  std::vector<Problem> problems() const;
};

/// Returns the launcher that the program or Python module `word` is.
LauncherKind launcher_named(std::string_view word);

/// Returns whether `flag`, a result of flag_name(), is an option of torchrun or DeepSpeed.
bool is_launcher_option(std::string flag);

/// Reads the innermost launcher among the words of `call` before the index `program`. The
/// launcher's name may be omitted.
ProcessLaunch read_launcher(const Invocation& call, std::size_t program, const Unknowns& unknowns);

}  // namespace stepcast::shell
