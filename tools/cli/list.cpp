#include <algorithm>
#include <array>
#include <filesystem>
#include <map>
#include <memory>

#include "sim/base/text/text_wrap.h"
#include "sim/collective/algorithms.h"
#include "sim/compute/kernels.h"
#include "sim/model/optimizers.h"
#include "sim/plan/compressors.h"
#include "sim/plan/gossip_graphs.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/sites.h"
#include "sim/report/parts_report.h"
#include "sim/scenario/catalog.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/shapes/fabric_shape.h"
#include "tools/cli/commands.h"
#include "tools/cli/common/answer.h"

namespace stepcast::cli {
namespace {

using Entry = CatalogEntry;

template <ShippedFile kind>
std::vector<Entry> files(const Library& library) {
  return catalog_of(library, kind);
}

/// What a person has to know of a stack before they take it.
struct StackEntry {
  std::string name;
  std::string file;
  Stack any;                                ///< for what does not depend on the GPU
  std::vector<std::string> fitted_on = {};  ///< generations of GPU
};

std::vector<StackEntry> stack_entries(const Library& library) {
  std::vector<StackEntry> entries;
  for (const auto& [name, file] : shipped_files(library, &Library::stack_file)) {
    StackEntry entry{.name = name, .file = file, .any = load_stack(name, library, "hopper")};
    for (const GpuGeneration& generation : gpu_generations()) {
      const std::string& on = generation.name;
      const StackProfile profile = load_stack(name, library, on).profile;
      if (profile.grade <= Grade::kFitted &&
          std::ranges::find(profile.fitted_generations, on) != profile.fitted_generations.end())
        entry.fitted_on.push_back(on);
    }
    entries.push_back(std::move(entry));
  }
  return entries;
}

/// "Megatron-LM of 2021, attention unfused; fitted on ampere to 9 runs; ..."
std::vector<Entry> stacks(const Library& library) {
  std::vector<Entry> entries;
  for (const StackEntry& stack : stack_entries(library)) {
    const auto& software = stack.any.software;
    std::string text = software_text(stack.any);
    for (const std::string& on : stack.fitted_on)
      text += (on == stack.fitted_on.front() ? "; fitted on " : ", ") + on;
    if (!software.fitted_to.empty()) text += " to " + software.fitted_to;
    if (!software.use.empty()) text += "; " + software.use;
    entries.push_back({stack.name, std::move(text), stack.file, software.hidden});
  }
  return entries;
}

Figures stack_entry_figures(const StackEntry& stack) {
  return {{"name", stack.name},
          {"software", software_text(stack.any)},
          {"fitted_on", stack.fitted_on},
          {"fitted_to", stack.any.software.fitted_to},
          {"use", stack.any.software.use},
          {"hidden", stack.any.software.hidden}};
}

/// Named KIND/ALGORITHM, since algorithms of several kinds share a name.
std::vector<Entry> collectives(const Library&) {
  std::vector<Entry> entries;
  for (const CollectiveAlgorithm& row : collective_algorithms())
    entries.push_back({std::string(name_of(row.kind)) + "/" + std::string(row.name),
                       std::string(row.description), ""});
  return entries;
}

std::vector<Entry> network_parts(const Library&) {
  std::vector<Entry> entries;
  for (const NetworkPart& part : shipped_parts())
    entries.push_back({part.name, catalog_part_text(part), ""});
  return entries;
}

template <auto table>
std::vector<Entry> rows(const Library&) {
  std::vector<Entry> entries;
  for (const auto& row : table())
    entries.push_back({std::string(row.name), std::string(row.description), ""});
  return entries;
}

struct Category {
  const char* name;
  std::vector<Entry> (*entries)(const Library& library);
};

constexpr std::array<Category, 18> kCategories = {{
    {"scenarios", files<&Library::scenario_file>},
    {"shared_clusters", files<&Library::shared_cluster_file>},
    {"models", files<&Library::model_file>},
    {"topologies", files<&Library::topology_file>},
    {"node_shapes", rows<node_shapes>},
    {"fabric_shapes", rows<fabric_shapes>},
    {"parts", network_parts},
    {"devices", files<&Library::device_file>},
    {"device_profiles", files<&Library::device_profile_file>},
    {"network_profiles", files<&Library::network_profile_file>},
    {"stacks", stacks},
    {"schedules", rows<schedule_table>},
    {"optimizers", rows<optimizer_table>},
    {"site_methods", rows<site_method_table>},
    {"gossip_graphs", rows<gossip_graph_table>},
    {"compressors", rows<compressor_table>},
    {"collectives", collectives},
    {"kernels", rows<kernel_table>},
}};

/// The name of a category, and its entries.
using Listed = std::pair<std::string, std::vector<Entry>>;

Figures listed_figures(const std::vector<Listed>& categories) {
  Figures names, files, details;
  for (const auto& [category, entries] : categories) {
    names.add(category, list_of(entries, &Entry::name));
    for (const Entry& entry : entries) {
      const std::string key = category + "/" + entry.name;
      files.add(key, unless_empty(entry.file));
      details.add(key, Figures{{"description", entry.description}, {"hidden", entry.hidden}});
    }
  }
  return {names, {"files", files}, {"entries", details}};
}

std::string folder_of(const Entry& entry) {
  return std::filesystem::path(entry.file).parent_path().string();
}

/// Returns a line for each entry. A file outside the folder `usual` is followed by its folder.
std::string described(const std::vector<Entry>& entries, const std::string& usual) {
  constexpr std::size_t kDescriptionColumn = 30;
  std::string text;
  for (const Entry& entry : entries) {
    const std::string description = folder_of(entry) == usual
                                        ? entry.description
                                        : "(" + folder_of(entry) + ") " + entry.description;
    std::string line = "  " + entry.name;
    if (!description.empty()) line.resize(std::max(line.size() + 1, kDescriptionColumn), ' ');
    text += line + wrap_text(description, line.size());
  }
  return text;
}

/// Returns the names as a paragraph. Files outside the folder `usual` get a line each.
std::string condensed(const std::vector<Entry>& entries, const std::string& usual) {
  std::string names;
  std::vector<Entry> elsewhere;
  for (const Entry& entry : entries)
    if (folder_of(entry) == usual)
      names += (names.empty() ? "" : " ") + entry.name;
    else
      elsewhere.push_back(entry);
  return "  " + wrap_text(names, 2) + described(elsewhere, usual);
}

/// The heading names the folder that holds most of the category's files.
std::string category_text(const std::string& name, std::vector<Entry> entries, bool all,
                          bool names_only) {
  const std::size_t hidden =
      all ? 0 : std::erase_if(entries, [](const Entry& e) { return e.hidden; });
  std::map<std::string, std::size_t> folders;
  for (const Entry& entry : entries) ++folders[folder_of(entry)];
  const auto usual = std::ranges::max_element(folders, {}, [](const auto& f) { return f.second; });
  std::string text = name;
  if (usual != folders.end() && !usual->first.empty()) text += "  (" + usual->first + ")";
  text += "\n";
  if (!entries.empty()) text += (names_only ? condensed : described)(entries, usual->first);
  if (hidden > 0) text += "  (--all shows " + std::to_string(hidden) + " more)\n";
  return text;
}

void print_list(const std::string& only, bool all, const FormatArguments& formats) {
  const Library library = find_library();
  const auto is_asked = [&](std::string_view name) { return only.empty() || only == name; };
  std::vector<Listed> categories;
  for (const Category& category : kCategories)
    if (is_asked(category.name)) categories.emplace_back(category.name, category.entries(library));
  Figures figures = listed_figures(categories);
  // Stacks take a second to load again, and the text does not need their details.
  if (formats.json && is_asked("stacks"))
    figures.add("stack_details", list_of(stack_entries(library), stack_entry_figures));
  if (is_asked("parts"))
    figures.add("part_details", list_of(shipped_parts(), catalog_part_figures));
  const auto document = [&](Detail detail) {
    const bool is_overview = only.empty() && !all;
    Document text(detail);
    for (const auto& [name, entries] : categories)
      text.verbatim(category_text(name, entries, all, is_overview));
    if (is_overview)
      text.heading("`stepcast list CATEGORY` prints one name per line, with descriptions.");
    return text;
  };
  print_answer({.schema = "stepcast.list/2", .figures = figures, .document = document}, formats,
               {.is_whole = true});
}

}  // namespace

void add_list(Options& options, std::function<int()>& run) {
  const auto category = std::make_shared<std::string>();
  const auto formats = std::make_shared<FormatArguments>();
  std::vector<std::string> names;
  for (const Category& row : kCategories) names.push_back(row.name);
  names.insert(names.end(), {"clusters", "gpus"});
  options
      .add("category", *category,
           "list only this category; clusters are topologies, and gpus are devices")
      .one_of(names);
  options.add("--json", formats->json, "print JSON instead of text");
  const auto all = std::make_shared<bool>(false);
  options.add(
      "--all", *all,
      "also list test scenarios, toy models, smaller boxes and the stacks of rarely used software");
  run = [category, formats, all] {
    if (*category == "clusters") *category = "topologies";
    if (*category == "gpus") *category = "devices";
    print_list(*category, *all, *formats);
    return 0;
  };
}

}  // namespace stepcast::cli
