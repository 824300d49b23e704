#include <gtest/gtest.h>

#include <fstream>
#include <map>
#include <set>

#include "sim/apps/choose/offers/offer_files.h"
#include "sim/apps/choose/offers/offer_networks.h"
#include "sim/base/quantity_text.h"
#include "sim/topology/parts/parts_list.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

const Library kQuoteLibrary{.root = STEPCAST_SOURCE_DIR};
constexpr auto kQuoteDay = std::chrono::year(2026) / 10 / 15;

using QuoteCases = std::initializer_list<std::pair<const char*, const char*>>;

/// Returns the mapping that is proposed for `file`, or "" if the sheet needs none.
std::string proposal_for(const std::string& file) {
  try {
    load_offers(file, kQuoteLibrary, {}, {.today = kQuoteDay});
    return "";
  } catch (const Error& error) {
    if (error.problems().back().code != "undeclared_columns") throw;
    return field_value(error.problems().back().fields, "columns");
  }
}

/// Returns a line for each offer: its GPU, price, term, committed hours and fixed size.
std::string offer_lines(const std::string& file, const std::string& columns) {
  SheetOptions options{.today = kQuoteDay};
  if (!columns.empty()) options.columns = {columns};
  std::string text;
  for (const Offer& offer : load_offers(file, kQuoteLibrary, {}, options))
    text += load_topology(offer.topology, kQuoteLibrary).device.name + " " +
            number_text(offer.price.value(), 6) + " " + std::string(name_of(offer.term)) + " " +
            number_text(offer.min_hours, 6) + " " +
            std::to_string(offer.has_fixed_size ? offer.max_gpus : 0) + "\n";
  return text;
}

/// Returns the offers of `table`, or its error without the file's name.
std::string reading_of(const std::string& table, const std::string& columns = "") {
  ScratchFolder folder;
  const std::string file = folder.write("q.csv", table + "\n");
  try {
    return offer_lines(file, columns);
  } catch (const Error& error) {
    const std::string text = error.what();
    return text.starts_with(file) ? text.substr(file.size()) : text;
  }
}

TEST(PriceLists, SheetsInTheLayoutsOfPricePagesAreRightAsProposed) {
  const std::string folder = STEPCAST_SOURCE_DIR "/tests/offers/quotes/";
  std::map<std::string, std::string> expected;
  std::ifstream lines(folder + "expected.txt");
  for (std::string line; std::getline(lines, line);)
    if (!line.starts_with('#'))
      expected[line.substr(0, line.find(' '))] += line.substr(line.find(' ') + 1) + "\n";
  ASSERT_GE(expected.size(), 12u);
  for (const auto& [sheet, offers] : expected) try {
      EXPECT_EQ(offer_lines(folder + sheet, proposal_for(folder + sheet)), offers) << sheet;
    } catch (const Error& error) {
      ADD_FAILURE() << error.what();
    }
}

TEST(PriceLists, AFieldOfOneTermIsForThosePricesOfItsRowThatHaveTheTerm) {
  ScratchFolder folder;
  const std::vector<Offer> offers = load_offers(
      folder.write("q.csv",
                   "GPU,On-demand,Spot,1-year reserved,interruptions_per_node_day,upfront_per_gpu\n"
                   "H100,3,1.5,2,0.2,900"),
      kQuoteLibrary);
  ASSERT_EQ(offers.size(), 3u);
  EXPECT_EQ(offers[1].interruptions_per_node_day, 0.2);
  EXPECT_EQ(offers[2].upfront_per_gpu, Dollars(900));
  EXPECT_NE(reading_of("GPU,On-demand,upfront_per_gpu\nH100,3,900").find("does not apply"),
            std::string::npos);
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

TEST(PriceLists, ANodeHasTheGpusOfItsTopologyFile) {
  ScratchFolder folder;
  folder.write("own.json",
               R"({"name": "own", "like": "dgx-h100", "node": {"gpus": 4, "nics": 4}})");
  const std::string file = folder.write("q.csv", "gpu,price,nodes\nown.json,$8/node/hr,8");
  const Offer offer = load_offers(file, kQuoteLibrary).at(0);
  EXPECT_EQ(offer.price, DollarsPerHour(2));
  EXPECT_EQ(offer.max_gpus, 32);
}

TEST(PriceLists, AMinimumBelowTheSizeOnOfferIsTheBillingUnit) {
  for (const char* table :
       {"GPU,Price,Min GPUs\n64x H100,2,16", "GPU,Price,Min GPUs,Max GPUs\nH100,2,2 nodes,64"}) {
    ScratchFolder folder;
    const Offer offer = load_offers(folder.write("q.csv", table), kQuoteLibrary).at(0);
    EXPECT_EQ(offer.rented_in, 16) << table;
    EXPECT_EQ(offer.max_gpus, 64) << table;
    EXPECT_FALSE(offer.has_fixed_size) << table;
  }
}

TEST(PriceLists, StandardHeadingsNeedNoMapping) {
  // A month has 730 hours.
  for (const auto& [table, offers] : QuoteCases{
           {"gpu,price,gpus,months\nH100 SXM5,$2.10/GPU/hr,16,1 Year Reserved",
            "H100-SXM-80GB 2.1 reserved 8760 16\n"},
           {"gpu,price,gpus\nGB200,9,2", "GB200 9 on_demand 0 2\n"},
           {"gpu,price\nH100,210", "H100-SXM-80GB 210 on_demand 0 0\n"},
           {"gpu,price\nH100,USD .99", "H100-SXM-80GB 0.99 on_demand 0 0\n"},
           {"gpu,price\nH100,$1.99-2.49", "H100-SXM-80GB 2.49 on_demand 0 0\n"},
           {"gpu,price\nH100,$3 ($2 reserved)", "H100-SXM-80GB 3 on_demand 0 0\n"},
           {"gpu,price\nH100,$1.99/hr (1-yr commit)", "H100-SXM-80GB 1.99 reserved 8760 0\n"},
           {"gpu,price\nH100,$2/hr with annual commitment", "H100-SXM-80GB 2 reserved 8760 0\n"},
           {"gpu,nodes,price,unit\nH100,4,\"17,461.60\",node/month",
            "H100-SXM-80GB 2.99 reserved 730 32\n"},
           {"gpu;price;months\nH100;2,125;1,5", "H100-SXM-80GB 2.125 reserved 1095 0\n"},
           {"gpu;price\nH100;1 460 USD/GPU/month", "H100-SXM-80GB 2 reserved 730 0\n"},
           {"gpu,price,Cluster size\nH100,$2/GPU/h,8 GPUs x 4 nodes",
            "H100-SXM-80GB 2 on_demand 0 32\n"},
           {"gpu,price,gpus\nH100,$2/GPU/h,256 (32 nodes)", "H100-SXM-80GB 2 on_demand 0 256\n"},
           {"gpu,price,variant\nH100,2,HGX H100", "H100-SXM-80GB 2 on_demand 0 0\n"},
           {"gpu,price_per_gpu_hour,instance\nA100,2,p4d.24xlarge",
            "A100-SXM-40GB 2 on_demand 0 0\n"},
           {"gpu,price_per_gpu_hour,instance\nA100 40GB,2,a2-highgpu-8g",
            "A100-SXM-40GB 2 on_demand 0 0\n"},
           {"gpu,price,instance\nA10G,1.01,g5.xlarge", "A10G 1.01 on_demand 0 0\n"},
           {"gpu,price,variant\nA100,2,PCIe (SXM: $2.19)", "A100-PCIe-80GB 2 on_demand 0 0\n"},
           {"gpu,price,label\nH100,2,capacity-block", "H100-SXM-80GB 2 block 0 0\n"},
           {"gpu,price,available\nH100,2,Unknown", "H100-SXM-80GB 2 on_demand 0 0\n"},
           {"gpu,price,term\nH100,2,non-spot", "H100-SXM-80GB 2 on_demand 0 0\n"},
           {"gpu,price,term\nH100,2,on demand (billed monthly)", "H100-SXM-80GB 2 on_demand 0 0\n"},
           {"Vendor,GPU,Price\nAcme (spot),H100,2", "H100-SXM-80GB 2 spot 0 0\n"},
           {"gpu,price,remark\nH100,2,\"prepaid, 12-month minimum\"",
            "H100-SXM-80GB 2 reserved 8760 0\n"},
           {"GPU,Form factor,Price\nH100,PCIe,2", "H100-PCIe-80GB 2 on_demand 0 0\n"},
           {"GPU,Price,Interconnect\nH100,2,PCIe Gen5", "H100-PCIe-80GB 2 on_demand 0 0\n"},
           {"gpu,price\na100-40g-ethernet,1\nRTX A4000,0.2\nB200,N/A",
            "A100-SXM-40GB 1 on_demand 0 0\n"},
           {"gpu,price,surcharge,discount\nH100,2,0.50,25%", "H100-SXM-80GB 2 on_demand 0 0\n"},
           {"gpu,price,surcharge\n8x H100,$16/node/h,$4", "H100-SXM-80GB 2.5 on_demand 0 0\n"},
           {"gpu,price,term\nH100,2,1 year\nH200,3,",
            "H100-SXM-80GB 2 reserved 8760 0\nH200-SXM-141GB 3 reserved 8760 0\n"},
           {"provider,gpu,price,months\na,H100,2,12\nb,H100,3,",
            "H100-SXM-80GB 2 reserved 8760 0\nH100-SXM-80GB 3 on_demand 0 0\n"}})
    EXPECT_EQ(reading_of(table), offers) << table;
}

TEST(PriceLists, ANegationInAnotherClauseCastsNoDoubtOnTheStock) {
  EXPECT_EQ(reading_of("gpu,price,comment\nH100,2,\"In stock, no setup fee\"",
                       "gpu=gpu,price=price:hour,comment=comment"),
            "H100-SXM-80GB 2 on_demand 0 0\n");
}

TEST(PriceLists, ALimitCountsWhatItsHeadingNames) {
  ScratchFolder folder;
  for (const auto& [heading, count, gpus] :
       {std::tuple("GPUs in stock", "4", 4), std::tuple("GPU availability", "4", 4),
        std::tuple("Available GPU nodes", "4", 32), std::tuple("Stock", "4", 32),
        std::tuple("Max nodes available", "4", 32), std::tuple("Max GPUs", "16", 16),
        std::tuple("Nodes available", "1", 8), std::tuple("Machines available", "1", 8),
        std::tuple("Available GPU hosts", "4", 32), std::tuple("Node count", "16", 128),
        std::tuple("MaxNodes", "16", 128), std::tuple("Machine no", "17", 0),
        std::tuple("Nodes", "64 GPUs", 64), std::tuple("Max nodes", "64 GPUs", 64)}) {
    const std::string file =
        folder.write("q.csv", std::string("gpu,gpus_per_node,price_per_gpu_hour,") + heading +
                                  "\nH100,8,2," + count + "\n");
    SheetOptions options{.today = kQuoteDay};
    if (const std::string columns = proposal_for(file); !columns.empty())
      options.columns = {columns};
    EXPECT_EQ(load_offers(file, kQuoteLibrary, {}, options).at(0).max_gpus, gpus) << heading;
  }
}

TEST(PriceLists, TheOrderOfWordsTellsACountOfNodesFromTheirSize) {
  ScratchFolder folder;
  const auto expect_field = [&](const std::string& field, const std::string& heading) {
    const std::string columns =
        proposal_for(folder.write("q.csv", "gpu,price_per_gpu_hour," + heading + "\nH100,2,4\n"));
    EXPECT_TRUE(columns.contains("," + field + "=" + heading)) << columns;
  };
  for (const char* heading : {"GPU node count", "GPU host count", "GPU server qty", "GPUNodeCount",
                              "Num GPU node", "Node count per cluster", "Number of instance",
                              "No. of server", "Total number of node", "Cluster size (node count)"})
    expect_field("nodes", heading);
  for (const char* heading : {"Node GPU count", "Host GPU count", "GPU count per host",
                              "Number of GPUs per node", "Instance accelerator count",
                              "Number of GPUs (node)", "Number of GPU (node)", "num_gpus_node"})
    expect_field("gpus_per_node", heading);
  expect_field("gpu_count", "Size of node");
}

TEST(PriceLists, AnAvailabilityOfRegionsIsNoStock) {
  ScratchFolder folder;
  const std::string file = folder.write("q.csv", "gpu,price,availability\nH100,2,Rest of world\n");
  EXPECT_EQ(offer_lines(file, proposal_for(file)), "H100-SXM-80GB 2 on_demand 0 0\n");
}

TEST(PriceLists, OnlyTheRowsThatAreValidTodayCount) {
  // Today is 15 October 2026. In each sheet, only the price of 3 USD is valid.
  for (const char* rows :
       {"date\n2,H100,2026-09-01\n3,H100,1 Oct 2026\n1,H100,\"Nov 1, 2026\"",
        "date\n2,H100,2026-10-15T17:10Z\n3,H100,2026-10-15 17:30:00",
        "date\n2,H100,25/08/2026\n3,H100,01/10/2026\n1,H100,01/11/2026",
        "date\n2,H100,08/25/2026\n3,H100,10/01/2026\n1,H100,11/01/2026", "date\n3,H100,02/03/2026",
        "date\n3,H100,03-Oct-26\n2,H100,June 2026",
        "date\n2,H200,2026-09-01\nN/A,H200,2026-10-01\n3,H100,20261001",
        "date\n2,H100,2026-10-15 09:00 AM\n3,H100,2026-10-15 03:00 PM",
        "valid_until\n2,H100,Sep 2026\n3,H100,Oct 2026", "Available GPUs\n2,H100,0\n3,H100,",
        "date\n2,H100,2026-10-15 9:00 a.m.\n3,H100,2026-10-15 3:00 p.m.",
        "Availability\n2,H100,Fully booked\n3,H100,Fully available",
        "Availability\n2,H100,No stock\n2,H100,Out of capacity\n3,H100,now",
        "Availability\n2,H100,Not yet available\n3,H100,Limited availability only",
        "comment\n2,H100,Out of stock\n2,H100,currently unavailable\n3,H100,Sold in 8-GPU nodes",
        "comment\n2,H100,Fully booked\n2,H100,Coming soon\n3,H100,Not limited",
        "valid_until\n2,H100,14.10.2026\n3,H100,15.10.2026",
        "Availability\n2,H100,Sold out\n2,H100,0\n2,H100,2027-01-01\n3,H100,now"})
    EXPECT_EQ(reading_of(std::string("price,gpu,") + rows), "H100-SXM-80GB 3 on_demand 0 0\n")
        << rows;
}

TEST(PriceLists, AnOfferThatNewerPricesLackCountsOnlyIfTheMappingSaysSo) {
  const std::string history =
      "date,provider,gpu,price\n2026-09-01,a,H100,2\n2026-09-01,b,H100,1\n2026-10-01,a,H100,3";
  const std::string columns = "valid_on=date,provider=provider,gpu=gpu,price=price";
  EXPECT_NE(reading_of(history, columns).find(columns + ",skip=delisted'"), std::string::npos);
  EXPECT_EQ(reading_of(history, columns + ",skip=delisted"), "H100-SXM-80GB 3 on_demand 0 0\n");
  EXPECT_EQ(reading_of(history, columns + ",valid_until:=2026-12-31"),
            "H100-SXM-80GB 1 on_demand 0 0\nH100-SXM-80GB 3 on_demand 0 0\n");
}

TEST(PriceLists, TheOldPriceOfARenamedOfferDoesNotWin) {
  const std::string history =
      "date,provider,gpu,price\n2026-09-01,a,H100,2\n2026-10-01,a,NVIDIA H100 SXM,3";
  const std::string columns = "valid_on=date,provider=provider,gpu=gpu,price=price";
  EXPECT_NE(reading_of(history, columns).find(columns + ",skip=delisted'"), std::string::npos);
  EXPECT_EQ(reading_of(history, columns + ",skip=delisted"), "H100-SXM-80GB 3 on_demand 0 0\n");
}

TEST(PriceLists, WhatCannotBeReadIsRefusedWithItsLineAndValue) {
  for (const auto& [table, start] : QuoteCases{
           {"gpu,price,months\nH100,2,a while", ":2: months = \"a while\" is not one term"},
           {"gpu,price,Term\nH100,2,6-12 months", ":2: term = \"6-12 months\" is not one term"},
           {"gpu,price,Term\nH100,2,12", ":2: term = \"12\" is not one term"},
           {"gpu,price,Term\nH100,2,up to 1 year", ":2: term = \"up to 1 year\" is not one term"},
           {"gpu,price,Term\nH100,2,Reserved",
            ":2: term = \"Reserved\" is reserved for an unknown"},
           {"gpu,price,term,months\nH100,2,spot,3", ":2: months = \"3\" is both hourly and"},
           {"gpu,price,Min GPUs,Nodes\n64x H100,2,,2", ":2: nodes = \"2\" contradicts"},
           {"gpu,price,variant\nH100 SXM,2,H100 PCIe", ":2: variant = \"H100 PCIe\" contradicts"},
           {"gpu,price,instance\nA100,2,gpu_1x_a100", ":2: instance = \"gpu_1x_a100\" may have"},
           {"gpu,price,instance\nA100,2,gpu-large", ":2: instance = \"gpu-large\" may have"},
           {"gpu,price,remark\nH100,2,no 12-month minimum",
            ":2: remark = \"no 12-month minimum\" may state"},
           {"gpu,price,gpus\nH100,2,16-512", ":2: gpus = \"16-512\" is not one size"},
           {"gpu,price\nH100,€2.10", ":2: price = \"€2.10\" is in \"€\""},
           {"gpu,price\nH100,C$2.10", ":2: price = \"C$2.10\" is in \"c$\""},
           {"gpu,price,unit\nH100,2.10,MAD", ":2: unit = \"MAD\" is not a unit in USD"},
           {"gpu,price,Devise\nH100,2,CHF", ":2: devise = \"CHF\" is not a unit in USD"},
           {"gpu,price,comment\nH100,2,billed in GBP", ":2: price = \"2\" is in \"gbp\""},
           {"gpu,price,comment\nH100,2,No waitlist", ":2: comment = \"No waitlist\" may say"},
           {"gpu,price,available\nH100,2,now (not preemptible)",
            ":2: available = \"now (not preemptible)\" is unclear"},
           {"gpu,price,discount\nH100,2,10% for 12 months",
            ":2: discount = \"10% for 12 months\" depends on a term"},
           {"gpu,price,term,comment\nH100,2,on demand,3 month minimum",
            ":2: comment = \"3 month minimum\" contradicts"},
           {"gpu,price,max_gpus\nH100,2,16 of 64", ":2: max_gpus = \"16 of 64\""},
           {"gpu,price,Instance max GPUs\nH100,2,8", ":2: instance_max_gpus = \"8\" is under"},
           {"gpu,price,max_gpus\nH100,2,None", ":2: max_gpus = \"None\""},
           {"gpu,price,comment\nH100,2,Sold out", ":2: is not available"},
           {"gpu,price,comment\nH100,2,plus $500 for setup", ": has columns or text whose meaning"},
           {"gpu,Price ($k)\nH100,2", ":2: price_k = \"2\" is in \"$k\""},
           {"All prices in EUR,\nGPU,Price\nH100,2", ":1: says that prices are in \"eur\""},
           {"gpu;price\nH100;14.300/node/month",
            ":2: price = \"14.300/node/month\" has a separator"},
           {"gpu,price\nH100,(2.00)", ":2: price = \"(2.00)\" is not one price"},
           {"gpu,price\nH100,-2", ":2: price = \"-2\" is not one price"},
           {"gpu,price\nH100,2\nH200,cheap", ":3: price = \"cheap\" is not one price"},
           {"gpu,price,discount\nH100,2,30", ":2: discount = \"30\" has no clear unit"},
           {"gpu,price,available\nH100,2,16 of 64", ":2: available = \"16 of 64\" is unclear"},
           {"gpu,price,available,comment\nH100,2,-,Not in stock until May",
            ":2: comment = \"Not in"},
           {"gpu,price,available\nH100,2,1 node", ":2: available = \"1 node\" is unclear"},
           {"gpu,price,comment\nH100,2,booked until May", ":2: comment = \"booked until May\" may"},
           {"gpu,price,available\nH100,2,in 6 weeks", ":2: available = \"in 6 weeks\" is unclear"},
           {"gpu,price,valid_until\nH100,2,soon", ":2: valid_until = \"soon\" is not a date"},
           {"gpu,price,valid_until\nH100,2,03/12/2026", ": has dates that may begin with the day"},
           {"gpu,price,term\nH100,2,1 year\n,1.9,2 years", ":3: has no GPU"},
           {"gpu,price\nA100 PCIe 40GB,1", ":2: \"A100 PCIe 40GB\" is not a shipped GPU"},
           {"gpu,price\nH100 MIG 1g.10gb,1", ":2: \"H100 MIG 1g.10gb\" is not a shipped GPU"},
           {"gpu,price\nL40S / L40,1", ":2: \"L40S / L40\" is not a shipped GPU"},
           {"gpu,price\nH100,Contact sales", ":2: \"H100\" has no price"},
           {"gpu,price", ":1: has no rows"}})
    EXPECT_EQ(reading_of(table).substr(0, std::string_view(start).size()), start)
        << reading_of(table);
}

TEST(PriceLists, AnyOtherSheetGetsAProposalAndNoOffers) {
  for (const auto& [table, mapping] : QuoteCases{
           {"gpu,price,Laufzeit\nH100,2,1 year", "gpu=gpu,price=price:gpu-hour,term=Laufzeit"},
           {"gpu,price\n8x H100,23.92", "gpu=gpu,price=price:instance-hour"},
           {"gpu,price,gpus\nH100,23.92,8", "gpu=gpu,price=price:cluster-hour,gpus=gpus"},
           {"gpu,price\nH100,2\n* Plus a fee", "gpu=gpu,price=price:hour"},
           {"GPU,Rate,Effective rate\nH100,2,3",
            "gpu=GPU,price=Rate:gpu-hour|price=Effective rate:gpu-hour"},
           {"GPU,Hourly,Monthly\nH100,2,1460", "gpu=GPU,price=Hourly:gpu-hour"},
           {"GPU,Hourly,Monthly\nH100,3,1460",
            "gpu=GPU,price=Hourly:gpu-hour,price=Monthly:gpu-month"},
           {"AcceleratorName,AcceleratorCount,SpotPrice\nH100,8.0,12",
            "gpu=AcceleratorName,gpu_count=AcceleratorCount,price=SpotPrice:instance-hour:spot"},
           {"GPU,Price per node hour\nH100,16", "gpu=GPU,price=Price per node hour:instance-hour"},
           {"Cloud,H100,A100 40GB\na,$2,$1",
            "provider=Cloud,price=H100:gpu-hour:h100,price=A100 40GB:gpu-hour:a100 40GB"},
           {"GPU,$/hr\n8x H100,24\n8x H200,3", "gpu=GPU,price=$/hr:hour"},
           {"gpu,price\nH100,2\nH200,cheap", "gpu=gpu,price=price:hour"},
           {"north-H100,south-H100\n7,2",
            "price=north-H100:gpu-hour:h100,price=south-H100:gpu-hour:h100"},
           {"GPU,median_price,on_demand_hr\nH100,2,3",
            "gpu=GPU,price=median_price:gpu-hour|price=on_demand_hr:gpu-hour:on_demand"},
           {"GPU,Rate,Effective rate per useful hour\nH100,2,3",
            "gpu=GPU,price=Rate:gpu-hour|price=Effective rate per useful hour:gpu-hour"},
           {"H100_median,H100_min\n2,1.5",
            "price=H100_median:gpu-hour:h100|price=H100_min:gpu-hour:h100"},
           {"Cloud,H100 monthly\na,1460", "provider=Cloud,price=H100 monthly:gpu-month:h100"},
           {"GPU,Memory bandwidth,Price\nH100,3.35 TB/s,2", "gpu=GPU,price=Price:gpu-hour"},
           {"H100 PCIe,$/GPU/hr\nnorth,2",
            "label=H100 PCIe,price=$/GPU/hr:gpu-hour,gpu:=h100 pcie"}}) {
    ScratchFolder folder;
    EXPECT_EQ(proposal_for(folder.write("q.csv", table)), mapping) << table;
  }
}

TEST(PriceLists, AProposalNamesTheAmountsAndDatesThatItOmits) {
  const std::string message =
      reading_of("GPU,Price,Storage ($/GB),Released,Color\nH100,2,0.1,2022-09-20,green");
  EXPECT_NE(message.find("availability: \"Storage ($/GB)\", \"Released\"\nNot used: \"Color\""),
            std::string::npos)
      << message;
}

TEST(PriceLists, AMappingDeclaresUnitsTermsAndConstants) {
  const std::string table = "A,B,Note\n2920,16,€ elsewhere";
  EXPECT_EQ(
      reading_of(table,
                 "gpu:=H100,gpus_per_node:=8,price=A:gpu-month:1-year,price=b:instance-hour:spot"),
      "H100-SXM-80GB 4 reserved 8760 0\nH100-SXM-80GB 2 spot 0 0\n");
  for (const auto& [columns, message] :
       QuoteCases{{"gpu=H100,price=B", "A constant is gpu:=H100"},
                  {"gpu:=H100,prise=B", "did you mean \"price\""},
                  {"gpu:=8x H100,price=B", "may be the price of one GPU or of several"},
                  {"gpu:=H100,price=B:instance-hour", "is for an unknown number of GPUs"}})
    EXPECT_NE(reading_of(table, columns).find(message), std::string::npos)
        << reading_of(table, columns);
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

TEST(PriceLists, ASheetThatLeavesNothingOpenHasNoNote) {
  for (const char* table : {"GPU price list (USD),,\nGPU,Price per GPU hour,Term\nH100,2,1 year",
                            "provider,gpu,price,gpus,months\na,H100,2,16,1\nb,H100,3,,on demand"})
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

TEST(OfferNetworks, AnUnclearNetworkHasTheReadingOnWhichTheBuyerCanRely) {
  const std::string start = "gpu,price,";
  for (const auto& [unclear, plain] :
       QuoteCases{{"network\nH100,2,Premium tier", "network\nH100,2,TCP 100G per node"},
                  {"InfiniBand\nH100,2,-", "network\nH100,2,TCP 100G per node"},
                  {"network\nH100,2,25 Gbps uplink", "network\nH100,2,TCP 25G per node"},
                  {"network\nH100,2,200G Ethernet", "network\nH100,2,RoCE 200G per node"}}) {
    EXPECT_NE(outcome_of_sheet(start + plain).offers, "refused");
    EXPECT_EQ(outcome_of_sheet(start + unclear).offers, outcome_of_sheet(start + plain).offers)
        << unclear;
  }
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
                  {"EFA v2 (3200 Gbps)", "nccl-efa 400"},
                  {"8x NDR400", "nccl-ib 400"},
                  {"InfiniBand on request", "refused"},
                  {"400G IB + 100G Ethernet", "refused"},
                  {"NVLink only", "warning"},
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
                  {"1.6 Tbps (8x200G per GPU)", "refused"},
                  {"2x InfiniBand", "refused"},
                  {"Gigabit Ethernet", "warning"},
                  {"4x 2x200G", "refused"},
                  {"NVLink / 100 Gb/s", "warning"},
                  {"8x400G per GPU", "refused"},
                  {"50 GB/s RoCE", "refused"},
                  {"IB, 2:1 oversubscribed", "refused"}}) {
    Offer offer;
    offer.topology = "dgx-h100";
    offer.network = network;
    bool warns = false;
    const auto apply = [&] {
      apply_stated_network(offer, kQuoteLibrary, [&](const Note&) { warns = true; });
    };
    if (std::string_view(expected) == "refused") {
      EXPECT_THROW(apply(), Error) << network;
      continue;
    }
    apply();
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
