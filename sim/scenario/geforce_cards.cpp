#include "sim/scenario/geforce_cards.h"

#include <algorithm>
#include <cstdlib>
#include <string_view>

#include "sim/base/plain_text.h"
#include "sim/base/text_encoding.h"
#include "sim/base/words.h"

namespace stepcast {
namespace {

constexpr std::int64_t kMaxCards = 8;

struct ShippedCard {
  std::string_view model;
  std::string_view memory;  ///< Several models are also sold with another size.
  bool has_server = false;
};
constexpr ShippedCard kShippedCards[] = {
    {"3060", "12gb"},        {"3060ti", "8gb"},  {"3070", "8gb"},        {"3080", "10gb"},
    {"3090", "24gb", true},  {"4060", "8gb"},    {"4060ti", "16gb"},     {"4070", "12gb"},
    {"4070tisuper", "16gb"}, {"4080", "16gb"},   {"4090", "24gb", true}, {"5060ti", "16gb"},
    {"5070", "12gb"},        {"5070ti", "16gb"}, {"5080", "16gb"},       {"5090", "32gb", true}};

/// Returns "4060ti16gb" for "NVIDIA GeForce RTX 4060 Ti (16 GB)".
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

GeforceCard geforce_card(const std::string& name) {
  const std::string text = card_without_brand(name);
  for (const ShippedCard& card : kShippedCards) {
    const std::string model(card.model);
    if (text == model || text == model + std::string(card.memory))
      return {"rtx" + model + "-1", card.has_server ? "rtx" + model + "-8" : ""};
  }
  return {};
}

std::string machine_of_cards(const GeforceCard& card, std::int64_t gpus) {
  if (gpus <= 1) return card.single;
  if (!card.server.empty()) return card.server;
  return card.single.substr(0, card.single.size() - 1) + std::to_string(std::min(gpus, kMaxCards));
}

std::optional<JsonDocument> find_desktop_of_cards(const std::string& name, const Library& library) {
  const GeforceCard card = geforce_card(name.substr(0, name.rfind('-')));
  const auto gpus = number_of<std::int64_t>(name.substr(name.rfind('-') + 1));
  if (card.single.empty() || !gpus || machine_of_cards(card, *gpus) != name) return std::nullopt;
  return parse_json(R"({"like": ")" + card.single + R"(", "name": ")" + name +
                        R"(", "node": {"gpus": )" + std::to_string(*gpus) + "}}",
                    library.topology_file(card.single));
}

std::vector<std::string> nearest_geforce_cards(const std::string& name) {
  constexpr std::size_t kNearestCards = 3;
  // A model number has the generation in its thousands and the class in its tens.
  const int number = card_number(card_without_brand(name));
  if (number < 1000 || number % 100 < 50) return {};
  std::vector<ShippedCard> cards(std::begin(kShippedCards), std::end(kShippedCards));
  std::ranges::stable_sort(cards, {}, [&](const ShippedCard& card) {
    const int other = card_number(card.model);
    return std::pair(std::abs(other / 1000 - number / 1000), std::abs(other % 100 - number % 100));
  });
  std::vector<std::string> names;
  for (std::size_t i = 0; i < kNearestCards; ++i)
    names.push_back("rtx" + std::string(cards[i].model) + " (" +
                    std::string(cards[i].memory.substr(0, cards[i].memory.size() - 2)) + " GB)");
  return names;
}

}  // namespace stepcast
