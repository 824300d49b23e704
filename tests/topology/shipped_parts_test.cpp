// The shipped catalog is consistent, and the shipped clusters can be built from it.
#include <gtest/gtest.h>

#include <algorithm>
#include <set>

#include "sim/topology/network_kinds.h"
#include "sim/topology/parts/cabling.h"
#include "sim/topology/parts/catalog.h"
#include "sim/topology/parts/parts_list.h"
#include "sim/topology/parts/sizing.h"
#include "tests/topology/shipped_clusters.h"

namespace stepcast {
namespace {

BytesPerSec link_gigabits(double gigabits) { return BytesPerSec(gigabits * 1e9 / 8); }

BytesPerSec capacity_in(const PortMode& mode) {
  return mode.speed * static_cast<double>(mode.count);
}

/// Returns the names of the parts of one type in the list of a whole shipped cluster.
std::set<std::string> listed_names(const std::string& cluster, PartType type) {
  const Topology topology = shipped(cluster);
  std::set<std::string> names;
  for (const PartsLine& line : list_parts(topology, topology.num_gpus()).lines)
    if (line.part.type == type) names.insert(line.part.name);
  return names;
}

TEST(ShippedParts, HaveUniqueNamesAndADatedOrAssumedPrice) {
  std::set<std::string> names;
  for (const NetworkPart& part : shipped_parts()) {
    SCOPED_TRACE(part.name);
    EXPECT_TRUE(names.insert(part.name).second);
    EXPECT_FALSE(part.description.empty());
    EXPECT_GT(part.price, Dollars(0));
    EXPECT_GT(part.price_source.size(), std::string("assumed: ").size());
    EXPECT_EQ(part.price_source.starts_with("assumed: "), part.price_valid_on.empty());
  }
}

TEST(ShippedParts, StateTheSourceOfTheirPowerAndReach) {
  const JsonDocument catalog = read_json_file(kTopologies + "parts/parts.json");
  for (const JsonValue& part : catalog.root().member("parts").value().elements())
    EXPECT_TRUE(part.member("comment") || (!part.member("power") && !part.member("reach")))
        << part.member("name").value().excerpt();
  for (const PartType type : {PartType::kSwitch, PartType::kTransceiver, PartType::kNic})
    for (const NetworkPart* part : parts_of_type({}, type))
      EXPECT_GT(part->power, Watts{}) << part->name;
}

TEST(ShippedParts, SplitTheCagesOfASwitchEvenlyAndWithinItsCapacity) {
  for (const NetworkPart* part : parts_of_type({}, PartType::kSwitch))
    for (const PortMode& mode : part->modes) {
      EXPECT_EQ(mode.count % part->cages, 0) << part->name;
      EXPECT_LE(capacity_in(mode), capacity_in(part->modes.back())) << part->name;
    }
}

TEST(ShippedParts, AssumeNoSwitchToBeCheaperPerCapacityThanThePublicOnes) {
  // The designer would recommend such a switch on the strength of a guess.
  const auto unit_price = [](const NetworkPart* part) {
    return part->price.value() / capacity_in(part->modes.back()).value();
  };
  const auto switches = parts_of_type({}, PartType::kSwitch);
  EXPECT_EQ((*std::ranges::min_element(switches, {}, unit_price))->origin, PriceOrigin::kPublic);
}

TEST(ShippedParts, HaveANicAndOneUsualSwitchForEachNetworkAndSpeed) {
  for (const double gigabits : {100, 200, 400, 800}) {
    const BytesPerSec speed = link_gigabits(gigabits);
    EXPECT_NE(find_nic({}, speed), nullptr) << gigabits;
    for (const NetworkKind& kind : network_kinds()) {
      const auto is_usual = [&](const NetworkPart& part) {
        return part.network == kind.switches && std::ranges::count(part.usual_for, speed) > 0;
      };
      EXPECT_EQ(std::ranges::count_if(shipped_parts(), is_usual), 1) << kind.label << gigabits;
    }
  }
}

TEST(NetworkKinds, AreRecognizedFromTheSettingsThatTheyImply) {
  for (const NetworkKind& kind : network_kinds())
    EXPECT_EQ(network_kind_of(std::string(kind.profile), kind.queue_pairs > 0).label, kind.label);
}

TEST(ShippedParts, AreChosenForALongerReachOnlyWhereItIsNeeded) {
  const auto module = [](double length_m, double gigabits, std::int64_t links) {
    return choose_transceiver({}, Medium::kSingleMode, length_m, link_gigabits(gigabits), links)
        .name;
  };
  EXPECT_EQ(module(0, 400, 1), "400g-dr");
  EXPECT_EQ(module(0, 400, 2), "800g-dr");
  EXPECT_EQ(module(1000, 400, 1), "400g-fr");
  EXPECT_EQ(module(1000, 400, 2), "800g-fr");
  const auto cable = [](double length_m) {
    NetworkHardware hardware;
    hardware.cables.front().length_m = length_m;
    return choose_cable(hardware, CableRun::kNic, link_gigabits(400), 1, false).cable.name;
  };
  EXPECT_EQ(cable(3), "400g-copper");
  EXPECT_EQ(cable(5), "400g-active-copper");
  EXPECT_EQ(cable(50), "multimode-fiber");
  EXPECT_EQ(cable(51), "single-mode-fiber");
}

TEST(ShippedClusters, ListTheirPartsWithoutAWarningAtAnySize) {
  for (const std::string& name : names_in(kTopologies)) {
    const Topology topology = shipped(name);
    const std::int64_t all = topology.num_gpus();
    for (const std::int64_t gpus : {all, all * 2 / 3, all / 4, all / 16, 2 * topology.node.gpus})
      if (gpus > 0 && gpus <= all) {
        EXPECT_EQ(note_texts(list_parts(topology, gpus).warnings), std::vector<std::string>{})
            << name << " with " << gpus << " GPUs";
      }
  }
}

TEST(ShippedClusters, HaveTheSwitchesAndOpticsOfTheirGeneration) {
  using Names = std::set<std::string>;
  EXPECT_EQ(listed_names("dgx1-v100-32g", PartType::kSwitch), Names{"sb7800"});
  EXPECT_EQ(listed_names("dgx-a100-80g", PartType::kSwitch), Names{"qm8700"});
  EXPECT_EQ(listed_names("dgx-h100", PartType::kSwitch), Names{"qm9700"});
  EXPECT_EQ(listed_names("dgx-h100", PartType::kTransceiver), Names{"800g-sr"});
  for (const char* cluster : {"dgx-b300", "gb300-nvl72"}) {
    EXPECT_EQ(listed_names(cluster, PartType::kSwitch), Names{"q3400"});
    EXPECT_EQ(listed_names(cluster, PartType::kTransceiver), (Names{"800g-dr", "1600g-dr"}));
  }
  for (const char* cluster : {"llama3-h100-3-level", "meta-roce-h100"})
    EXPECT_EQ(listed_names(cluster, PartType::kSwitch), (Names{"tomahawk4", "arista-7808"}));
  EXPECT_EQ(listed_names("mi300x-8x400", PartType::kSwitch), Names{"tomahawk5"});
}

TEST(ShippedClusters, MatchTheSwitchCountsOfTheGb300SuperPod) {
  // DGX SuperPOD reference architecture for GB300, table 3, as quoted: racks, leaves and spines.
  const Topology topology = shipped("gb300-nvl72");
  for (const auto& [racks, leaves, spines] :
       {std::array<std::int64_t, 3>{16, 16, 8}, {32, 32, 18}, {64, 64, 36}, {128, 128, 72}})
    EXPECT_EQ(list_parts(topology, racks * 72).switches_by_level(),
              (std::vector<std::int64_t>{leaves, spines}));
}

TEST(ShippedClusters, TakeTheirPurchasePricesFromTheCatalogsServers) {
  std::set<std::string> named;
  for (const std::string& name : names_in(kTopologies)) {
    const PriceFacts facts = shipped(name).price_facts;
    EXPECT_EQ(facts.node_purchase > Dollars(0), !facts.server.empty()) << name;
    named.insert(facts.server);
  }
  for (const NetworkPart* server : parts_of_type({}, PartType::kServer))
    EXPECT_TRUE(named.contains(server->name)) << server->name;
}

}  // namespace
}  // namespace stepcast
