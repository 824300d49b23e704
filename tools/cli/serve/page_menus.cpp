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

Figures menu_entry(const CatalogEntry& entry, bool is_current) {
  return {{"name", entry.name},
          {"description", entry.description},
          {"hidden", entry.hidden},
          {"current", is_current}};
}

Figures topology_entry(const CatalogEntry& entry, const Library& library) {
  try {
    const Topology topology = load_topology(entry.name, library);
    return {menu_entry(entry, !entry.hidden && topology.is_current),
            {"gpu", gpu_label(topology.device.name)},
            {"vendor", vendor_of(topology.device)},
            {"price", topology.price_per_gpu_hour},
            {"rented_up_to", topology.price_facts.rented_up_to.value_or(0)}};
  } catch (const Error&) {
    // List the topology in the menu even though it failed to load. Its description shows the error
    // to the user.
    return menu_entry(entry, false);
  }
}

}  // namespace

Figures page_menus(const Library& library) {
  const auto of_model = [](const CatalogEntry& entry) {
    return menu_entry(entry, is_listed(entry.name, kCurrentModels));
  };
  const auto of_topology = [&](const CatalogEntry& entry) {
    return topology_entry(entry, library);
  };
  const auto name_of_row = [](const auto& row) { return std::string(row.name); };
  Figures defaults, settings;
  for (const FieldRow<Plan>& row : plan_fields())
    if (const FieldValue value = row.get(Plan()); !std::holds_alternative<std::monostate>(value))
      defaults.add(std::string(row.spec.key), value_text(row.spec, value));
  for (const NamedSetting& setting : named_settings())
    settings.add(std::string(setting.technical), setting.plain);
  return {{"models", list_of(catalog_of(library, &Library::model_file), of_model)},
          {"topologies", list_of(catalog_of(library, &Library::topology_file), of_topology)},
          {"schedules", list_of(schedule_table(), name_of_row)},
          {"optimizers", list_of(optimizer_table(), name_of_row)},
          {"plan_defaults", defaults},
          {"settings", settings}};
}

}  // namespace stepcast::cli
