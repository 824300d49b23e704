#include "sim/base/messages/audience.h"

#include <algorithm>
#include <string_view>

namespace stepcast {

std::string or_for_buyer(std::string usual, std::string for_buyer) {
  return std::move(audience.is_buyer ? for_buyer : usual);
}

std::string or_for_form(std::string usual, std::string for_form) {
  return std::move(audience.has_form ? for_form : usual);
}

std::string shown_fields(std::string fields) {
  if (!audience.has_form) return fields;
  constexpr std::string_view kSchedule = "one_f_one_b";
  if (const std::size_t at = fields.find(kSchedule); at != std::string::npos)
    fields.replace(at, kSchedule.size(), "1F1B");
  std::ranges::replace(fields, '_', ' ');
  return fields;
}

}  // namespace stepcast
