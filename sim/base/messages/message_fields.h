// The values mentioned in an error or warning, as name-value pairs, so that programs need not parse
// the message text.
#pragma once

#include <string>
#include <string_view>
#include <vector>

namespace stepcast {

struct MessageField {
  std::string name;   ///< the field's name in snake_case: "num_gpus"
  std::string value;  ///< the value as a user would type it: "64"

  bool operator==(const MessageField&) const = default;
};
using MessageFields = std::vector<MessageField>;

/// Returns the value of the field `name`, or an empty string if there is no such field.
std::string field_value(const MessageFields& fields, std::string_view name);

}  // namespace stepcast
