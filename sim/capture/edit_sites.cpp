#include "sim/capture/edit_sites.h"

#include "sim/base/json_fields.h"

namespace stepcast {

EditSites read_edit_sites(const JsonValue& header, Problems& problems,
                          const std::function<std::string(std::string_view)>& checked) {
  Fields fields(header, problems);
  EditSites sites;
  if (const auto calls = fields.child("model_calls"); calls && calls->is_array())
    for (const JsonValue& call : calls->elements())
      sites.model_calls.push_back(parse_source_location(checked(call.as_string().value_or(""))));
  if (const auto optimizers = fields.child("optimizers"); optimizers && optimizers->is_array())
    for (const JsonValue& optimizer : optimizers->elements()) {
      Fields own(optimizer, problems);
      sites.optimizers.push_back(
          {checked(own.text("class", "")), parse_source_location(checked(own.text("source", "")))});
    }
  sites.loader_without_workers = checked(fields.text("loader_without_workers", ""));
  if (fields.child("padding")) sites.padding = fields.number("padding", {.min = 0, .max = 1});
  sites.lacks_sdpa = fields.boolean("lacks_sdpa", false);
  return sites;
}

}  // namespace stepcast
