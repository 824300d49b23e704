#include "sim/apps/interop/topologies/hostlist.h"

#include <algorithm>
#include <cstdint>
#include <utility>

#include "sim/base/error.h"
#include "sim/base/plain_text.h"
#include "sim/base/quantity_text.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

[[noreturn]] void reject_hostlist(std::string_view part, const std::string& rule) {
  throw Error(ErrorKind::kInput, "\"" + std::string(part.substr(0, 60)) + "\" " + rule);
}

void require_few_names(std::string_view part, double count, std::size_t most) {
  if (count > static_cast<double>(most))
    reject_hostlist(part, "makes more than " + with_thousands(static_cast<double>(most)) +
                              " names, the limit; keep only the part of the cluster that you use");
}

/// Expands ranges such as "01-04,07" into individual numbers. Each number is zero-padded to the
/// width of the first number of its range.
std::vector<std::string> numbers_in_brackets(std::string_view ranges, std::size_t most) {
  std::vector<std::string> numbers;
  for (const std::string& range : split_at(ranges, ",")) {
    const std::size_t dash = std::min(range.find('-'), range.size());
    const auto first = number_of<std::uint32_t>(range.substr(0, dash));
    const auto last =
        dash < range.size() ? number_of<std::uint32_t>(range.substr(dash + 1)) : first;
    if (!first || !last || *first > *last || dash > 20)
      reject_hostlist(range, "must be a number, or a rising range such as 01-16");
    require_few_names(range, static_cast<double>(numbers.size()) + *last - *first + 1, most);
    for (std::uint64_t number = *first; number <= *last; ++number) {
      const std::string digits = std::to_string(number);
      numbers.push_back(std::string(dash - std::min(dash, digits.size()), '0') + digits);
    }
  }
  if (numbers.empty()) reject_hostlist("[]", "must hold a number or a range");
  return numbers;
}

/// Expands one hostlist entry, such as "rack[1-2]-n[1-8]", into host names.
std::vector<std::string> names_of_entry(std::string_view entry, std::size_t most) {
  constexpr std::size_t kLongestName = 255;
  std::vector<std::string> names = {""};
  for (std::string_view rest = entry; !rest.empty();) {
    const std::size_t open = std::min(rest.find('['), rest.size()), close = rest.find(']');
    const bool has_range = open < rest.size();
    if (has_range ? close < open || close == std::string_view::npos : close < rest.size())
      reject_hostlist(entry, "has a bracket without its partner; write ranges as in gpu[01-16]");
    const std::vector<std::string> endings =
        has_range ? numbers_in_brackets(rest.substr(open + 1, close - open - 1), most)
                  : std::vector<std::string>{""};
    require_few_names(entry, static_cast<double>(names.size() * endings.size()), most);
    if (names.front().size() + open > kLongestName)
      reject_hostlist(entry, "makes a name of more than 255 characters");
    std::vector<std::string> longer;
    for (const std::string& name : names)
      for (const std::string& ending : endings)
        longer.push_back(std::string(name).append(rest.substr(0, open)).append(ending));
    names = std::move(longer);
    rest.remove_prefix(has_range ? close + 1 : open);
  }
  return names;
}

}  // namespace

std::vector<std::string> expand_hostlist(std::string_view list, std::size_t most) {
  std::vector<std::string> names;
  bool is_in_brackets = false;
  for (std::size_t begin = 0, at = 0; at <= list.size(); ++at) {
    if (at < list.size() && (list[at] == '[' || list[at] == ']')) is_in_brackets = list[at] == '[';
    if (at < list.size() && (list[at] != ',' || is_in_brackets)) continue;
    if (at > begin)
      for (std::string& name : names_of_entry(list.substr(begin, at - begin), most))
        names.push_back(std::move(name));
    require_few_names(list, static_cast<double>(names.size()), most);
    begin = at + 1;
  }
  return names;
}

bool is_before_by_numbers(std::string_view a, std::string_view b) {
  const auto digits = [](std::string_view text) {
    return std::min(text.find_first_not_of("0123456789"), text.size());
  };
  while (!a.empty() && !b.empty()) {
    if (digits(a) > 0 && digits(b) > 0 && digits(a) != digits(b)) return digits(a) < digits(b);
    if (a.front() != b.front()) break;
    a.remove_prefix(1);
    b.remove_prefix(1);
  }
  return a < b;
}

}  // namespace stepcast
