#include "sim/apps/interop/shell/values.h"

#include <algorithm>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/words.h"

namespace stepcast::shell {
namespace {

/// Returns `text` with each marker (a placeholder for an unknown value) replaced by
/// `replacement(index)`, where `index` identifies that value.
template <typename Replacement>
std::string with_markers_replaced(std::string_view text, const Replacement& replacement) {
  std::string result;
  while (true) {
    const std::size_t begin = text.find(kMarkerBegin), end = text.find(kMarkerEnd, begin);
    result += text.substr(0, begin);
    if (end == std::string_view::npos) return result;
    if (const auto index = number_of<std::size_t>(text.substr(begin + 1, end - begin - 1)))
      result += replacement(*index);
    text.remove_prefix(end + 1);
  }
}

}  // namespace

bool is_name_letter(char letter) {
  return (letter >= 'a' && letter <= 'z') || (letter >= 'A' && letter <= 'Z') ||
         (letter >= '0' && letter <= '9') || letter == '_';
}

bool is_name(std::string_view text) {
  return !text.empty() && text[0] > '9' && std::ranges::all_of(text, is_name_letter);
}

std::string_view base_name(std::string_view path) { return path.substr(path.rfind('/') + 1); }

std::string joined(const Fields& fields, std::size_t first) {
  std::string text;
  for (std::size_t i = first; i < fields.size(); ++i)
    text += (i == first ? "" : " ") + fields[i].text;
  return text;
}

std::string known_part(std::string_view text) {
  return with_markers_replaced(text, [](std::size_t /*index*/) { return ""; });
}

void Budget::spend(std::size_t bytes) {
  spent_ += bytes;
  if (spent_ > std::size_t{128} << 20)
    fail(
        "the script's variables and words expand to more than 128 MiB in total; keep only the part "
        "that starts the run");
}

void Budget::check_size(std::size_t bytes) const {
  if (bytes > std::size_t{1} << 20) fail("after expansion, a word is longer than 1 MiB");
}

void Budget::fail(std::string message) const {
  throw Error(ErrorKind::kInput, {{.file = file_, .line = line, .message = std::move(message)}});
}

Budget::Level::Level(Budget& budget) : budget_(budget) {
  if (budget.depth_ == 200) budget.fail("is nested too deeply: more than 200 levels");
  ++budget.depth_;
}

std::string Unknowns::marker(Unknown unknown, Budget& budget) {
  std::string key =
      unknown.written + '\0' + unknown.reason + '\0' + unknown.variable + '\0' + unknown.setting;
  for (const std::string& alternative : unknown.alternatives) key += '\0' + alternative;
  key += {unknown.has_flags ? 'f' : '-', unknown.is_nonempty ? 'n' : '-'};
  budget.spend(Budget::kEntry + 2 * key.size());
  const auto [entry, is_new] = indices_.emplace(std::move(key), all_.size());
  if (is_new) all_.push_back(std::move(unknown));
  return kMarkerBegin + std::to_string(entry->second) + kMarkerEnd;
}

std::vector<const Unknown*> Unknowns::in(std::string_view text) const {
  std::vector<const Unknown*> found;
  with_markers_replaced(text, [&](std::size_t index) {
    if (index < all_.size()) found.push_back(&all_[index]);
    return "";
  });
  return found;
}

const Unknown* Unknowns::whole(std::string_view text) const {
  if (!text.starts_with(kMarkerBegin) || text.find(kMarkerEnd) != text.size() - 1) return nullptr;
  const std::vector<const Unknown*> found = in(text);
  return found.empty() ? nullptr : found.front();
}

std::string Unknowns::shown(std::string_view text) const {
  return with_markers_replaced(
      text, [&](std::size_t index) { return index < all_.size() ? all_[index].written : ""; });
}

bool Unknowns::has_flags(std::string_view text) const {
  for (std::size_t at = text.find("--"); at != std::string_view::npos; at = text.find("--", at + 1))
    if (at == 0 || kBlanks.find(text[at - 1]) != std::string_view::npos) return true;
  return std::ranges::any_of(in(text), &Unknown::has_flags);
}

}  // namespace stepcast::shell
