#include "sim/apps/schema/json_schema.h"

#include <algorithm>
#include <functional>
#include <map>
#include <set>

#include "sim/apps/choose/offers/offer_files.h"
#include "sim/apps/rl/rl/rl_settings.h"
#include "sim/base/field_watch.h"
#include "sim/base/named_table.h"
#include "sim/base/quantity_text.h"
#include "sim/base/text/number_suffix.h"
#include "sim/cost/stack_fields.h"
#include "sim/model/model_fields.h"
#include "sim/model/part_kinds/part_kinds.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/teacher.h"
#include "sim/predict/load/load_scenario.h"
#include "sim/scenario/references.h"
#include "sim/scenario/shared_cluster.h"
#include "sim/topology/shapes/fabric_shape.h"
#include "sim/topology/shapes/node_shape.h"

namespace stepcast {
namespace {

/// The members of a JSON object: pairs of a key and its value as JSON text.
using Members = std::vector<std::pair<std::string, std::string>>;

std::string in_quotes(std::string_view text) {
  std::string quoted;
  append_json_string(quoted, text);
  return quoted;
}
std::string object_of(const Members& members) {
  std::string text;
  for (const auto& [key, value] : members)
    text += (text.empty() ? "" : ", ") + in_quotes(key) + ": " + value;
  return "{" + text + "}";
}
std::string any_of(const std::vector<std::string>& schemas) {
  return schemas.size() == 1 ? schemas.front() : object_of({{"anyOf", json_list(schemas)}});
}
std::string reference_to(std::string_view kind) {
  return object_of({{"$ref", in_quotes("#/$defs/" + std::string(kind))}});
}

constexpr const char* kStringSchema = R"({"type": "string"})";

Members numbers_in(std::string_view key, const char* type, NumberRange range) {
  Members schema = {
      {"type", takes_suffix(key) ? json_list({std::string(type), std::string("string")}, true)
                                 : in_quotes(type)},
      {range.exclude_min ? "exclusiveMinimum" : "minimum", number_text(range.min)},
      {"maximum", number_text(range.max)}};
  if (takes_suffix(key)) schema.emplace_back("pattern", in_quotes(kSuffixPattern));
  return schema;
}
Members one_of(Names names) { return {{"enum", json_list({names.begin(), names.end()}, true)}}; }

Members closed_object(const std::vector<FieldDescription>& fields);

Members schema_of(const FieldDescription& field) {
  const FieldSpec& spec = *field.spec;
  Members schema = {{"type", spec.type == FieldType::kBoolean ? R"("boolean")" : R"("string")"}};
  if (spec.type == FieldType::kInteger) schema = numbers_in(spec.key, "integer", spec.range);
  if (spec.type == FieldType::kNumber) schema = numbers_in(spec.key, "number", spec.range);
  if (spec.type == FieldType::kChoice) schema = one_of(spec.choices());
  if (spec.type == FieldType::kObject) schema = closed_object(field.members);
  if (spec.type == FieldType::kCustom)
    schema = {{"allOf", json_list({std::string(spec.json_schema)})}};
  std::string description = std::string(spec.description) + ".";
  if (!spec.condition.empty()) description += " Requires " + std::string(spec.condition) + ".";
  if (spec.default_text.size() > 1)
    description += " Default: " + std::string(spec.default_text) + ".";
  schema.emplace_back("description", in_quotes(description));
  if (!spec.required && spec.default_text.empty() && field.default_value.index() > 0) {
    JsonWriter json;
    write_value(json, spec, field.default_value);
    schema.emplace_back("default", json.text());
  }
  return schema;
}

Members closed_object(const std::vector<FieldDescription>& fields) {
  Members properties = {{"$schema", "{}"}, {"comment", "{}"}};
  std::vector<std::string> required;
  for (const FieldDescription& field : fields) {
    properties.emplace_back(field.spec->key, object_of(schema_of(field)));
    if (field.spec->required && field.spec->condition.empty())
      required.emplace_back(field.spec->key);
  }
  Members schema = {{"type", R"("object")"},
                    {"properties", object_of(properties)},
                    {"additionalProperties", "false"}};
  if (!required.empty()) schema.emplace_back("required", json_list(required, true));
  return schema;
}

template <auto kTable>
std::string table_schema(const Library&) {
  return object_of(closed_object(describe(kTable())));
}

/// Returns the schema of "training". It requires no key, since an RL job derives its batch size.
std::string training_schema(const Library&) {
  Members schema = closed_object(describe(training_fields()));
  for (auto& [keyword, value] : schema)
    if (keyword == "required") value = "[]";
  return object_of(schema);
}

/// The types and members that the parsers have requested at one JSON path, from which its schema is
/// derived.
struct Observed {
  std::set<std::string> types;  ///< JSON Schemas of the types that parsers have requested
  /// Whether a parser reads the raw JSON value without requesting a type. The value may then also
  /// be a list or an object.
  bool is_untyped = false;
  std::map<std::string, Observed> members;
  /// `elements` describes the elements of a list, and `others` describes object members with
  /// user-defined keys. Each vector has at most one entry.
  std::vector<Observed> elements, others;

  /// Returns the node at a JSON path below this one, creating it if necessary.
  Observed& at(std::string_view path) {
    if (path.empty()) return *this;
    const auto only = [](std::vector<Observed>& one) -> Observed& {
      return one.empty() ? one.emplace_back() : one.front();
    };
    if (path.front() == '[') return only(elements).at(path.substr(path.find(']') + 1));
    if (path.front() == '.') path.remove_prefix(1);
    const std::string key(path.substr(0, path.find_first_of(".[")));
    return (members.contains(key) ? members[key] : only(others)).at(path.substr(key.size()));
  }

  void note(const FieldRequest& request) {
    using enum FieldRequest::Type;
    std::set<std::string>& known = members[std::string(request.key)].types;
    members[std::string(request.key)].is_untyped |= request.type == kUntyped;
    const IntegerRange integers = request.integers;
    if (request.type == kInteger)
      known.insert(object_of(numbers_in(
          request.key, "integer",
          {.min = static_cast<double>(integers.min), .max = static_cast<double>(integers.max)})));
    if (request.type == kNumber)
      known.insert(object_of(numbers_in(request.key, "number", request.numbers)));
    if (request.type == kBoolean) known.insert(R"({"type": "boolean"})");
    if (request.type == kText || request.type == kQuantity) known.insert(kStringSchema);
    if (request.type == kChoice) known.insert(object_of(one_of(request.choices)));
  }

  /// Returns the JSON Schema of this node. `known` maps member keys to predefined schemas. The
  /// schemas of other members are derived from the types that the parser requested. With
  /// `has_like`, a member may be null, which removes an inherited value.
  std::string schema(const std::map<std::string, std::string>& known, bool has_like) const {
    Members properties, nested;
    for (const auto& [key, member] : members) {
      const std::string own = known.contains(key) ? known.at(key) : member.schema(known, has_like);
      properties.emplace_back(key, has_like ? any_of({own, R"({"type": "null"})"}) : own);
    }
    if (!properties.empty()) nested.emplace_back("properties", object_of(properties));
    if (!elements.empty()) nested.emplace_back("items", elements.front().schema(known, has_like));
    if (!others.empty())
      nested.emplace_back("additionalProperties", others.front().schema(known, has_like));
    std::vector<std::string> forms(types.begin(), types.end());
    if (forms.empty() || !nested.empty())
      forms.push_back(object_of(nested));
    else if (is_untyped)
      forms.emplace_back(R"({"type": ["array", "object"]})");
    return any_of(forms);
  }
};

/// Derives a schema by recording which fields the parser of one kind of file requests.
class Observer {
 public:
  using Load = std::function<void(const std::string& file_or_text)>;
  explicit Observer(Load load) : load_(std::move(load)) {}

  /// Runs the parser on `source` (a file path or JSON text), and records the fields that it
  /// requests. Parse errors are ignored, so `source` may be incomplete.
  Observer& read(const std::string& source) {
    std::optional<std::string> file;
    const FieldWatch watch([&](const JsonValue& object, const FieldRequest& request) {
      if (!file) file = file_of(object);
      if (file_of(object) == *file) root_.at(object.path()).note(request);
    });
    try {
      load_(source);
    } catch (const Error&) {
    }
    return *this;
  }
  Observer& read_all(const Library& library, ShippedFile kind) {
    for (const auto& [name, file] : shipped_files(library, kind)) read(file);
    return *this;
  }

  /// Returns the schema of the recorded fields. Both arguments map a JSON key to another schema
  /// that describes its value, such as "model". The value of a key in `objects` must be an object
  /// with that schema. The value of a key in `named` may also be a string (a name or path).
  std::string schema(const Members& named = {}, const Members& objects = {},
                     bool has_like = false) const {
    std::map<std::string, std::string> known;
    for (const auto& [key, kind] : named) known[key] = any_of({kStringSchema, reference_to(kind)});
    for (const auto& [key, kind] : objects) known[key] = reference_to(kind);
    // Declare these two device fields as string arrays by hand. The schema is derived by observing
    // the parser, which does not report how it reads their elements.
    for (const char* key : {"aliases", "form_factors"})
      known[key] = object_of({{"type", R"("array")"}, {"items", kStringSchema}});
    return root_.schema(known, has_like);
  }

 private:
  Load load_;
  Observed root_;
};

template <auto kLoad>
Observer observer_of(const Library& library) {
  return Observer([&](const std::string& source) { kLoad(source, library); });
}

/// Returns an Observer that parses JSON text and passes the value to `read`.
template <typename Read>
Observer text_observer(Read read) {
  return Observer([read](const std::string& source) {
    Problems problems;
    read((source.starts_with('{') ? parse_json(source, "") : read_json_file(source)).root(),
         problems);
  });
}

const Members kProfiles = {{"device_profile", "device-profile"},
                           {"network_profile", "network-profile"}};

std::string scenario_schema(const Library& library) {
  Members named = kProfiles;
  named.emplace_back("optional_device_profile", "device-profile");
  named.insert(named.end(), {{"model", "model"}, {"topology", "topology"}, {"stack", "stack"}});
  return observer_of<load_scenario>(library)
      .read(R"({"prices": {}, "run": {}, "published": {}, "data_loader": {}, "teacher": {},
                "collectives": {"overrides": [{}]}, "plan": {}})")
      .read(R"({"measured": {}})")
      .read(R"({"capture": {}})")
      .read(R"({"rl": {}})")
      .schema(named,
              {{"plan", "plan"}, {"training", "training"}, {"teacher", "teacher"}, {"rl", "rl"}});
}

std::string model_schema(const Library& library) {
  Observer parts = text_observer([](const JsonValue& value, Problems& problems) {
    if (value.member("parts")) read_model(value, problems);
  });
  parts.read_all(library, &Library::model_file)
      .read(R"({"parts": {}, "tasks": [{}], "task_seed": 1})");
  for (const PartKind& kind : part_kinds())
    parts.read(R"({"parts": {"a": {"kind": )" + in_quotes(kind.name) + "}}}");
  // The schema does not validate two kinds of model files. A Hugging Face config.json may have any
  // keys, and a model that inherits from another with the key "like" may omit keys.
  return R"({"if": {"required": ["parts"]}, "then": )" + parts.schema({}, {}, /*has_like=*/true) +
         R"(, "else": {"if": {"anyOf": [{"required": ["model_type"]}, {"required": ["architectures"]}, {"required": ["like"]}]},
         "else": )" +
         table_schema<model_fields>(library) + "}}";
}

std::string topology_schema(const Library& library) {
  Observer observer = text_observer([&](const JsonValue& value, Problems& problems) {
    if (!value.member("like")) References(library, problems).topology(value);
  });
  observer.read_all(library, &Library::topology_file);
  for (const NodeShape& shape : node_shapes())
    observer.read(R"({"num_nodes": 1, "node": {"gpus": 8, "intra": )" + in_quotes(shape.name) +
                  "}}");
  for (const FabricShape& shape : fabric_shapes())
    observer.read(R"({"num_nodes": 2, "network_hardware": {}, "fabric": {"kind": )" +
                  in_quotes(shape.name) + "}}");
  Members named = kProfiles;
  named.emplace_back("device", "device");
  return observer.schema(named, {}, /*has_like=*/true);
}

std::string stack_schema(const Library& library) {
  Observer observer([&](const std::string& file) { load_stack(file, library); });
  return observer.read_all(library, &Library::stack_file)
      .schema({{"like", "stack"}}, {{"traits", "traits"}, {"costs", "costs"}});
}

template <auto kLoad, ShippedFile kFiles>
std::string observed_schema(const Library& library) {
  return observer_of<kLoad>(library).read_all(library, kFiles).schema();
}

/// Returns the schema of a shared-cluster file. A job's scenario in such a file may omit its
/// topology. The regular scenario schema does not require a topology, so it is reused for the jobs.
std::string shared_cluster_schema(const Library& library) {
  return observer_of<load_shared_cluster>(library)
      .read_all(library, &Library::shared_cluster_file)
      .schema({{"topology", "topology"}, {"scenario", "scenario"}});
}

std::string offers_schema(const Library& library) {
  return Observer([&](const std::string& file) { load_offers(file, library); })
      .read(library.root + "/scenarios/offers/example.json")
      .schema();
}

struct SchemaKind {
  std::string_view name;
  std::string (*schema)(const Library&);
  bool is_file = true;  ///< false for an object that only occurs inside other files
};
constexpr SchemaKind kSchemaKinds[] = {
    {"scenario", scenario_schema},
    {"model", model_schema},
    {"topology", topology_schema},
    {"stack", stack_schema},
    {"device", observed_schema<load_device, &Library::device_file>},
    {"device-profile", observed_schema<load_device_profile, &Library::device_profile_file>},
    {"network-profile", observed_schema<load_network_profile, &Library::network_profile_file>},
    {"shared-cluster", shared_cluster_schema},
    {"offers", offers_schema},
    {"plan", table_schema<plan_fields>, false},
    {"training", training_schema, false},
    {"teacher", table_schema<teacher_fields>, false},
    {"rl", table_schema<rl_fields>, false},
    {"traits", table_schema<trait_fields>, false},
    {"costs", table_schema<cost_fields>, false},
    {"layer", table_schema<layer_run_fields>, false},
    {"block", table_schema<generic_block_fields>, false},
    {"block_step", table_schema<block_step_fields>, false},
};

/// Adds the schema of `kind` to `definitions`, along with all schemas that it references.
void define(const SchemaKind& kind, const Library& library, Members& definitions) {
  if (std::ranges::count(definitions, kind.name, &Members::value_type::first) > 0) return;
  const std::string schema = kind.schema(library);
  definitions.emplace_back(kind.name, schema);
  for (const SchemaKind& other : kSchemaKinds)
    if (schema.find(reference_to(other.name)) != std::string::npos)
      define(other, library, definitions);
}

}  // namespace

std::vector<std::string> schema_kinds() {
  std::vector<std::string> names;
  for (const SchemaKind& kind : kSchemaKinds)
    if (kind.is_file) names.emplace_back(kind.name);
  return names;
}

std::string json_schema(const std::string& kind, const Library& library) {
  Members definitions;
  define(find_row<SchemaKind>(kSchemaKinds, kind, "kind of file"), library, definitions);
  const std::string text = object_of({{"$schema", R"("http://json-schema.org/draft-07/schema#")"},
                                      {"title", in_quotes("stepcast " + kind)},
                                      {"allOf", json_list({reference_to(kind)})},
                                      {"$defs", object_of(definitions)}});
  JsonWriter json;
  copy_json(json, parse_json(text, "").root());
  return json.text();
}

}  // namespace stepcast
