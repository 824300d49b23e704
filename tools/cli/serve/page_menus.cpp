#include "tools/cli/serve/page_menus.h"

#include <algorithm>

#include "sim/apps/choose/search/economies.h"
#include "sim/base/plain_text.h"
#include "sim/model/optimizers.h"
#include "sim/plan/fields/fields.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/scenario/catalog.h"
#include "sim/topology/device_labels.h"

namespace stepcast::cli {
namespace {

/// Name patterns for the latest generation of each model family, which the menu marks as "current".
/// They are listed by hand because model files have no release date.
constexpr std::string_view kCurrentModels =
    "deepseek-v3* deepseek-v4* gemma3* glm-5* gpt-oss* kimi* llama3.* llama4* mistral-small* "
    "nemotron-3* phi4* qwen3* smollm3*";

/// Begins the object of a menu's entry.
void begin_menu_entry(JsonWriter& json, const CatalogEntry& entry) {
  json.begin_object();
  json.member("name", entry.name);
  json.member("description", entry.description);
  json.member("hidden", entry.hidden);
}

void write_topology_entry(JsonWriter& json, const CatalogEntry& entry, const Library& library) {
  begin_menu_entry(json, entry);
  try {
    const Topology topology = load_topology(entry.name, library);
    json.member("current", !entry.hidden && topology.is_current);
    json.member("gpu", gpu_label(topology.device.name));
    json.member("vendor", vendor_of(topology.device));
    json.member("price", topology.price_per_gpu_hour.value());
    json.member("rented_up_to", topology.price_facts.rented_up_to.value_or(0));
  } catch (const Error&) {
    // List the topology in the menu even though it failed to load. Its description shows the error
    // to the user.
    json.member("current", false);
  }
  json.end_object();
}

template <typename Row>
void write_row_names(JsonWriter& json, std::string_view key, std::span<const Row> rows) {
  json.key(key);
  json.begin_array();
  for (const Row& row : rows) json.value(std::string(row.name));
  json.end_array();
}

void write_plan_defaults(JsonWriter& json) {
  json.key("plan_defaults");
  json.begin_object();
  for (const FieldRow<Plan>& row : plan_fields())
    if (const FieldValue value = row.get(Plan()); !std::holds_alternative<std::monostate>(value))
      json.member(row.spec.key, value_text(row.spec, value));
  json.end_object();
}

}  // namespace

void write_page_menus(JsonWriter& json, const Library& library) {
  json.key("models");
  json.begin_array();
  for (const CatalogEntry& entry : catalog_of(library, &Library::model_file)) {
    begin_menu_entry(json, entry);
    json.member("current", is_listed(entry.name, kCurrentModels));
    json.end_object();
  }
  json.end_array();
  json.key("topologies");
  json.begin_array();
  for (const CatalogEntry& entry : catalog_of(library, &Library::topology_file))
    write_topology_entry(json, entry, library);
  json.end_array();
  write_row_names(json, "schedules", schedule_table());
  write_row_names(json, "optimizers", optimizer_table());
  write_plan_defaults(json);
  json.key("settings");
  json.begin_object();
  for (const NamedSetting& setting : named_settings())
    json.member(setting.technical, setting.plain);
  json.end_object();
}

}  // namespace stepcast::cli
