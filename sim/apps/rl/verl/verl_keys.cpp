#include "sim/apps/rl/verl/verl_keys.h"

#include <algorithm>
#include <vector>

#include "sim/base/embedded_file.h"
#include "sim/base/nearest_name.h"
#include "sim/base/plain_text.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kVerlSettings[] = {
#include "verl_keys.inc"
};

std::vector<std::string> names_in(const std::string& group) {
  static const JsonValue groups = *kVerlSettings[0].parsed().member("groups");
  std::vector<std::string> names;
  if (const auto lines = groups.member(group))
    for (const JsonValue& line : lines->elements())
      for (std::string& name : split_at(line.as_string().value_or(""), " "))
        names.push_back(std::move(name));
  return names;
}

}  // namespace

bool is_verl_key(const std::string& key) {
  std::string group;
  for (const std::string& part : split_at(key, ".")) {
    if (std::ranges::count(names_in(group), part) > 0) return true;
    group += (group.empty() ? "" : ".") + part;
  }
  return false;
}

std::optional<std::string> nearest_verl_name(const std::string& key) {
  const std::size_t dot = key.rfind('.');
  return nearest_name(key.substr(dot + 1),
                      names_in(dot == std::string::npos ? "" : key.substr(0, dot)));
}

}  // namespace stepcast
