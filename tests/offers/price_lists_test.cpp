#include <gtest/gtest.h>

#include <filesystem>
#include <fstream>
#include <map>
#include <random>
#include <set>

#include "sim/apps/choose/offers/offer_files.h"
#include "sim/apps/choose/offers/offer_networks.h"
#include "sim/base/file_io.h"
#include "sim/base/quantity_text.h"
#include "sim/topology/parts/parts_list.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kQuoteLibrary{.root = STEPCAST_SOURCE_DIR};

/// Returns a line for each offer: its GPU, price, term, committed hours and fixed size.
std::string offer_lines(const std::string& file, std::string* notes = nullptr) {
  std::string text;
  for (const Offer& offer : load_offers(file, kQuoteLibrary, [&](const Note& note) {
         if (notes != nullptr) *notes += note.text + "\n";
       }))
    text += load_topology(offer.topology, kQuoteLibrary).device.name + " " +
            number_text(offer.price.value(), 6) + " " + std::string(name_of(offer.term)) + " " +
            number_text(offer.min_hours, 6) + " " +
            std::to_string(offer.has_fixed_size ? offer.max_gpus : 0) + "\n";
  return text;
}

/// Returns the offers of `table`, or its error without the file's name.
std::string reading_of(const std::string& table, std::string* notes = nullptr) {
  ScratchFolder folder;
  const std::string file = folder.write("q.csv", table + "\n");
  try {
    return offer_lines(file, notes);
  } catch (const Error& error) {
    EXPECT_EQ(error.kind(), ErrorKind::kInput) << table;
    return std::string(error.what()).substr(file.size());
  }
}

TEST(PriceLists, SheetsInTheLayoutsOfPricePagesAreReadAsTheyAre) {
  const std::string folder = STEPCAST_SOURCE_DIR "/tests/offers/quotes/";
  std::map<std::string, std::string> expected;
  std::ifstream lines(folder + "expected.txt");
  for (std::string line; std::getline(lines, line);)
    if (!line.starts_with('#'))
      expected[line.substr(0, line.find(' '))] += line.substr(line.find(' ') + 1) + "\n";
  ASSERT_GE(expected.size(), 12u);
  for (const auto& [sheet, offers] : expected) try {
      EXPECT_EQ(offer_lines(folder + sheet), offers) << sheet;
    } catch (const Error& error) {
      ADD_FAILURE() << error.what();
    }
}

TEST(PriceLists, AFieldOfOneTermIsForThosePricesOfItsRowThatHaveTheTerm) {
  ScratchFolder folder;
  const std::vector<Offer> offers = load_offers(
      folder.write("q.csv",
                   "GPU,On-demand,Spot,1-year,interruptions_per_node_day,upfront_per_gpu\n"
                   "H100,3,1.5,2,0.2,900"),
      kQuoteLibrary);
  ASSERT_EQ(offers.size(), 3u);
  EXPECT_EQ(offers[1].interruptions_per_node_day, 0.2);
  EXPECT_EQ(offers[2].upfront_per_gpu, Dollars(900));
  EXPECT_NE(reading_of("GPU,On-demand,upfront_per_gpu\nH100,3,900").find("does not apply"),
            std::string::npos);
}

TEST(PriceLists, AQuotaOfHoursIsNotTheLengthOfATerm) {
  for (const std::string heading : {"Commitment (GPU hours)", "Min commitment (hours/month)"})
    EXPECT_NE(reading_of("GPU,Price," + heading + "\nH100,2,500").find("is not one term"),
              std::string::npos)
        << heading;
}

TEST(PriceLists, AUnitThatOverridesPartOfTheHeadingGetsAWarning) {
  std::string notes;
  reading_of("GPU,Qty,Unit,Price per GPU\nH100,4,nodes,8.10", &notes);
  EXPECT_NE(notes.find("\"nodes\" overrides the heading"), std::string::npos) << notes;
}

TEST(PriceLists, TheCapitalBuysOneMachineOfTheStatedSize) {
  const ScratchFolder folder;
  const auto expect_machines = [&](const std::string& size, double nodes, double gpus_per_node,
                                   double installed, double machines) {
    const std::string file = folder.write(
        "q.csv", "Term,Capital,Years,GPU,GPUs per node,Nodes\nowned,150000,4," + size + "\n");
    RunSettings run;
    run.tokens = 1'000'000'000;
    const RunStep step{.time = Seconds(1),
                       .tokens = 1e6,
                       .nodes = nodes,
                       .gpus_per_node = gpus_per_node,
                       .power = Watts(0),
                       .installed_per_node = installed};
    const Bill bill =
        bill_of(load_offers(file, kQuoteLibrary).at(0), run, step, DollarsPerJoule(0), 1);
    EXPECT_EQ(bill.capital, Dollars(150000 * machines)) << size;
    // Without interest and electricity, the capital is spread over 4 years of 8,760 hours.
    EXPECT_NEAR(bill.money.value() / bill.paid_hours, 150000 * machines / (4 * 8760), 1e-9) << size;
  };
  expect_machines("H100,8,2", 2, 8, 8, 2);
  expect_machines("H100,4,1", 1, 4, 8, 1);
  expect_machines("H100,4,2", 1, 8, 8, 2);
  expect_machines("H100,4,3", 2, 6, 8, 3);
  expect_machines("H100,16,1", 2, 8, 8, 1);
  expect_machines("GB200,4,18", 1, 72, 72, 18);
}

TEST(PriceLists, PcieAsTheInterconnectOfAnSxmModuleGetsAWarning) {
  for (const auto& [topology, expected] : {std::pair("dgx-h100", 1), {"RTX 4090", 0}}) {
    Offer offer;
    offer.topology = topology;
    offer.network = "PCIe Gen4";
    int warnings = 0;
    apply_stated_network(offer, kQuoteLibrary, [&](const Note&) { ++warnings; });
    EXPECT_EQ(warnings, expected) << topology;
  }
}

TEST(PriceLists, ANodeHasTheGpusOfItsMachineOrTopologyFile) {
  ScratchFolder folder;
  folder.write("own.json",
               R"({"name": "own", "like": "dgx-h100", "node": {"gpus": 4, "nics": 4}})");
  // Each row offers 32 GPUs at 2 USD.
  for (const char* table : {"GPU,$/node/hr,Nodes\nown.json,8,8", "GPU,$/GPU/hr,Qty\nDGX H100,2,4",
                            "GPU,$/GPU/hr,Qty\nDGX H100,2,32"}) {
    const Offer offer = load_offers(folder.write("q.csv", table), kQuoteLibrary).at(0);
    EXPECT_EQ(offer.price, DollarsPerHour(2)) << table;
    EXPECT_EQ(offer.max_gpus, 32) << table;
  }
}

TEST(PriceLists, AMinimumBelowTheSizeOnOfferIsTheBillingUnit) {
  // Each row offers 16 to 64 GPUs at 2 USD.
  for (const char* table :
       {"GPU,Price,Min GPUs\n64x H100,2,16", "GPU,Price,Min nodes\n64x H100,2,2",
        "GPU,$/node/h,Min qty,Max qty\n8x H100,16,2,8",
        "GPU,Price,Min GPUs,Max GPUs\nH100,2,16,64"}) {
    ScratchFolder folder;
    const Offer offer = load_offers(folder.write("q.csv", table), kQuoteLibrary).at(0);
    EXPECT_EQ(offer.price, DollarsPerHour(2)) << table;
    EXPECT_EQ(offer.rented_in, 16) << table;
    EXPECT_EQ(offer.max_gpus, 64) << table;
    EXPECT_FALSE(offer.has_fixed_size) << table;
  }
}

using QuoteCases = std::initializer_list<std::pair<const char*, const char*>>;

TEST(PriceLists, UnitsTermsAndSizesAreReadByTheirWords) {
  // A month has 730 hours, and 23.92 USD for 8 GPUs are 2.99 USD for one.
  for (
      const auto& [table, offers] : QuoteCases{
          {"gpu,price,gpus,months\nH100 SXM5,$2.10/GPU/hr,16,1 Year Reserved",
           "H100-SXM-80GB 2.1 reserved 8760 16\n"},
          {"gpu,price,gpus\nH100,2.10,8", "H100-SXM-80GB 2.1 on_demand 0 8\n"},
          {"gpu,price,gpus\nH100,23.92,8", "H100-SXM-80GB 2.99 on_demand 0 0\n"},
          {"GPU,$/hr\n8x H100,23.92\n2x H100,5.98",
           "H100-SXM-80GB 2.99 on_demand 0 0\nH100-SXM-80GB 2.99 on_demand 0 0\n"},
          {"GPU,$/hr\nH100 x8,2.99", "H100-SXM-80GB 2.99 on_demand 0 0\n"},
          {"GPU,Price,Min GPUs\n64x H100,128,64", "H100-SXM-80GB 2 on_demand 0 64\n"},
          {"GPU,$/GPU\nH100,2.99", "H100-SXM-80GB 2.99 on_demand 0 0\n"},
          {"GPU,Instance price ($/GPU/hr)\n2x H100,3", "H100-SXM-80GB 3 on_demand 0 0\n"},
          {"GPU,Annual $/GPU/month\nH100,1460", "H100-SXM-80GB 2 reserved 8760 0\n"},
          {"GPU,Total per hour (64 GPUs),Nodes\nH100,128,8", "H100-SXM-80GB 2 on_demand 0 64\n"},
          {"GPU,Price\nH100,$16/hr for 8 GPUs (min 1 month)", "H100-SXM-80GB 2 reserved 730 0\n"},
          {"GPU,Price,Min nodes\nH100,2,1", "H100-SXM-80GB 2 on_demand 0 0\n"},
          {"GPU,Price\nH100,USD .99", "H100-SXM-80GB 0.99 on_demand 0 0\n"},
          {"GPU,$/hr\nH100,$2 (30 min minimum)", "H100-SXM-80GB 2 on_demand 0 0\n"},
          {"GPU,Price\nH100,$2/hr billed per 30 minutes", "H100-SXM-80GB 2 on_demand 0 0\n"},
          {"GPU,$/GPU/hr (256 GPUs),Nodes\nH100,2,32", "H100-SXM-80GB 2 on_demand 0 256\n"},
          {"GPU,$/node/hr,Nodes,Total GPUs\nH100,12,2,8", "H100-SXM-80GB 3 on_demand 0 8\n"},
          {"GPU,$/node/hr,Nodes,GPUs\nGB200,42,18,72", "GB200 10.5 on_demand 0 72\n"},
          {"GPU,Price,Notes\nH100,2,in 4 weeks with 12-month minimum",
           "H100-SXM-80GB 2 reserved 8760 0\n"},
          {"GPU,Price,Notes\nH100,2,payment term 30 days; 1 year contract",
           "H100-SXM-80GB 2 reserved 8760 0\n"},
          {"GPU,Price per 8-GPU node\nH100,23.92/hr", "H100-SXM-80GB 2.99 on_demand 0 0\n"},
          {"GPU,Nodes,Price,Unit\nH100,4,\"17,461.60\",node/month",
           "H100-SXM-80GB 2.99 reserved 730 32\n"},
          {"GPU,Nodes,Total GPUs,Rate ($/GPU/hr),Total ($/month),Term (years)\nH100,4,32,2,46720,2",
           "H100-SXM-80GB 2 reserved 17520 32\n"},
          {"GPU,GPU count,Total per month,Term\nH100,32,\"$46,720\",six months",
           "H100-SXM-80GB 2 reserved 4380 32\n"},
          {"GPU,Qty,Price per node hour,Price per GPU hour\n8x H100,4,16,2",
           "H100-SXM-80GB 2 on_demand 0 32\n"},
          {"GPU,Hourly,Monthly\nL40S,1.50,730", "L40S 1.5 on_demand 0 0\nL40S 1 reserved 730 0\n"},
          {"GPU,On-demand,Reserved,Term\nH100,3,2,1 year",
           "H100-SXM-80GB 3 on_demand 0 0\nH100-SXM-80GB 2 reserved 8760 0\n"},
          {"GPU,Price\nH100,$1.99/hr (1-yr commit)", "H100-SXM-80GB 1.99 reserved 8760 0\n"},
          {"GPU,Price\nH100,$1.99/hr with annual commitment",
           "H100-SXM-80GB 1.99 reserved 8760 0\n"},
          {"GPU,Hourly price (annual contract)\nH100,1.99", "H100-SXM-80GB 1.99 reserved 8760 0\n"},
          {"GPU,Price,Notes\nH100,1.99,\"prepaid, 12-month minimum\"",
           "H100-SXM-80GB 1.99 reserved 8760 0\n"},
          {"GPU,Price,Billing,Commitment,Payment terms\nH100,2,Monthly,2 yrs,Net 30",
           "H100-SXM-80GB 2 reserved 17520 0\n"},
          {"GPU,Annual price per GPU per month\nH100,1460", "H100-SXM-80GB 2 reserved 8760 0\n"},
          {"GPU,Nodes,Price for all nodes\nH100,2,32", "H100-SXM-80GB 2 on_demand 0 16\n"},
          {"GPU,Price,Minimum\nH100,2,3 months", "H100-SXM-80GB 2 reserved 2190 0\n"},
          {"GPU,Price,Lock-in\nH100,2,3 months", "H100-SXM-80GB 2 reserved 2190 0\n"},
          {"GPU,Price,Minimum term\nH100,2,1 hour", "H100-SXM-80GB 2 on_demand 0 0\n"},
          {"GPU,Price,Spot\nH100,2,yes\nH100,3,no",
           "H100-SXM-80GB 2 spot 0 0\nH100-SXM-80GB 3 on_demand 0 0\n"},
          {"GPU,Price (EUR),Price (USD)\nH100,2,2.2", "H100-SXM-80GB 2.2 on_demand 0 0\n"},
          {"gpu;price\nH100;$2,125\nH100;$2,5",
           "H100-SXM-80GB 2.125 on_demand 0 0\nH100-SXM-80GB 2.5 on_demand 0 0\n"},
          {"gpu;$/GPU/month\nH100;1 460\nH100;$2'190",
           "H100-SXM-80GB 2 reserved 730 0\nH100-SXM-80GB 3 reserved 730 0\n"},
          {"gpu;price;months\nH100;2,125;1,5", "H100-SXM-80GB 2.125 reserved 1095 0\n"},
          {"GPU,Memory,Price\nA100,40GB,1\nA100,240 GB,2",
           "A100-SXM-40GB 1 on_demand 0 0\nA100-SXM-80GB 2 on_demand 0 0\n"},
          {"Offer,Price\n64x H100 SXM with InfiniBand,$2.10/GPU/hr",
           "H100-SXM-80GB 2.1 on_demand 0 64\n"},
          {"AcceleratorName,AcceleratorCount,SpotPrice\nH100,8.0,16", "H100-SXM-80GB 2 spot 0 0\n"},
          {"GPU,Config,Price,Pricing model\nH100,8x,19.20,Reserved (1 Year)",
           "H100-SXM-80GB 2.4 reserved 8760 0\n"},
          {"Product,Price per instance\nL40S-2-48G,2.80", "L40S 1.4 on_demand 0 0\n"},
          {"Vendor,GPU,Price\nAcme 3-year reserved,H100,2", "H100-SXM-80GB 2 reserved 26280 0\n"},
          {"gpu;$/GPU/month\nH100;1 460 USD", "H100-SXM-80GB 2 reserved 730 0\n"},
          {"gpu;$/GPU/month\nH100;1.460,-", "H100-SXM-80GB 2 reserved 730 0\n"},
          {"gpu,price\nH100,$2 365 days", "H100-SXM-80GB 2 reserved 8760 0\n"},
          {"gpu,price,Commitment\nH100,2,2+ years", "H100-SXM-80GB 2 reserved 17520 0\n"},
          {"gpu,price,Available GPUs,Min nodes\nH100,2,512,2", "H100-SXM-80GB 2 on_demand 0 0\n"},
          {"GPU,Form factor,Price\nH100,PCIe,2", "H100-PCIe-80GB 2 on_demand 0 0\n"},
          {"Instance,Price per hour\np5.48xlarge,55.04", "H100-SXM-80GB 6.88 on_demand 0 0\n"},
          {"gpu,price\na100-40g-ethernet,1\nrtx4090-2,0.3",
           "A100-SXM-40GB 1 on_demand 0 0\nRTX-4090 0.3 on_demand 0 0\n"}})
    EXPECT_EQ(reading_of(table), offers) << table;
}

TEST(PriceLists, WhatCannotBeReadIsRefusedWithItsLineAndValue) {
  for (const auto& [table, start] : QuoteCases{
           {"gpu,price,months\nH100,2,a while", ":2: months = \"a while\" is not one term"},
           {"gpu,price,Term\nH100,2,6-12 months", ":2: term = \"6-12 months\" is not one term"},
           {"gpu,price,Term\nH100,2,12", ":2: term = \"12\" is not one term"},
           {"gpu,price,Term\nH100,2,up to 1 year", ":2: term = \"up to 1 year\" is not one term"},
           {"gpu,price,Term\nH100,2,Reserved",
            ":2: term = \"Reserved\" is reserved for an unknown"},
           {"gpu,price,Term\nH100,2,multi-year", ":2: term = \"multi-year\" is not one term"},
           {"gpu,Committed price\nH100,2",
            ":2: committed_price = \"2\" is reserved for an unknown"},
           {"gpu,price,Laufzeit\nH100,2,1 year", ":2: laufzeit = \"1 year\" may be a commitment"},
           {"gpu,price,Commitment\nH100,2,TBD", ":2: commitment = \"TBD\" is not one term"},
           {"gpu,price,Nodes,Total GPUs\n8x H100,2,4,64", ":2: total_gpus = \"64\" does not agree"},
           {"gpu,price,Min GPUs\n64x H100,2,128", ":2: min_gpus = \"128\" contradicts"},
           {"gpu,$/node/h,Nodes,Min GPUs\nH100,16,4,16", ":2: min_gpus = \"16\" does not agree"},
           {"gpu,price,Qty\n64x H100,2,2", ":2: qty = \"2\" contradicts"},
           {"gpu,price,gpus\nH100,2,a few", ":2: gpus = \"a few\" is not one size"},
           {"gpu,price,gpus\nH100,2,16-512", ":2: gpus = \"16-512\" is not one size"},
           {"gpu,price\nH100,€2.10", ":2: price = \"€2.10\" is in the currency \"€\""},
           {"gpu,price\nH100,C$2.10", ":2: price = \"C$2.10\" is in the currency \"c$\""},
           {"gpu,price,Currency\nH100,2.10,GBP", ":2: price = \"2.10\" is in the currency \"gbp\""},
           {"gpu,price,Currency\nH100,2.10,ZAR", ":2: price = \"2.10\" is in the currency \"zar\""},
           {"gpu,Price (INR/hr)\nH100,210", ":2: price_inr_hr = \"210\" is in the currency"},
           {"gpu,price\nH100,$1.99-2.49", ":2: price = \"$1.99-2.49\" is not one price"},
           {"gpu;price\nH100;14.300/node/month",
            ":2: price = \"14.300/node/month\" has a separator"},
           {"gpu;price\nA100;$2.49\nH100;14.300/node/month",
            ":3: price = \"14.300/node/month\" has a separator"},
           {"gpu,price\nH100,–2", ":2: price = \"–2\" is not one price"},
           {"gpu,price\nH100,(2.00)", ":2: price = \"(2.00)\" is not one price"},
           {"gpu,price\nH100,-2", ":2: price = \"-2\" is not one price"},
           {"gpu,$/hr\n2x H100,5.98",
            ":2: $_hr = \"5.98\" may be the price of one GPU or of several"},
           {"gpu,Cost\nH100,1500", ":2: cost = \"1500\" would be 1500 USD per GPU hour"},
           {"gpu,price\nA100 PCIe 40GB,1", ":2: \"A100 PCIe 40GB\" is not a shipped GPU"},
           {"gpu,VRAM,price\nA100 PCIe,40,1", ":2: \"A100 PCIe, 40\" is not a shipped GPU"},
           {"gpu,price\nH100 MIG 1g.10gb,1", ":2: \"H100 MIG 1g.10gb\" is not a shipped GPU"},
           {"gpu,price\nRTX 3080 Ti,1", ":2: \"RTX 3080 Ti\" is not a shipped GPU"},
           {"gpu,price\nL40 48GB,1", ":2: \"L40 48GB\" is not a shipped GPU"},
           {"gpu,price\nH100,Contact sales", ":2: \"H100\" has no price"}})
    EXPECT_EQ(reading_of(table).substr(0, std::string_view(start).size()), start)
        << reading_of(table);
}

TEST(PriceLists, ReadingsThatTheSheetLeavesOpenAreStated) {
  for (const auto& [table, note] : QuoteCases{
           {"gpu,price\n8x H100,23.92", "are taken per instance"},
           {"gpu,price,GPU Count\nH100,2,256", "\"gpu_count\" is taken as a fixed number of GPUs"},
           {"gpu,price,GPU Count\nH100,2,8", "\"gpu_count\" is taken as the size of an instance"},
           {"gpu,price,Available GPUs\nH100,2,0", "\"0\" in column \"available_gpus\" is ignored"},
           {"gpu,price,term\nH100,2,Spot", "is taken to be preempted once a day"},
           {"gpu,price\nH100,2\nRTX A4000,0.2",
            "q.csv:3: left out: \"RTX A4000\" is not a shipped"},
           {"gpu,price\nH100,2\nB200,N/A", "q.csv:3: left out: \"B200\" has no price"},
           {"gpu,price\nH100,1500", "is taken as 1500 USD per GPU hour"}}) {
    std::string notes;
    reading_of(table, &notes);
    EXPECT_NE(notes.find(note), std::string::npos) << table << "\n" << notes;
  }
}

struct SheetOutcome {
  std::string offers;  ///< every figure that decides money, or "refused"
  std::set<std::string> messages;

  bool says(const std::string& text) const {
    return std::ranges::any_of(messages, [&](const std::string& message) {
      return message.find(text) != std::string::npos;
    });
  }
};

SheetOutcome outcome_of_sheet(const std::string& text, const std::string& name = "q.csv") {
  ScratchFolder folder;
  const std::string file = folder.write(name, text + "\n");
  SheetOutcome outcome;
  const auto warn = [&](const Note& note) {
    outcome.messages.insert(note.text.substr(file.size()));
  };
  try {
    for (Offer& offer : load_offers(file, kQuoteLibrary, warn)) {
      offer.name = "offer";  // A new name must not make an old warning look new.
      apply_stated_network(offer, kQuoteLibrary, warn);
      const Topology topology = load_topology(offer.topology, kQuoteLibrary);
      outcome.offers += topology.device.name + " " + topology.network_profile + " " +
                        number_text(topology.node.nic_bandwidth.value()) + " " +
                        number_text(offer.price.value()) + " " + rental_terms_json(offer) + "\n";
    }
  } catch (const Error& error) {
    return {"refused", {error.what()}};
  }
  return outcome;
}

TEST(PriceLists, OtherCurrenciesScalesAndAbsurdPricesAreRefused) {
  for (const auto& [table, cause] :
       QuoteCases{{"GPU,Price per node per month ($k)\n8x H100,14.6", "scaled by \"k\""},
                  {"GPU,Price per node per month (kUSD)\n8x H100,14.6", "scaled by \"kusd\""},
                  {"GPU,Price per GPU minute (cents)\nH100,4", "scaled by \"cents\""},
                  {"GPU,Price per GPU hour (SAR)\nH100,7.5", "currency \"sar\""},
                  {"GPU,Price per GPU hour (zł)\nH100,7.5", "currency \"zł\""},
                  {"GPU,Price (TRY/h)\nH100,7.5", "currency \"try\""},
                  {"GPU,Price per GPU hour (MAD)\nH100,25", "times the shipped price"},
                  {"GPU,Price per node per month\nH100,14.6", "times the shipped price"},
                  {"All prices in EUR,\nGPU,Price\nH100,2", "\"eur\", as line 1"},
                  {"# net, in CAD, per hour\nGPU,Price\nH100,$2", "\"cad\", as line 1"},
                  {"GPU,Price\nH100,2\n\nAmounts in thousands", "\"thousands\", as line 4"},
                  {"GPU,Price\nH100,2\nH100 billed in ₪,", "\"₪\", as line 3"},
                  {"GPU,Price\nH100,2\nTotal,EUR 2", "\"eur\", as line 3"},
                  {"GPU,Price,Notes\nH100,2,billed in GBP", "\"gbp\", as line 2"},
                  {"GPU,Price,Währung\nH100,2,CHF", "\"chf\", as line 2"},
                  {"GPU,Price per GPU hour,Currency\nH100,2,CAD $", "currency \"cad\""},
                  {"In EUR (1.08 USD)\nGPU,Price\nH100,2", "\"eur\", as line 1"},
                  {"Billed CAD monthly\nGPU,Price\nH100,2", "\"cad\""},
                  {"Price list CAD\nGPU,Price\nH100,2", "\"cad\""},
                  {"GPU,Price,Notes\nH100,2,CAD only", "\"cad\""},
                  {"Price list (CAD)\nGPU,Price\nH100,2", "\"cad\""},
                  {"GPU,Price,Notes\nH100,2,cents per minute", "\"cents\""},
                  {"GPU,Price,Notes\nH100,2,for CAD users; EUR only", "\"eur\""},
                  {"GPU,Price,Term\nH100,2,1 year not required", "is not one term"},
                  {"GPU,Price,Term\nH100,2,on demand (monthly minimum)", "is a commitment"},
                  {"GPU,Price,Term\nH100,2,spot with a weekly commitment", "is a commitment"},
                  {"GPU,Price,Term,Billing\nH100,2,11 months,annual", "contradicts"},
                  {"GPU,Price\nH100,$2/hr for 500 GPU hours", "is not one price"},
                  {"GPU,Price,Term\nH100,2,monthly minimum; on demand", "is a commitment"},
                  {"GPU,Monthly price (500 GPU hours)\nH100,1000", "times the shipped price"},
                  {"Canadian dollars\nGPU,Price\nH100,$2", "as line 1"},
                  {"GPU,Price per 1000 GPU hours\nH100,2", "times the shipped price"},
                  {"GPU,Price (USD mn)\nH100,4.5", "scaled by \"mn\""},
                  {"GPU,Price\nH100,$4.5M", "times the shipped price"},
                  {"36-month commitment\nGPU,Price\nH100,2", "commitment that line 1"},
                  {"GPU,Price,Term\nH100,2,1 year\n,1.9,2 years", "has no GPU"},
                  {"GPU,Price,Term\nH100,2,<1 year", "is not one term"},
                  {"GPU,Price,Term\nH100,2,6 months + 6 months", "is not one term"},
                  {"GPU,$/GPU/hr,Size\nH100,2,8 nodes (32 GPUs)", "with nodes of 8 GPUs"},
                  {"GPU,$/GPU/hr,Size\n8x H100,2,32 (8 nodes)", "with nodes of 8 GPUs"},
                  {"GPU,$/node/hr,GPUs\nH100,12,32 (8 nodes)", "with nodes of 8 GPUs"},
                  {"GPU,Price,Commitment\nH100,2,64 GPUs", "is not one term"},
                  {"GPU,Price,Term\nH100,2,annual (3 months prepaid)", "is not one term"},
                  {"GPU,Price,Commitment,Billing period\nH100,2,annual,1 month", "contradicts"},
                  {"GPU,Price,Term,Billing\nH100,2,1 month,annual", "contradicts"},
                  {"GPU,Price\nH100,$3/hr (min 2 GPUs)", "is not one price"},
                  {"GPU,$/GPU/hr,Billing unit\n2x H100,3,node", "another in its heading"},
                  {"GPU,Price,Term\nH100,2,non on-demand", "is not one term"},
                  {"Vendor,GPU,Price\na,H100,2\nb, H200", "has 2 fields"}}) {
    const SheetOutcome outcome = outcome_of_sheet(table);
    EXPECT_EQ(outcome.offers, "refused") << table;
    EXPECT_TRUE(outcome.says(cause)) << table << testing::PrintToString(outcome.messages);
  }
}

TEST(PriceLists, UnusedWordsAndDroppedPricesAreNamed) {
  for (const auto& [table, warning] : QuoteCases{
           {"GPU,Price per GPU hour (excl. VAT)\nH100,2", "\"excl vat\""},
           {"GPU,Price per GPU hour (dinars)\nH100,2", "\"dinars\""},
           {"GPU,Price per GPU hour\nH100,21", "times the shipped price"},
           {"GPU,Price per GPU hour\nH100,0.21", "times the shipped price"},
           {"GPU,Rate,Effective rate\nH100,3,2", "under \"effective_rate\", such as \"2\""},
           {"GPU,Price\nH100,$3 ($2 reserved for 1 year)", "such as \"($2 reserved"},
           {"GPU,$/GPU/h,$/GPU/mo,Term\nH100,2,900,1 year\nH200,3,950,1 year", ": second prices"},
           {"GPU,Price\nH100,2\nExcludes tax,storage,egress,support", "line 3 \"Excludes tax,"},
           {"Vendor,GPU,Price,Term\nAcme 3-year,H100,2,on demand", "\"Acme 3-year\""},
           {"GPU,Price,Notes\nH100,2,\nTotal,2,plus setup fee", "setup fee"},
           {"GPU,Price\nH100,2\nTotal,502", "\"Total, 502\""},
           {"GPU,Price,Term\nH100,2,\"1 year, not refundable\"", "\"not refundable\""},
           {"Acme,Berlin\nGPU,Price\nH100,2", "line 1"},
           {"Acme,Berlin,Paris,London\nGPU,Price\nH100,2", "line 1"},
           {"GPU,Price\nH100,2\nH100 nodes ship in May, subject to approval", "line 3"},
           {"GPU,Price,Notes\nH100,2,\nH100 nodes ship in May, subject to approval", "line 3"},
           {"GPU,Price,Notes\nH100,2,good for CAD", "good for CAD"},
           {"GPU,Price,Notes\nH100,2,rounded to whole cents", "whole cents"},
           {"GPU,Price,Notes\nH100,2,see example.com/pricing.php", "pricing.php"},
           {"GPU,Price,Notes\nH100,2,InfiniBand not included", "not included"},
           {"Vendor,GPU,Price,Months\na,H100,2,12\nb,H100,2,", "not as the \"12\" above"},
           {"Seoul (KR)\nGPU,Price,Notes\nH100,2,free to try", "line 1"},
           {"GPU,Price,Term,Contract\nH100,2,on demand,annual", "365 days is ignored"},
           {"GPU,1-month price,Term\nH100,2,annual", "365 days is ignored"},
           {"GPU,Price,Term\nH100,2,all upfront", "\"all upfront\""},
           {"GPU,Price,Term\nH100,2,?", "\"?\""},
           {"GPU,Price,Term\nH100,$2 for 3 months,1 year", "\"1 year\" in column"},
           {"GPU,Price,Notes\nH100,2,annual prepay", "\"annual prepay\""},
           {"GPU,Price,Storage fee\nH100,2,500", "\"storage_fee\" is ignored"},
           {"GPU,Price\nH100,2\n\n* Plus a $1,500 fee, once",
            "line 4 \"* Plus a $1,500 fee, once\""},
           {"GPU,Price\nH100,3\nOne year,\nH100,2", "line 3 \"One year\""},
           {"Term,GPU,Price\n12 months,H100,2\n,H200,3", "not as the \"12 months\" above"},
           {"GPU,Price,Term\nH100,2,1 year renewing", "\"renewing\""},
           {"GPU,Price,GPUs\nH100,2,256 (min 64)", "\"min 64\""},
           {"GPU,Price incl. 19% VAT\nH100,2", "\"incl 19 vat\""},
           {"Vendor,GPU,Price\na,H100,2\n*net,prepaid", "line 3"},
           {"GPU,Price\nH100,2+", "may be higher"},
           {"GPU,On-demand price,Minimum term\nH100,3,2 weeks", "\"2 weeks\""},
           {"GPU,$/GPU/hr (min 64 GPUs)\nH100,3", "\"64 gpus\""},
           {"GPU,Price\nH100,$2/GPU/hr min 8 GPUs", "\"8 gpus\""},
           {"GPU,Price,Comment\nH100,2,prices in EUR", "\"prices in EUR\""},
           {"GPU,Price,Region\nH100,2,Frankfurt (EUR)", "\"Frankfurt (EUR)\""},
           {"GPU,$/GPU/month,Term\nH100,1460,No commitment", "such as \"on demand\""},
           {"GPU,$/GPU/hr\n4x DGX H100,2", "is taken as 4 GPUs"},
           {"GPU,$/GPU/hr\n4 nodes of 8x H100,2", "without the count \"4\""},
           {"GPU,$/GPU/hr\n2 x 8x H100,2", "without the count \"8x\""},
           {"GPU,$/GPU/hr,Nodes\n4x H100,2,8", "predicted as nodes of 8"},
           {"GPU,Price\nH100,$12 per 4-GPU node", "only one of the instances"},
           {"GPU,Price,Term\nH100,2,1 year partial upfront", "partial prepayment"},
           {"GPU,Price,Term\nH100,2,1 year (no commitment)", "\"no commitment\""},
           {"GPU,Price,Spare nodes\nH100,2,2", "\"spare\""},
           {"GPU,Price,Cluster size\nH100,2,8 x 4", "nodes x GPUs"},
           {"GPU,Price,Notes\nH100,2,10% surcharge", "\"10% surcharge\""},
           {"GPU,Price,Storage\nH100,2,$500", "\"storage\" is ignored"},
           {"GPU,Price,InfiniBand\nH100,2,-", "is taken as Ethernet"},
           {"GPU,Price,Network (GB/s)\nH100,2,50", "\"50 GB/s\" of offer is ignored"},
           {"GPU,Price,Network\nH100,2,100G Ethernet + 4x400G RoCE", "without \"400 g\""},
           {"GPU,Price,Network\nH100,2,no NVLink", "without \"no\""},
           {"GPU,Price,Network\nH100,2,100G Ethernet + 3.2T IB", "without \"3.2 t InfiniBand\""}}) {
    const SheetOutcome outcome = outcome_of_sheet(table);
    EXPECT_NE(outcome.offers, "refused") << table;
    EXPECT_TRUE(outcome.says(warning)) << table << testing::PrintToString(outcome.messages);
  }
}

TEST(PriceLists, APackageOfGpuHoursIsDivided) {
  for (const std::string sheet :
       {"Price per 100 GPU hours\nH100,200", "$/1000 GPU-h\nH100,2000",
        "Price per 64 GPUs hrs\nH100,128", "Price,Unit\nH100,2000,1000 GPU-hours",
        "Price (100 GPU hours)\nH100,200", "Price\nH100,$200 for 100 GPU hours",
        "GPU price per 100 GPU hours\nH100,200", "Price per 250 GPU-hr\nH100,500",
        "$/50 GPU-h\nH100,100"})
    EXPECT_EQ(outcome_of_sheet("GPU," + sheet).offers,
              outcome_of_sheet("GPU,$/GPU/hr\nH100,2").offers)
        << sheet;
}

TEST(PriceLists, ARackOrAVolumeTierIsNoPackage) {
  for (const auto& [sheet, plain] :
       QuoteCases{{"$/72 GPUs/hr\nGB200 NVL72,300", "Price per 72 GPUs per hour\nGB200 NVL72,300"},
                  {"Price per 72-GPU hour\nGB200 NVL72,300",
                   "Price per 72 GPUs per hour\nGB200 NVL72,300"},
                  {"$/GPU/hr (over 1000 GPU hours)\nH100,2", "$/GPU/hr\nH100,2"},
                  {"Price\nH100,$2/GPU/hr for 500 GPU hours", "$/GPU/hr\nH100,2"}})
    EXPECT_EQ(outcome_of_sheet(std::string("GPU,") + sheet).offers,
              outcome_of_sheet(std::string("GPU,") + plain).offers)
        << sheet;
}

TEST(PriceLists, NegationsFactorsAndHeadingsEqualTheirPlainForms) {
  for (const auto& [cells, plain] : QuoteCases{
           {"Term\nH100,16,non-spot", "Term\nH100,16,on demand"},
           {"Term,Billing\nH100,16,12 weeks,quarterly", "Term\nH100,16,12 weeks"},
           {"Term\nH100,16,12 months+ (1 year)", "Term\nH100,16,1 year"},
           {"Term\nH100,16,not reserved", "Term\nH100,16,on demand"},
           {"Term\nH100,16,1 year (no spot)", "Term\nH100,16,1 year"},
           {"Non-preemptible\nH100,16,yes", "Term\nH100,16,on demand"},
           {"Non-preemptible\nH100,16,no", "Term\nH100,16,spot"},
           {"Notes\nH100,16,no 12-month commitment", "Term\nH100,16,on demand"},
           {"Cluster size\nH100,16,8 GPUs x 4 nodes", "Nodes\nH100,16,4"},
           {"Cluster size\nH100,16,4 x 8-GPU nodes", "Nodes\nH100,16,4"},
           {"Cluster size\nH100,16,32 (4 nodes)", "Nodes\nH100,16,4"},
           {"Cluster size\nH100,16,4 nodes (32 GPUs)", "Nodes\nH100,16,4"},
           {"Cluster size\nH100,16,4 nodes (8 GPUs)", "Nodes\nH100,16,4"},
           {"InfiniBand\nH100,16,no", "Network\nH100,16,RoCE"},
           {"GPUs\nH100,16,<=512", "GPUs\nH100,16,up to 512"},
           {"Term\nH100,16,on demand (billed monthly; no minimum)", "Term\nH100,16,on demand"},
           {"Term\nH100,16,on demand (1 hour minimum; paid monthly)", "Term\nH100,16,on demand"},
           {"Term\nH100,16,on demand; billed monthly; minimum 8 GPUs", "Term\nH100,16,on demand"},
           {"Term\nH100,16,on demand; hourly minimum; billed monthly", "Term\nH100,16,on demand"},
           {"Term\nH100,16,on demand; invoiced monthly; commitment: none",
            "Term\nH100,16,on demand"},
           {"Term\nH100,16,annual (billed monthly)", "Term\nH100,16,1 year"},
           {"Notes\nH100,16,1-year term not cancellable", "Term\nH100,16,1 year"},
           {"Surcharge per node hour\nH100,16,$4", "Term\nH100,16,on demand"},
           {"Surcharge per node hour\nH100,16,$4\nH200,,$4", "Term\nH100,16,on demand"},
           {"Notes\nH100,16,1-year term not required cancel anytime", "Term\nH100,16,on demand"},
           {"Notes\nH100,16,1-year term can not be cancelled", "Term\nH100,16,1 year"},
           {"RDMA\nH100,16,-", "Network\nH100,16,TCP"},
           {"Network per node (Gbps)\nH100,16,400", "Network\nH100,16,8x50G"},
           {"Network (Gbps/node)\nH100,16,400", "Network\nH100,16,8x50G"}}) {
    const std::string start = "GPU,Price per node hour,";
    EXPECT_NE(outcome_of_sheet(start + plain).offers, "refused") << plain;
    EXPECT_EQ(outcome_of_sheet(start + cells).offers, outcome_of_sheet(start + plain).offers)
        << cells;
  }
}

TEST(PriceLists, ASheetThatLeavesNothingOpenHasNoWarning) {
  for (const char* table :
       {"GPU price list (USD)\nGPU,List price per GPU hour,Term\nH100,2,1 year",
        "GPU,Price,Term,Region\nH100,2,1 year,KR",
        "GPU,Price,Term,Region\nH100,2,1 year,Hong Kong SAR",
        "GPU,Unit price,Unit,$/GPU/hr,Term\n8x H100,11680,node-month,2,1 year",
        "GPU,$/node/hr,Term\n8x H100,$23.92 ($2.99 per GPU),1 year",
        "GPU,$/GPU/hr,$/node/month,Term\n8x H100,2,11520,1 year",
        "provider,gpu,price,gpus,months\na,H100,2,16,1\nb,H100,3,,on demand",
        "Vendor,GPU,Price,Term\nAcme 1-year,H100,$2,1 year\nb,H200,$3,1 year\nTotal,,$5,"})
    // The name decides that the file is a table, and its content whether it is compressed.
    EXPECT_EQ(outcome_of_sheet(table, "q.csv.gz").messages, std::set<std::string>{}) << table;
}

TEST(PriceLists, JsonOffersAndPartsAreComparedWithTheCatalog) {
  const auto offer_at = [](const std::string& price) {
    return outcome_of_sheet(R"({"name": "a", "topology": "h100", "term": "on_demand",
      "valid_on": "2026-06-01", "source": "a quote", "price_per_gpu_hour": ")" +
                                price + " USD/h\"}",
                            "q.json");
  };
  EXPECT_TRUE(offer_at("2").messages.empty());
  EXPECT_TRUE(offer_at("0.002").says("the price of a is 0.002 USD per GPU hour"));
  const auto notes_of = [](const std::string& hardware) {
    return list_parts(load_topology(R"({"name": "a", "like": "dgx-h100", "network_hardware": {)" +
                                        hardware + "}}",
                                    kQuoteLibrary),
                      512)
        .notes;
  };
  EXPECT_TRUE(notes_of(R"("prices": {"qm9700": "29000 USD"})").empty());
  for (const char* hardware :
       {R"("prices": {"qm9700": "29 USD"})", R"("cable_price": "90000 USD")"})
    EXPECT_EQ(notes_of(hardware).at(0).code, "implausible_price") << hardware;
  EXPECT_THROW(notes_of(R"("switch_power": "1e9 W")"), Error);
}

/// Returns, for each cell of `text`, the offsets at which a word can be inserted.
std::vector<std::vector<std::size_t>> word_gaps_by_cell(const std::string& text) {
  const char separator = text[text.find_first_of(",;|\t")];
  std::vector<std::vector<std::size_t>> cells = {{0}};
  bool is_quoted = false;
  for (std::size_t at = 0; at < text.size(); ++at) {
    const bool ends_cell = !is_quoted && (text[at] == separator || text[at] == '\n');
    if (text[at] == '"') is_quoted = !is_quoted;
    if (text[at] == '"' && is_quoted)
      cells.back() = {at + 1};
    else if (text[at] == ' ' || text[at] == '"' || (ends_cell && at > 0 && text[at - 1] != '"'))
      cells.back().push_back(at);
    if (ends_cell) cells.push_back({at + 1});
  }
  return cells;
}

TEST(PriceLists, AnUnknownWordNeverChangesAnOfferSilently) {
  int insertions = 0;
  for (const auto& entry :
       std::filesystem::directory_iterator(STEPCAST_SOURCE_DIR "/tests/offers/quotes")) {
    if (entry.path().filename() == "expected.txt") continue;
    std::mt19937 random(108);
    const std::string text = "GPU price list\n" + read_text_file(entry.path().string(), 1 << 20);
    const SheetOutcome before = outcome_of_sheet(text);
    ASSERT_NE(before.offers, "refused") << entry.path();
    for (const std::vector<std::size_t>& gaps : word_gaps_by_cell(text)) {
      std::string word = "zq";
      for (auto letters = 1 + random() % 5; letters > 0; --letters)
        word += static_cast<char>('a' + random() % 26);
      const std::string changed =
          std::string(text).insert(gaps[random() % gaps.size()], " " + word + " ");
      const SheetOutcome after = outcome_of_sheet(changed);
      ++insertions;
      if (after.offers == "refused" || after.says(word)) continue;
      EXPECT_EQ(after.offers, before.offers) << changed;
      // Beside a price or a term, the word might have changed the offer, so it must be named.
      const std::string cell = text.substr(gaps.front(), gaps.back() - gaps.front());
      for (const char* money :
           {"$", "Price", "price list", "usd", "Term", "month", "demand", "Spot", "eserved"})
        EXPECT_EQ(cell.find(money), std::string::npos) << changed;
    }
  }
  EXPECT_GE(insertions, 300);
  RecordProperty("insertions", insertions);
}

TEST(OfferNetworks, BytesInAHeadingAreNotTakenAsBits) {
  for (const std::string heading : {"Network (GB/s) per node", "Network (GBps)"})
    EXPECT_TRUE(outcome_of_sheet("gpu,price,Internet (Gb/s)," + heading + "\nH100,2,1,400")
                    .says("400 GB/s"));
}

TEST(OfferNetworks, ANodeOfARackIsATrayOfFourGpus) {
  const std::string start = "gpu,price,network\nGB200,8,";
  for (const char* network : {"4x200G", "800G per node", "72x200G"})
    EXPECT_EQ(outcome_of_sheet(start + network).offers,
              outcome_of_sheet(start + "200G per GPU").offers);
}

TEST(OfferNetworks, VendorsNamesOfNetworksGiveTheKindAndTheSpeed) {
  // The cluster has 8 NICs of 400 Gb/s in each node.
  for (const auto& [network, expected] :
       QuoteCases{{"3.2 Tbps InfiniBand NDR", "nccl-ib 400"},
                  {"3,200 Gbps EFA", "nccl-efa 400"},
                  {"400 Gbps ENA and EFAv2", "nccl-efa 50"},
                  {"RoCE v2", "nccl-roce 400"},
                  {"NVIDIA Quantum-2", "nccl-ib 400"},
                  {"InfiniBand HDR", "nccl-ib 200"},
                  {"8x200G (1.6 Tbps) non-blocking RoCEv2", "nccl-roce 200"},
                  {"400 Gb/sec x4 RDMA", "nccl-ib 200"},
                  {"NVLink 900 GB/s + 1.6Tb/s IB", "nccl-ib 200"},
                  {"Spectrum-X, 800 Gb/s per node", "nccl-roce 100"},
                  {"NVLink", "nccl-ib 400"},
                  {"2x100G per GPU", "nccl-ib 200"},
                  {"1.6 Tbps (200G per GPU)", "nccl-ib 200"},
                  {"200G (1.6 Tbps per node)", "nccl-ib 200"},
                  {"1.6 Tbps GPU fabric", "nccl-ib 200"},
                  {"HDR x4", "nccl-ib 100"},
                  {"1.6 Tbps (200G x8)", "nccl-ib 200"},
                  {"8x HDR (1.6 Tbps)", "nccl-ib 200"},
                  {"8x ConnectX-6, 1.6 Tbps", "nccl-ib 200"},
                  {"8x ConnectX-6 200G, total 1.6 Tbps", "nccl-ib 200"},
                  {"4x HDR 800 Gb/s", "nccl-ib 100"},
                  {"2x ConnectX-7, 400G total", "nccl-ib 50"},
                  {"2x1.6T", "nccl-ib 400"},
                  {"2x 800G NDR", "nccl-ib 200"},
                  {"4x 800G HDR total", "nccl-ib 100"},
                  {"1.6 Tbps x8 HDR", "nccl-ib 200"},
                  {"8x 1.6 Tbps total", "nccl-ib 200"},
                  {"8x HDR 200G total", "nccl-ib 200"},
                  {"200G per GPU, 8x HDR 1.6 Tbps total", "nccl-ib 200"},
                  {"1.6 Tbps (8x200G per GPU)", "warning"},
                  {"2x InfiniBand", "warning"},
                  {"Gigabit Ethernet", "warning"},
                  {"4x 2x200G", "warning"},
                  {"NVLink / 100 Gb/s", "warning"},
                  {"8x400G per GPU", "warning"},
                  {"50 GB/s RoCE", "warning"},
                  {"IB, 2:1 oversubscribed", "warning"}}) {
    Offer offer;
    offer.topology = "dgx-h100";
    offer.network = network;
    bool warns = false;
    apply_stated_network(offer, kQuoteLibrary, [&](const Note&) { warns = true; });
    const Topology topology = load_topology(offer.topology, kQuoteLibrary);
    EXPECT_EQ(warns ? "warning"
                    : topology.network_profile + " " +
                          number_text(topology.node.nic_bandwidth.value() * 8e-9),
              expected)
        << network;
  }
}

}  // namespace
}  // namespace stepcast
