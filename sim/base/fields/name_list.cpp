#include "sim/base/fields/name_list.h"

#include <algorithm>
#include <string>

namespace stepcast {

std::vector<std::size_t> read_name_list(const JsonValue& list,
                                        std::span<const std::string_view> names,
                                        Problems& problems) {
  std::string known;
  for (const std::string_view name : names)
    known += (known.empty() ? "" : ", ") + std::string(name);
  if (!list.is_array()) problems.add(list.problem("must be a list of some of " + known));
  std::vector<std::size_t> indices;
  for (const JsonValue& element : list.elements()) {
    const auto name = std::ranges::find(names, element.as_string().value_or(""));
    if (name == names.end())
      problems.add(element.problem("= " + element.excerpt() + " must be one of " + known));
    else
      indices.push_back(static_cast<std::size_t>(name - names.begin()));
  }
  return indices;
}

}  // namespace stepcast
