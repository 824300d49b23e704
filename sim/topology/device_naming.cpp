#include "sim/topology/device_naming.h"

#include <algorithm>
#include <cctype>
#include <cmath>
#include <utility>

#include "sim/base/embedded_file.h"
#include "sim/base/field_watch.h"
#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/topology/generation.h"

namespace stepcast {
namespace {

constexpr EmbeddedFile kShippedDeviceFiles[] = {
#include "devices.inc"
};

/// Returns whether `words` is a valid GPU alias. Numbers of fewer than four digits are rejected,
/// because they would be mistaken for a GPU count.
bool is_valid_alias(std::string_view words) {
  const bool is_number = words.find_first_not_of("0123456789") == std::string_view::npos;
  return words.size() >= (is_number ? 4U : 2U) && words.size() <= 32;
}

bool is_form_factor(std::string_view word) { return is_listed(word, "sxm pcie nvl"); }

/// Reads an optional list of names. `rule` describes a valid name, for the error message.
std::vector<std::string> read_naming_list(Fields& fields, std::string_view key,
                                          bool (*is_valid)(std::string_view),
                                          const std::string& rule) {
  std::vector<std::string> names;
  const auto list = fields.child(key);
  if (!list) return names;
  if (!list->is_array()) fields.reject(key, "= " + list->excerpt() + " must be a list of strings");
  for (const JsonValue& element : list->elements()) {
    std::string name = plain_gpu_words(element.as_string().value_or(""));
    if (is_valid(name))
      names.push_back(std::move(name));
    else
      fields.problems().add(element.problem("= " + element.excerpt() + " must be " + rule));
  }
  return names;
}

std::string read_name_of_topology(Fields& fields, std::string_view key) {
  std::string name = fields.text(key, "");
  if (name.find_first_of("/\\\"{") != std::string::npos || name.ends_with(".json") ||
      has_control_characters(name))
    fields.reject(key,
                  "must be the name of a file in topologies/, without its folder and \".json\"");
  return name;
}

}  // namespace

bool DeviceNaming::has_alias(std::string_view word) const {
  return std::ranges::any_of(aliases, [&](const std::string& alias) {
    std::size_t matched = 0;
    for (const char c : alias) {
      if (c == ' ') continue;
      if (matched == word.size() || word[matched] != c) return false;
      ++matched;
    }
    return matched == word.size();
  });
}

std::string plain_gpu_words(const std::string& text) {
  std::string spaced = lower_case(text);
  std::ranges::replace_if(
      spaced, [](unsigned char c) { return std::isalnum(c) == 0; }, ' ');
  std::string words;
  for (const std::string& word : split_at(spaced, " ")) words += (words.empty() ? "" : " ") + word;
  return words;
}

DeviceNaming read_device_naming(Fields& fields, Bytes capacity) {
  DeviceNaming naming;
  naming.aliases = read_naming_list(
      fields, "aliases", is_valid_alias,
      R"(a name such as "h100" or "4090": 2 to 32 characters, or at least 4 if all are digits)");
  naming.usual_cluster = read_name_of_topology(fields, "usual_cluster");
  naming.desktop = read_name_of_topology(fields, "desktop");
  naming.form_factors =
      read_naming_list(fields, "form_factors", is_form_factor, R"("sxm", "pcie" or "nvl")");
  const auto memory = fields.quantity<Bytes>("advertised_memory", capacity);
  naming.gigabytes =
      std::max<std::int64_t>(1, std::llround(static_cast<double>(memory.value()) / 1e9));
  naming.variant_order = fields.integer("variant_order", {.min = 1, .max = 1000}, 1);
  if (!naming.aliases.empty() && naming.usual_cluster.empty())
    fields.reject("aliases",
                  "needs usual_cluster, the topology that the aliases stand for; add it");
  if (!naming.desktop.empty() && !naming.desktop.ends_with("-1"))
    fields.reject("desktop", R"(must end in "-1", its number of GPUs, as "rtx4090-1" does)");
  return naming;
}

DeviceNaming naming_of_device(const std::string& device, const JsonValue& root) {
  // This function can run in the middle of parsing another file that names a GPU. A FieldWatch may
  // be recording which JSON fields that file's parser reads. Install a no-op one, so that the
  // fields read here are not recorded.
  const FieldWatch unobserved([](const JsonValue&, const FieldRequest&) {});
  Problems problems;
  Fields fields(root, problems);
  DeviceNaming naming = read_device_naming(fields, fields.quantity<Bytes>("memory_capacity"));
  problems.raise_if_any();
  naming.device = device;
  return naming;
}

std::span<const DeviceNaming> shipped_device_namings() {
  static const std::vector<DeviceNaming> kNamings = [] {
    std::vector<DeviceNaming> namings;
    for (const EmbeddedFile& file : kShippedDeviceFiles) {
      DeviceNaming naming = naming_of_device(std::string(file.name), file.parsed());
      if (!naming.aliases.empty()) namings.push_back(std::move(naming));
    }
    return namings;
  }();
  return kNamings;
}

bool is_shipped_device(std::string_view name) {
  return std::ranges::count(kShippedDeviceFiles, name, &EmbeddedFile::name) > 0;
}

std::vector<std::string> redundant_device_keys(const JsonValue& device) {
  const auto text = [&](std::string_view key) {
    const auto member = device.member(key);
    return member ? member->as_string().value_or("") : "";
  };
  const std::string name = text("name");
  if (!is_shipped_device(name)) return {};
  std::vector<std::string> keys = {"aliases",      "usual_cluster",     "desktop",
                                   "form_factors", "advertised_memory", "variant_order"};
  const CudaFeatures defaults = default_cuda_features(text("generation"), name);
  if (const auto stated = device.member("compute_capability");
      stated && stated->as_integer() == defaults.compute_capability)
    keys.emplace_back("compute_capability");
  if (const auto stated = device.member("peer_to_peer");
      stated && stated->as_boolean() == defaults.peer_to_peer)
    keys.emplace_back("peer_to_peer");
  return keys;
}

}  // namespace stepcast
