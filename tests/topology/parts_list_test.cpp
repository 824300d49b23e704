// Parts lists of small networks, worked out by hand.
#include <gtest/gtest.h>

#include "sim/topology/parts/catalog.h"
#include "sim/topology/switchgear.h"
#include "tests/topology/described_network.h"

namespace stepcast {
namespace {

using Counts = std::vector<std::int64_t>;

const std::string kRails = R"("kind": "rail_optimized", "nodes_per_leaf": 32)";

std::string only_warning(const DescribedNetwork& network) {
  const PartsList list = network.parts();
  EXPECT_EQ(list.warnings.size(), 1U);
  return list.warnings.empty() ? "" : list.warnings.front().text;
}

std::string error_of(const DescribedNetwork& network) {
  try {
    network.topology();
  } catch (const Error& error) {
    return error.what();
  }
  return "";
}

testing::AssertionResult has_words(const std::string& text, const std::string& words) {
  if (text.find(words) != std::string::npos) return testing::AssertionSuccess();
  return testing::AssertionFailure() << '"' << text << "\" lacks \"" << words << '"';
}

TEST(PartsList, ANonBlockingSwitchIsAFoldedClosNetwork) {
  const auto of_nics = [](std::int64_t nodes, const std::string& radix) {
    return DescribedNetwork{nodes, R"("kind": "single_switch")", R"("switch_ports": )" + radix}
        .parts();
  };
  EXPECT_EQ(of_nics(8, "64").switches_by_level(), Counts{1});
  EXPECT_EQ(of_nics(32, "64").switches_by_level(), (Counts{8, 4}));
  // Al-Fares et al.: k^3 / 4 hosts need k^2 / 2 + k^2 / 2 + k^2 / 4 switches, and 3 cables each.
  EXPECT_EQ(of_nics(16, "8").switches_by_level(), (Counts{32, 32, 16}));
  EXPECT_EQ(of_nics(16, "8").count(PartType::kCable), 3 * 128);
  EXPECT_EQ(of_nics(17, "8").switches_by_level().size(), 4U);
}

TEST(PartsList, SpinesDivideTheUplinksEvenly) {
  // 24 leaves have 768 uplinks, which 12 spines could take, but not equally many from each leaf.
  EXPECT_EQ((DescribedNetwork{96, kRails}.parts().switches_by_level()), (Counts{24, 16}));
  // 11 uplinks have no divisor short of 11, which is not worth five times the spines.
  const DescribedNetwork prime{44, R"("kind": "rail_optimized", "nodes_per_leaf": 44,
                                      "oversubscription": 4)"};
  EXPECT_EQ(prime.parts().switches_by_level(), (Counts{8, 2}));
}

TEST(PartsList, EachRailHasSeparatePodsBelowAThirdLevel) {
  // A rail has 7 leaves with 140 uplinks. 7 spines would have the ports, and 10 divide 20 uplinks.
  const DescribedNetwork network{140, R"("kind": "rail_optimized")", "", 8, 200};
  EXPECT_EQ(network.parts().switches_by_level(), (Counts{56, 8 * 10, 1120 / 40}));
}

TEST(PartsList, StatedSpinesAreListedIfTheyCanBeBuilt) {
  EXPECT_EQ((DescribedNetwork{32, kRails + R"(, "spines": 8)"}.parts().switches_by_level()),
            (Counts{8, 8}));
  const DescribedNetwork few{32, kRails + R"(, "spines": 3)"};
  EXPECT_EQ(few.parts().switches_by_level(), (Counts{8, 4}));
  EXPECT_TRUE(has_words(only_warning(few), "fabric.spines = 3 cannot be built"));
  EXPECT_TRUE(has_words(only_warning({32, kRails + R"(, "spines": 64)"}), "no spine in common"));
}

TEST(PartsList, TheSameNicsNeedTheSameNetworkInAnyNvlinkDomain) {
  const Dollars price = DescribedNetwork{72, kRails}.parts().price();
  for (const std::int64_t domain : {16, 64, 72})
    for (const std::string fabric :
         {R"("kind": "rail_optimized", "rails": 8)", R"("kind": "fat_tree")"}) {
      const DescribedNetwork network{576 / domain, fabric + R"(, "nics_per_leaf": 32)", "", domain};
      // A fat tree fills 18 leaves, where each of 8 rails needs 3.
      const bool has_rails = fabric.find("rails") != std::string::npos;
      EXPECT_EQ(network.parts().switches_by_level(), (Counts{has_rails ? 24 : 18, 16}));
      if (has_rails) {
        EXPECT_EQ(network.parts().price(), price);
      }
    }
}

TEST(PartsList, ALeafWithoutASizeIsFilled) {
  const auto nics_per_leaf = [](const std::string& fields, std::int64_t nics = 8) {
    return DescribedNetwork{64, fields, "", nics}.topology().fabric.nics_per_leaf;
  };
  EXPECT_EQ(nics_per_leaf(R"("kind": "rail_optimized")"), 32);
  EXPECT_EQ(nics_per_leaf(R"("kind": "rail_optimized", "oversubscription": 3)"), 48);
  EXPECT_EQ(nics_per_leaf(R"("kind": "rail_optimized", "planes": 2)"), 64);
  // 42 NICs would fit, but a leaf has whole nodes, or an equal part of one.
  EXPECT_EQ(nics_per_leaf(R"("kind": "fat_tree", "oversubscription": 2)"), 40);
  EXPECT_EQ(nics_per_leaf(R"("kind": "fat_tree")", 72), 24);
}

TEST(PartsList, PlanesSplitThePortsOfTheSameSwitch) {
  // 4,096 NICs need three levels of 64 ports, but two of 128 ports in each of two planes.
  EXPECT_EQ((DescribedNetwork{512, kRails}.parts().switches_by_level()), (Counts{128, 128, 64}));
  const PartsList two = DescribedNetwork{512, R"("kind": "rail_optimized", "planes": 2)"}.parts();
  EXPECT_EQ(two.switches_by_level(), (Counts{128, 64}));
  EXPECT_EQ(two.switches.front().part.name, "qm9700");
}

TEST(PartsList, EachLevelHasItsSpeedAndMedium) {
  const PartsList list =
      DescribedNetwork{128,
                       R"("kind": "fat_tree", "nodes_per_leaf": 8, "routing": "hashed",
                          "leaves_per_pod": 8, "spine_oversubscription": 2,
                          "spine_uplink_bandwidth": "800 Gb/s")",
                       R"("cables": {"nic": {"length": "1 m"}, "spine": {"length": "0.3 km"}})"}
          .parts();
  ASSERT_EQ(list.cables.size(), 3U);
  EXPECT_EQ(list.cables[0].cable.medium, Medium::kCopper);
  EXPECT_EQ(list.cables[1].cable.medium, Medium::kMultimode);
  EXPECT_EQ(list.cables[2].cable.medium, Medium::kSingleMode);
  // 1,024 NICs of 400 Gb/s at 2:1 are 256 cables of 800 Gb/s.
  EXPECT_EQ(list.cables[1].count, 1024);
  EXPECT_EQ(list.cables[2].count, 256);
  EXPECT_EQ(link_speed_text(list.cables[2].speed), "800 Gb/s");
  EXPECT_TRUE(list.warnings.empty());
}

TEST(PartsList, UplinksThatAreFasterThanAnyPortAreAWarning) {
  EXPECT_TRUE(has_words(only_warning({64, kRails + R"(, "uplinks": 2)"}), "32 of 400 Gb/s"));
}

TEST(PartsList, NotesNameUnusedQuotesAndMostlyEmptyLeaves) {
  EXPECT_EQ(note_texts(DescribedNetwork{32, kRails}.parts().notes), std::vector<std::string>{});
  EXPECT_TRUE(has_words((DescribedNetwork{5, kRails}.parts().notes.at(0).text), "40 of the 256"));
  const PartsList unused =
      DescribedNetwork{32, kRails, R"("prices": {"q3400": "1 USD", "qm9700": "1 USD"})"}.parts();
  EXPECT_TRUE(has_words(unused.notes.at(0).text, "no q3400, so"));
  const PartsList hidden = DescribedNetwork{32, kRails, R"("switch": "qm9700",
      "switch_price": "2 USD", "prices": {"qm9700": "1 USD"})"}
                               .parts();
  EXPECT_EQ(hidden.switches.front().part.price, Dollars(1));
}

TEST(PartsList, CopperThatDoesNotReachIsReplacedWithAWarning) {
  const DescribedNetwork network{32, kRails,
                                 R"("cables": {"nic": {"medium": "copper", "length": "20 m"}})"};
  EXPECT_TRUE(has_words(only_warning(network), "network_hardware.cables.nic is 20 m long"));
  EXPECT_EQ(network.parts().cables.front().cable.medium, Medium::kMultimode);
}

// Multimode optics reach 100 m at 200 Gb/s, but only 50 m at 400 Gb/s.
TEST(PartsList, MultimodeHasTheReachOfItsSpeed) {
  const DescribedNetwork network{32, kRails,
                                 R"("cables": {"nic": {"medium": "multimode", "length": "90 m"}})"};
  EXPECT_TRUE(has_words(only_warning(network), "multimode reaches 50 m"));
  EXPECT_EQ(network.parts().cables.front().cable.medium, Medium::kSingleMode);
}

TEST(PartsList, EveryTransceiverReachesAsFarAsItsCable) {
  // The switch's module reaches 100 m, but the NIC's 400g-sr only 50 m.
  const DescribedNetwork own{32, kRails, R"("cables": {"nic": {"length": "80 m"}},
      "parts": [{"name": "sr8", "type": "transceiver", "medium": "multimode", "ports": 2,
                 "bandwidth": "800 Gb/s", "reach": "100 m", "price": "900 USD"}])"};
  EXPECT_EQ(own.parts().cables.front().cable.medium, Medium::kSingleMode);
  // Half a 400g-sr would cost less than a 200g-sr of 299 USD, but only the latter reaches 100 m.
  const DescribedNetwork quoted{32, kRails, R"("cables": {"nic": {"length": "80 m"}},
      "switch_ports": 64, "prices": {"400g-sr": "450 USD"})",
                                8, 200};
  const PartsList list = quoted.parts();
  for (const CableEnds& ends : list.cables.front().ends)
    EXPECT_EQ(ends.transceiver->name, "200g-sr");
}

TEST(PartsList, TwinPortModulesServeTwoCablesUnlessEndsArePriced) {
  const auto transceivers = [](const std::string& hardware) {
    return DescribedNetwork{32, kRails, hardware}.parts().count(PartType::kTransceiver);
  };
  // 512 cables have 768 ends at switches and 256 at NICs.
  EXPECT_EQ(transceivers(""), 768 / 2 + 256);
  EXPECT_EQ(transceivers(R"("twin_port_nics": true)"), 1024 / 2);
  EXPECT_EQ(transceivers(R"("twin_port_nics": true, "transceiver_price": "400 USD")"), 1024);
  EXPECT_EQ(transceivers(R"("twin_port_nics": true, "switch_ports": 64)"), 1024);
}

TEST(PartsList, AtMostTwoNicsShareAModule) {
  // A cage of a QM9700 has four links of 200 Gb/s, but a server still has one for two NICs.
  const PartsList list =
      DescribedNetwork{32, kRails, R"("twin_port_nics": true, "switch": "qm9700")", 8, 200}.parts();
  EXPECT_EQ(list.count(PartType::kTransceiver), 768 / 4 + 256 / 2);
}

TEST(PartsList, CountingCableEndsDoesNotChangeThePrice) {
  const std::string twins = R"("twin_port_nics": true)";
  EXPECT_DOUBLE_EQ(
      (DescribedNetwork{32, kRails, twins + R"(, "switch_ports": 64)"}.parts().price().value()),
      (DescribedNetwork{32, kRails, twins}.parts().price().value()));
}

TEST(PartsList, AFiberIsChosenThatHasTransceiversForTheCages) {
  // A cage of a Q3400 has two links of 800 Gb/s, and such modules are single-mode.
  const PartsList list = DescribedNetwork{72, R"("kind": "rail_optimized")", "", 8, 800}.parts();
  for (const PartsLine& line : list.lines) EXPECT_NE(find_part({}, line.part.name), nullptr);
  EXPECT_EQ(list.cables.front().cable.medium, Medium::kSingleMode);
}

// The catalog has nothing for 300 Gb/s. The generic parts cost 3/4 of the catalog's for 400 Gb/s.
TEST(PartsList, AQuoteDoesNotPriceAGenericPart) {
  const auto parts = [](const std::string& hardware) {
    return DescribedNetwork{32, kRails, hardware, 8, 300}.parts();
  };
  const PartsList quoted = parts(R"("prices": {"qm9700": "20000 USD", "400g-sr": "300 USD"})");
  EXPECT_DOUBLE_EQ(quoted.switches.front().part.price.value(),
                   0.75 * find_part({}, "qm9700")->price.value());
  EXPECT_EQ(quoted.price(), parts("").price());
}

TEST(PartsList, AQuoteReplacesThePriceOfOnePart) {
  const PartsList shipped = DescribedNetwork{32, kRails}.parts();
  const PartsList quoted =
      DescribedNetwork{32, kRails, R"("prices": {"qm9700": "1000 USD"})"}.parts();
  EXPECT_DOUBLE_EQ((shipped.price() - quoted.price()).value(),
                   12 * (find_part({}, "qm9700")->price.value() - 1000));
  for (const PartsLine& line : quoted.lines)
    EXPECT_EQ(line.part.origin == PriceOrigin::kQuoted, line.part.name == "qm9700");
}

TEST(PartsList, UniformQuotesPriceEverySwitchCableAndCableEnd) {
  const DescribedNetwork network{32, kRails, R"("switch_price": "35000 USD",
      "transceiver_price": "400 USD", "cable_price": "50 USD")"};
  const Switchgear gear = count_switchgear(network.topology(), 256);
  EXPECT_EQ(gear.purchase, Dollars(12 * 35000 + 1024 * 400 + 512 * 50));
  EXPECT_FALSE(gear.is_purchase_assumed);
}

TEST(PartsList, AUsersOwnSwitchIsUsedByName) {
  const PartsList list = DescribedNetwork{32, R"("kind": "rail_optimized")", R"("switch": "mine",
      "parts": [{"name": "mine", "type": "switch", "network": "infiniband", "price": "9 USD",
                 "ports": [{"speed": "400 Gb/s", "count": 32}], "power": "100 W"}])"}
                             .parts();
  EXPECT_EQ(list.switches_by_level(), (Counts{16, 8}));
  EXPECT_EQ(list.switches.back().part.price, Dollars(9));
}

TEST(PartsList, ASwitchThatLacksPortsNamesWhatFits) {
  const std::string leaf = only_warning({128, R"("kind": "rail_optimized", "nodes_per_leaf": 33)"});
  EXPECT_TRUE(has_words(leaf,
                        "A leaf needs 66 ports of 400 Gb/s (33 to NICs, 33 uplinks), but "
                        "qm9700 has 64"));
  EXPECT_TRUE(has_words(leaf, "fabric.nodes_per_leaf = 32"));
  EXPECT_TRUE(has_words(only_warning({8, R"("kind": "fat_tree", "nodes_per_leaf": 1)", "", 64}),
                        "fabric.nics_per_leaf = 32"));
  EXPECT_TRUE(has_words(only_warning({512, kRails + R"(, "leaves_per_pod": 40)"}),
                        "fabric.leaves_per_pod = 32"));
  // A router has 32 NICs, 7 x 4 local cables, and 3 x 16 / 8 global ones.
  DescribedNetwork dragonfly{128,
                             R"("kind": "dragonfly", "nodes_per_router": 4, "routers_per_group": 8,
                                "local_bandwidth": "1600 Gb/s", "global_bandwidth": "6400 Gb/s")",
                             R"("switch_ports": 64)"};
  const std::string router = only_warning(dragonfly);
  EXPECT_TRUE(has_words(router, "A router needs 66 ports"));
  EXPECT_TRUE(has_words(router, "nodes_per_router = 3, or network_hardware.switch_ports = 66"));
  dragonfly.hardware = R"("switch_ports": 66)";
  EXPECT_EQ(dragonfly.parts().switches_by_level(), Counts{32});
}

TEST(PartsList, AFabricThatWasWrittenForSixtyFourPortsKeepsThem) {
  // The usual switch for 200 Gb/s has 40 ports.
  const auto at_200 = [](const std::string& fabric) {
    return DescribedNetwork{160, fabric, "", 8, 200}.parts();
  };
  EXPECT_EQ(at_200(R"("kind": "rail_optimized")").switches.front().part.name, "qm8700");
  EXPECT_EQ(at_200(kRails).switches_by_level(), (Counts{40, 32}));
  EXPECT_TRUE(at_200(kRails).warnings.empty());
}

TEST(PartsList, SmallRailsShareASwitch) {
  const auto switches = [](std::int64_t nodes) {
    return DescribedNetwork{nodes, R"("kind": "rail_only")"}.parts().count(PartType::kSwitch);
  };
  EXPECT_EQ(switches(8), 1);
  EXPECT_EQ(switches(32), 4);
  EXPECT_EQ(switches(64), 8);
  EXPECT_EQ(switches(128), 8 * (4 + 2));
}

TEST(PartsList, ErrorsNameTheFieldAndTheFix) {
  EXPECT_TRUE(has_words(error_of({2, kRails, R"("switch": "qm970")"}), "did you mean \"qm9700\""));
  EXPECT_TRUE(has_words(error_of({2, kRails, R"("prices": {"mine": "1 USD"})"}),
                        "is no part of the catalog"));
  EXPECT_TRUE(has_words(error_of({2, kRails, R"("switch": "qm9700", "switch_ports": 64)"}),
                        "cannot be combined with switch"));
  EXPECT_TRUE(has_words(error_of({2, kRails + R"(, "nics_per_leaf": 8)"}),
                        "cannot be combined with nodes_per_leaf"));
  EXPECT_TRUE(has_words(error_of({2, kRails, R"("cables": {"nic": {"length": "3 ft"}})"}),
                        "such as \"30 m\""));
  EXPECT_TRUE(has_words(error_of({2, R"("kind": "rail_optimized", "uplinks": 200)"}),
                        "has none left for a NIC"));
}

TEST(PartsList, InvalidHardwareSizesNoLeaf) {
  const std::string open = R"("kind": "rail_optimized")";
  EXPECT_TRUE(has_words(error_of({2, open, R"("port_bandwidth": 400)"}), "port_bandwidth = 400"));
  EXPECT_TRUE(has_words(error_of({2, open, R"("switch": "x", "parts": [{"name": "x",
      "type": "switch", "network": "infiniband", "price": "1 USD"}])"}),
                        "must list the switch's port speeds"));
}

TEST(PartsList, LeavesOfAPodNeedACommonSpine) {
  // Two leaves with 32 uplinks each need not meet on one of 100 spines.
  EXPECT_TRUE(has_words(only_warning({256, kRails + R"(, "leaves_per_pod": 32, "spines": 100)"}),
                        "no spine in common"));
}

TEST(PartsList, SpinesOfAGraphMayBeSlowerThanTheNics) {
  const std::string graph = R"("kind": "graph", "switches": ["a", "b", "s"],
      "links": [{"a": "a", "b": "s", "bandwidth": "400 Gb/s"},
                {"a": "b", "b": "s", "bandwidth": "400 Gb/s"}],
      "nics": [{"node": 0, "switch": "a"}, {"node": 1, "switch": "b"}])";
  // Each leaf has one cable to its NIC, and two of 200 Gb/s to the spine.
  EXPECT_EQ((DescribedNetwork{2, graph, R"("spine_switch": "qm8700")", 1}.parts().count(
                PartType::kCable)),
            6);
}

}  // namespace
}  // namespace stepcast
