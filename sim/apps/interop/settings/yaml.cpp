#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <limits>
#include <set>

#include "sim/apps/interop/settings/setting_list.h"

namespace stepcast {
namespace {

/// Returns a YAML scalar as JSON would write it, such as "true" for "yes". A quoted scalar, to
/// which yaml-cpp gives the tag "!", stays unchanged.
std::string text_of_scalar(const YAML::Node& node) {
  return node.Tag() == "!" ? node.Scalar() : yaml_scalar(node.Scalar());
}

using YamlEntries = std::vector<std::pair<std::string, YAML::Node>>;

/// Appends to `entries`, in reverse order, the entries of `map` whose keys are not yet in `seen`.
/// If a key repeats, its last value wins. The map's own keys override keys inherited through the
/// merge key "<<". As in PyYAML, the last "<<" wins, and within its list the first map.
void collect_entries(const YAML::Node& map, int depth, std::set<std::string>& seen,
                     YamlEntries& entries, SettingList& settings) {
  settings.count_node("", depth, map.Mark().line + 1);
  YamlEntries own;
  std::vector<YAML::Node> merged;
  for (const auto& entry : map) {
    const std::string key = entry.first.IsScalar() ? entry.first.Scalar() : "?";
    if (key == "<<" && entry.second.IsMap())
      merged.push_back(entry.second);
    else if (key == "<<" && entry.second.IsSequence())
      for (std::size_t i = entry.second.size(); i > 0; --i) merged.push_back(entry.second[i - 1]);
    else
      own.emplace_back(key, entry.second);
  }
  for (auto entry = own.rbegin(); entry != own.rend(); ++entry)
    if (seen.insert(entry->first).second)
      entries.push_back(*entry);
    else
      settings.count_node(entry->first, depth, entry->second.Mark().line + 1);
  for (auto other = merged.rbegin(); other != merged.rend(); ++other)
    if (other->IsMap()) collect_entries(*other, depth + 1, seen, entries, settings);
}

void read_yaml_node(const YAML::Node& node, const std::string& name, int depth,
                    SettingList& settings) {
  const int line = node.Mark().line + 1;
  settings.count_node(name, depth, line);
  if (node.IsMap()) {
    std::set<std::string> seen;
    YamlEntries entries;
    collect_entries(node, depth, seen, entries, settings);
    for (auto entry = entries.rbegin(); entry != entries.rend(); ++entry)
      read_yaml_node(entry->second, name_below(name, entry->first), depth + 1, settings);
  } else if (node.IsScalar()) {
    settings.add(name, text_of_scalar(node), line);
  } else if (node.size() == 0) {
    settings.add_empty(name);
  } else {
    for (std::size_t i = 0; i < node.size(); ++i)
      if (node[i].IsScalar())
        settings.add_element(name, text_of_scalar(node[i]), line);
      else
        read_yaml_node(node[i], name_below(name, std::to_string(i)), depth + 1, settings);
  }
}

/// Throws Error(kInput) if `text` has a second document, which yaml-cpp would silently drop.
void require_one_document(std::string_view text, const SettingList& settings) {
  bool has_content = false;
  int separator = 0;
  for (int line = 1; !text.empty(); ++line) {
    const std::string_view content = text.substr(0, text.find('\n'));
    text.remove_prefix(std::min(content.size() + 1, text.size()));
    const std::size_t first = content.find_first_not_of(" \t\r\xef\xbb\xbf");
    if (first == std::string_view::npos || content[first] == '#' || content[0] == '%') continue;
    if (content.starts_with("---") || content.starts_with("...")) {
      if (has_content) separator = line;
    } else if (separator > 0) {
      throw Error(ErrorKind::kInput, {{.file = settings.file(),
                                       .line = separator,
                                       .message = "has a second YAML document; keep only one"}});
    } else {
      has_content = true;
    }
  }
}

}  // namespace

void read_yaml(const std::string& text, SettingList& settings) {
  // Limit the size of the document before yaml-cpp builds its entire tree in memory. Each comma can
  // create a node, so the number of commas is checked against the node limit.
  settings.check_nodes(static_cast<std::size_t>(std::ranges::count(text, ',')), 0);
  try {
    read_yaml_node(YAML::Load(text), "", 0, settings);
  } catch (const YAML::Exception& error) {
    // yaml-cpp reports BAD_FILE when its nesting limit is exceeded. Throw the clearer "nested too
    // deeply" error instead.
    if (error.msg == YAML::ErrorMsg::BAD_FILE)
      settings.check_depth(std::numeric_limits<int>::max(), error.mark.line + 1);
    throw Error(ErrorKind::kInput, {{.file = settings.file(),
                                     .line = error.mark.line + 1,
                                     .message = "is not valid YAML: " + error.msg}});
  }
  require_one_document(text, settings);
}

}  // namespace stepcast
