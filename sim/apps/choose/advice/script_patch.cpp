#include "sim/apps/choose/advice/script_patch.h"

#include <algorithm>

#include "sim/base/words.h"

namespace stepcast {

SourceLocation ScriptPatch::original(SourceLocation patched) const {
  const auto path = paths.find(patched.file);
  const auto number = number_of<std::int64_t>(patched.line);
  if (path == paths.end() || !number) return patched;
  // The loop undoes the hunks from the top, so that `line` and the next hunk are numbered alike.
  std::int64_t line = *number;
  for (const PatchHunk& hunk : hunks) {
    if (hunk.file != path->second) continue;
    if (line < hunk.line) break;
    const std::int64_t added = std::ranges::count(hunk.text, '\n');
    if (line < hunk.line + added) {
      line = std::min(line, hunk.line + std::max<std::int64_t>(hunk.removed - 1, 0));
      break;
    }
    line -= added - hunk.removed;
  }
  return parse_source_location(
      patched.text.replace(patched.file.size() + 1, patched.line.size(), std::to_string(line)));
}

}  // namespace stepcast
