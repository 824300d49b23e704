#include "sim/scenario/gpus/geforce_cards.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"
#include "sim/scenario/gpus/gpu_catalog.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMaxCards = 8;

/// Returns the library's consumer cards, which are the devices that have a `desktop` topology.
GpuCatalog consumer_cards(const Library& library) {
  GpuCatalog cards = gpu_catalog(library);
  std::erase_if(cards, [](const DeviceNaming& device) { return device.desktop.empty(); });
  return cards;
}

/// Lowercases a card's name and removes its brand prefixes and separators: "NVIDIA GeForce RTX 4060
/// Ti (16 GB)" becomes "4060ti16gb".
std::string card_without_brand(const std::string& name) {
  std::string text = lower_case(name);
  std::erase_if(text,
                [](char c) { return c == '-' || c == '_' || c == ' ' || c == '(' || c == ')'; });
  for (const std::string_view brand : {"nvidia", "geforce", "rtx", "gtx"})
    if (text.starts_with(brand)) text.erase(0, brand.size());
  return text;
}

/// Returns the number with which `model` begins, or 0.
int card_number(std::string_view model) { return number_of<int>(model.substr(0, 4)).value_or(0); }

}  // namespace

std::string desktop_of_card(const std::string& name, const Library& library) {
  const std::string text = card_without_brand(name);
  for (const DeviceNaming& card : consumer_cards(library))
    for (const std::string& alias : card.aliases) {
      const std::string model = card_without_brand(alias);
      if (text == model || text == model + std::to_string(card.gigabytes) + "gb")
        return card.desktop;
    }
  return "";
}

std::string machine_of_cards(const DeviceNaming& card, std::int64_t gpus) {
  if (gpus <= 1) return card.desktop;
  if (card.usual_cluster != card.desktop) return card.usual_cluster;
  return card.desktop.substr(0, card.desktop.size() - 1) +
         std::to_string(std::min(gpus, kMaxCards));
}

std::optional<JsonDocument> find_desktop_of_cards(const std::string& name, const Library& library) {
  const auto gpus = number_of<std::int64_t>(name.substr(name.rfind('-') + 1));
  if (!gpus || *gpus < 2) return std::nullopt;
  for (const DeviceNaming& card : consumer_cards(library))
    if (lower_case(machine_of_cards(card, *gpus)) == name)
      return parse_json(R"({"like": ")" + card.desktop + R"(", "name": ")" + name +
                            R"(", "node": {"gpus": )" + std::to_string(*gpus) + "}}",
                        library.topology_file(card.desktop));
  return std::nullopt;
}

std::vector<std::string> nearest_geforce_cards(const std::string& name, const Library& library) {
  constexpr std::size_t kNearestCards = 3;
  // A GeForce model number encodes the generation and the performance tier: 4090 is generation 4,
  // tier 90.
  const int number = card_number(card_without_brand(name));
  if (number < 1000 || number % 100 < 50) return {};
  GpuCatalog cards = consumer_cards(library);
  std::erase_if(cards,
                [](const DeviceNaming& card) { return card_number(card.aliases.front()) == 0; });
  std::ranges::stable_sort(cards, {}, [&](const DeviceNaming& card) {
    const int other = card_number(card.aliases.front());
    return std::pair(std::abs(other / 1000 - number / 1000), std::abs(other % 100 - number % 100));
  });
  std::vector<std::string> names;
  for (std::size_t i = 0; i < std::min(kNearestCards, cards.size()); ++i)
    names.push_back("rtx" + cards[i].aliases.front() + " (" + std::to_string(cards[i].gigabytes) +
                    " GB)");
  return names;
}

}  // namespace stepcast
