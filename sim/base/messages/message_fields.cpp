#include "sim/base/messages/message_fields.h"

namespace stepcast {

std::string field_value(const MessageFields& fields, std::string_view name) {
  for (const MessageField& field : fields)
    if (field.name == name) return field.value;
  return "";
}

}  // namespace stepcast
