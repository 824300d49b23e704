#include "sim/apps/interop/timings/log_ending.h"

#include <utility>

namespace stepcast {

void LogEnding::add(std::string_view text, std::int64_t line) {
  static constexpr std::pair<std::string_view, Cause> kSigns[] = {
      {"Traceback (most recent call last)", Cause::kError},
      {"Watchdog caught collective", Cause::kError},
      {"Segmentation fault", Cause::kError},
      {"(core dumped)", Cause::kError},
      {"CUDA error: ", Cause::kError},
      {"oom_kill", Cause::kError},
      {"oom-kill", Cause::kError},
      {": Exited with exit code", Cause::kError},
      {"DUE TO NODE FAILURE", Cause::kError},
      {"KeyboardInterrupt", Cause::kInterrupt},
      {"SignalException", Cause::kInterrupt},
      {"CUDA out of memory", Cause::kOutOfMemory},
      {"CUDA error: out of memory", Cause::kOutOfMemory},
      {"HIP out of memory", Cause::kOutOfMemory}};
  const auto has = [&](std::string_view part) { return text.find(part) != std::string_view::npos; };
  // Python continues after the traceback that follows one of these lines.
  if (std::exchange(ignores_traceback_, has("Exception ignored") || has("Logging error"))) return;
  for (const auto& [sign, cause] : kSigns)
    if (cause > cause_ && has(sign)) {
      cause_ = cause;
      line_ = line;
    }
}

std::optional<Note> LogEnding::warning() const {
  const std::string line = std::to_string(line_);
  if (cause_ == Cause::kOutOfMemory)
    return warning_note(kLogEndsOutOfMemory, "the run ends out of GPU memory (line " + line + ")",
                        {{"line", line}});
  if (cause_ == Cause::kError)
    return warning_note(kLogEndsInError, "the run ends in an error (line " + line + ")",
                        {{"line", line}});
  return std::nullopt;
}

}  // namespace stepcast
