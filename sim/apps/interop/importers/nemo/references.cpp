#include "sim/apps/interop/importers/nemo/references.h"

#include <charconv>

namespace stepcast {
namespace {

/// The maximum length of a referenced value and of a resolved value. A reference that exceeds it
/// stays unresolved, so that a small file cannot expand without bound. Settings that affect the
/// step are much shorter.
constexpr std::size_t kMaxResolvedBytes = 1024;

/// Makes the relative reference at `at` in `text`, the value of the setting `from`, absolute. Its
/// first dot stands for the section of `from`, and each further dot for the section above.
void make_reference_absolute(std::string& text, std::size_t at, std::string from) {
  for (; at < text.size() && text[at] == '.'; text.erase(at, 1))
    from.erase(from.find('.') == std::string::npos ? 0 : from.rfind('.'));
  text.insert(at, from.empty() ? "" : from + ".");
}

/// Returns the value of `name`, in which relative references are made absolute. Returns "" for a
/// list, or for a value that is missing or too long.
std::string short_value(FlagList& settings, const std::string& name) {
  const Flag* const flag = settings.find(name);
  if (!flag || flag->is_list || flag->values.empty() ||
      flag->values.front().size() > kMaxResolvedBytes)
    return "";
  std::string text = flag->values.front();
  for (std::size_t at = 0; (at = text.find("${.", at)) < kMaxResolvedBytes; ++at)
    make_reference_absolute(text, at + 2, name);
  return text;
}

/// Evaluates the text inside one "${...}", such as ".hidden_size", "model.hidden_size" or
/// "multiply:4, 512". `from` is the name of the setting that contains the reference. Returns "" if
/// the reference cannot be resolved.
std::string referenced_value(FlagList& settings, const std::string& from, std::string inside) {
  std::erase(inside, ' ');
  if (constexpr std::string_view kProduct = "multiply:"; inside.starts_with(kProduct)) {
    const char* const end = inside.data() + inside.size();
    int left = 0, right = 0;
    const auto first = std::from_chars(inside.data() + kProduct.size(), end, left);
    if (first.ec != std::errc{} || *first.ptr != ',') return "";
    const auto second = std::from_chars(first.ptr + 1, end, right);
    if (second.ec != std::errc{} || second.ptr != end) return "";
    return std::to_string(std::int64_t{left} * right);
  }
  if (inside.starts_with('.')) make_reference_absolute(inside, 0, from);
  // Strip the prefix "training.", under which NeMo's launcher nests the whole configuration file.
  if (inside.starts_with("training.")) inside.erase(0, inside.find('.') + 1);
  return short_value(settings, inside);
}

/// Resolves the references of one setting, the innermost first.
Flag resolved_setting(FlagList& settings, Flag setting) {
  constexpr int kMaxReferences = 16;
  if (setting.values.size() != 1) return setting;
  std::string text = setting.values.front();
  for (int i = 0; i < kMaxReferences; ++i) {
    const std::size_t begin = text.rfind("${"), end = text.find('}', begin);
    if (end == std::string::npos) {
      setting.values.front() = text;
      break;
    }
    const std::string value =
        referenced_value(settings, setting.name, text.substr(begin + 2, end - begin - 2));
    text.replace(begin, end + 1 - begin, value);
    if (value.empty() || text.size() > kMaxResolvedBytes) break;
  }
  return setting;
}

}  // namespace

FlagList with_references_resolved(FlagList settings) {
  std::vector<Flag> flags;
  flags.reserve(settings.all().size());
  for (const Flag& flag : settings.all()) flags.push_back(resolved_setting(settings, flag));
  FlagList resolved(settings.file(), std::move(flags));
  resolved.empty_settings = std::move(settings.empty_settings);
  return resolved;
}

}  // namespace stepcast
