#include "sim/interop/topologies/import_notes.h"

#include <algorithm>

namespace stepcast {

std::string abridged_names(const std::vector<std::string>& names) {
  constexpr std::size_t kMaxNames = 8;
  std::string text;
  for (std::size_t i = 0; i < std::min(names.size(), kMaxNames); ++i)
    text += (i > 0 ? ", " : "") + names[i];
  if (names.size() > kMaxNames)
    text += " and " + std::to_string(names.size() - kMaxNames) + " more";
  return text;
}

std::string comment_of_import(const std::vector<std::string>& warnings,
                              const std::vector<std::string>& notes,
                              std::vector<std::string>* messages) {
  std::string comment;
  const auto add = [&](const char* label, const std::vector<std::string>& sentences) {
    for (const std::string& sentence : sentences) {
      comment += (comment.empty() ? "" : "; ") + sentence;
      if (messages != nullptr) messages->push_back(label + sentence);
    }
  };
  add("note: ", notes);
  add("warning: ", warnings);
  return comment;
}

}  // namespace stepcast
