#include "sim/capture/edit_sites.h"

#include "sim/base/json_fields.h"

namespace stepcast {
namespace {

class SiteReader {
 public:
  explicit SiteReader(const std::function<std::string(std::string_view)>& checked)
      : checked_(checked) {}

  EditSites read(Fields& fields) const {
    EditSites sites;
    if (const auto calls = fields.child("model_calls"); calls && calls->is_array())
      for (const JsonValue& call : calls->elements())
        sites.model_calls.push_back(parse_source_location(checked_(call.as_string().value_or(""))));
    for (Fields& each : objects(fields, "optimizers")) sites.optimizers.push_back(optimizer(each));
    for (Fields& each : objects(fields, "models")) sites.models.push_back(model(each));
    for (Fields& each : objects(fields, "passes"))
      sites.passes.push_back({location(each, "forward"), location(each, "backward")});
    for (Fields& each : objects(fields, "constructors"))
      sites.constructors.push_back({text(each, "class"), location(each, "source")});
    if (const auto first = fields.child("first_steps")) {
      Fields own(*first, fields.problems());
      sites.first_steps = {count(own, "samples"), count(own, "tokens")};
    }
    sites.loader_without_workers = text(fields, "loader_without_workers");
    if (fields.child("padding")) sites.padding = fields.number("padding", {.min = 0, .max = 1});
    sites.lacks_sdpa = fields.boolean("lacks_sdpa", false);
    return sites;
  }

 private:
  static std::vector<Fields> objects(Fields& fields, const char* key) {
    std::vector<Fields> found;
    if (const auto list = fields.child(key); list && list->is_array())
      for (const JsonValue& element : list->elements())
        found.emplace_back(element, fields.problems());
    return found;
  }
  static std::int64_t count(Fields& fields, const char* key) {
    return fields.integer(key, {.max = 1LL << 46});
  }
  std::string text(Fields& fields, const char* key) const { return checked_(fields.text(key, "")); }
  SourceLocation location(Fields& fields, const char* key) const {
    return parse_source_location(text(fields, key));
  }
  ScriptName script_name(Fields& fields) const {
    return {text(fields, "name"), location(fields, "before")};
  }

  RecordedOptimizer optimizer(Fields& fields) const {
    RecordedOptimizer read{text(fields, "class"), location(fields, "source")};
    for (Fields& group : objects(fields, "groups"))
      read.groups.push_back({text(group, "settings"), count(group, "weights")});
    return read;
  }

  ModelSite model(Fields& fields) const {
    ModelSite site{.named = script_name(fields),
                   .unwrapped = text(fields, "unwrapped"),
                   .before_ddp = {},
                   .compiles_forward = fields.boolean("compiles_forward", false),
                   .has_flat_parameters = fields.boolean("has_flat_parameters", false),
                   .takes_arrays = fields.boolean("takes_arrays", false)};
    if (const auto before = fields.child("before_ddp")) {
      Fields own(*before, fields.problems());
      site.before_ddp = script_name(own);
    }
    for (Fields& each : objects(fields, "blocks"))
      site.blocks.push_back(
          {text(each, "path"), text(each, "name"), each.boolean("compiles_forward", false)});
    return site;
  }

  const std::function<std::string(std::string_view)>& checked_;
};

}  // namespace

bool SourceLocation::has_path(std::string_view part) const {
  return file.find(part) != std::string::npos || library_file.find(part) != std::string::npos;
}

SourceLocation parse_source_location(const std::string& text) {
  // Separates the location in the user's code from the location inside a library. The separator is
  // part of the capture file format, and must match LIBRARY_MARK in the recorder's call_site.py.
  constexpr std::string_view kLibraryMark = " (in ";
  const std::size_t mark = text.find(kLibraryMark);
  const std::string own = text.substr(0, mark);
  const std::size_t colon = own.rfind(':');
  SourceLocation location{.text = text, .file = own.substr(0, colon)};
  if (colon != std::string::npos) location.line = own.substr(colon + 1);
  if (mark != std::string::npos) {
    const std::string library = text.substr(mark + kLibraryMark.size());
    location.library_file = library.substr(0, library.rfind(':'));
  }
  return location;
}

EditSites read_edit_sites(const JsonValue& header, Problems& problems,
                          const std::function<std::string(std::string_view)>& checked) {
  Fields fields(header, problems);
  return SiteReader(checked).read(fields);
}

}  // namespace stepcast
