#include "sim/interop/frameworks/setting_list.h"

#ifdef STEPCAST_HAS_YAML
#include <yaml-cpp/yaml.h>

#include <algorithm>
#include <limits>
#endif

namespace stepcast {

#ifdef STEPCAST_HAS_YAML

namespace {

void read_yaml_node(const YAML::Node& node, const std::string& name, int depth,
                    SettingList& settings) {
  const int line = node.Mark().line + 1;
  settings.count_node(name, depth, line);
  if (node.IsMap()) {
    for (const auto& entry : node)
      read_yaml_node(entry.second,
                     name_below(name, entry.first.IsScalar() ? entry.first.Scalar() : "?"),
                     depth + 1, settings);
  } else if (node.IsSequence()) {
    for (std::size_t i = 0; i < node.size(); ++i)
      if (node[i].IsScalar())
        settings.add_element(name, node[i].Scalar(), line);
      else
        read_yaml_node(node[i], name_below(name, std::to_string(i)), depth + 1, settings);
  } else if (node.IsScalar()) {
    settings.add(name, node.Scalar(), line);
  }
}

}  // namespace

void read_yaml(const std::string& text, SettingList& settings) {
  // A single comma is a node of a list, and the tree is built before any node can be counted.
  settings.check_nodes(static_cast<std::size_t>(std::ranges::count(text, ',')), 0);
  try {
    read_yaml_node(YAML::Load(text), "", 0, settings);
  } catch (const YAML::Exception& error) {
    // yaml-cpp reports its own limit on nesting with this message.
    if (error.msg == YAML::ErrorMsg::BAD_FILE)
      settings.check_depth(std::numeric_limits<int>::max(), error.mark.line + 1);
    throw Error(ErrorKind::kInput, {{.file = settings.file(),
                                     .line = error.mark.line + 1,
                                     .message = "is not valid YAML: " + error.msg}});
  }
}

#else

void read_yaml(const std::string& /*text*/, SettingList& settings) {
  throw Error(
      ErrorKind::kUnsupported,
      {{.file = settings.file(),
        .message = "this stepcast was built without YAML; install libyaml-cpp-dev and build "
                   "it again"}});
}

#endif

}  // namespace stepcast
