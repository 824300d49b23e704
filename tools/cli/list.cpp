#include <algorithm>
#include <array>
#include <filesystem>
#include <map>
#include <memory>

#include "sim/base/json_list.h"
#include "sim/base/text/text_wrap.h"
#include "sim/collective/algorithms.h"
#include "sim/compute/kernels.h"
#include "sim/model/optimizers.h"
#include "sim/plan/compressors.h"
#include "sim/plan/gossip_graphs.h"
#include "sim/plan/schedules/schedules.h"
#include "sim/plan/site_methods.h"
#include "sim/report/parts_report.h"
#include "sim/scenario/catalog.h"
#include "sim/scenario/resolve.h"
#include "sim/scenario/scenario.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/shapes/fabric_shape.h"
#include "tools/cli/commands.h"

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

void write_stack_details(JsonWriter& json, const Library& library) {
  json.key("stack_details");
  json.begin_array();
  for (const StackEntry& stack : stack_entries(library)) {
    json.begin_object();
    json.member("name", stack.name);
    json.member("software", software_text(stack.any));
    write_list(json, "fitted_on", stack.fitted_on);
    json.member("fitted_to", stack.any.software.fitted_to);
    json.member("use", stack.any.software.use);
    json.member("hidden", stack.any.software.hidden);
    json.end_object();
  }
  json.end_array();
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

void write_part_details(JsonWriter& json) {
  json.key("part_details");
  json.begin_array();
  for (const NetworkPart& part : shipped_parts()) write_catalog_part(json, part);
  json.end_array();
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

void print_json(const std::string& only, const Library& library) {
  JsonWriter json;
  json.begin_object();
  std::vector<Entry> all;
  for (const Category& category : kCategories) {
    if (!only.empty() && only != category.name) continue;
    json.key(category.name);
    json.begin_array();
    for (Entry& entry : category.entries(library)) {
      json.value(entry.name);
      entry.name = std::string(category.name) + "/" + entry.name;
      all.push_back(std::move(entry));
    }
    json.end_array();
  }
  json.key("files");
  json.begin_object();
  for (const Entry& entry : all)
    if (!entry.file.empty()) json.member(entry.name, entry.file);
  json.end_object();
  json.key("entries");
  json.begin_object();
  for (const Entry& entry : all) {
    json.key(entry.name);
    json.begin_object(JsonWriter::Layout::kOneLine);
    json.member("description", entry.description);
    json.member("hidden", entry.hidden);
    json.end_object();
  }
  json.end_object();
  if (only.empty() || only == "stacks") write_stack_details(json, library);
  if (only.empty() || only == "parts") write_part_details(json);
  json.end_object();
  print(json.text());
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
std::string to_text(const Category& category, const Library& library, bool all, bool names_only) {
  std::vector<Entry> entries = category.entries(library);
  const std::size_t hidden =
      all ? 0 : std::erase_if(entries, [](const Entry& e) { return e.hidden; });
  std::map<std::string, std::size_t> folders;
  for (const Entry& entry : entries) ++folders[folder_of(entry)];
  const auto usual = std::ranges::max_element(folders, {}, [](const auto& f) { return f.second; });
  std::string text = category.name;
  if (usual != folders.end() && !usual->first.empty()) text += "  (" + usual->first + ")";
  text += "\n";
  if (!entries.empty()) text += (names_only ? condensed : described)(entries, usual->first);
  if (hidden > 0) text += "  (--all shows " + std::to_string(hidden) + " more)\n";
  return text;
}

void print_text(const std::string& only, const Library& library, bool all) {
  const bool is_overview = only.empty() && !all;
  std::string text;
  for (const Category& category : kCategories)
    if (only.empty() || only == category.name) text += to_text(category, library, all, is_overview);
  if (is_overview)
    text += "\n`stepcast list CATEGORY` prints one name per line, with descriptions.\n";
  print(text);
}

}  // namespace

void add_list(Options& options, std::function<int()>& run) {
  const auto category = std::make_shared<std::string>();
  const auto json = std::make_shared<bool>(false);
  std::vector<std::string> names;
  for (const Category& row : kCategories) names.push_back(row.name);
  names.insert(names.end(), {"clusters", "gpus"});
  options
      .add("category", *category,
           "list only this category; clusters are topologies, and gpus are devices")
      .one_of(names);
  options.add("--json", *json, "print JSON instead of text");
  const auto all = std::make_shared<bool>(false);
  options.add(
      "--all", *all,
      "also list test scenarios, toy models, smaller boxes and the stacks of rarely used software");
  run = [category, json, all] {
    if (*category == "clusters") *category = "topologies";
    if (*category == "gpus") *category = "devices";
    const Library library = find_library();
    *json ? print_json(*category, library) : print_text(*category, library, *all);
    return 0;
  };
}

}  // namespace stepcast::cli
