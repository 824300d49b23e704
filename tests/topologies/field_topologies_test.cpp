// Nodes as machines show them: NICs that are listed twice, slots that are slower than what is
// plugged in, GPUs that idle, virtual machines, hosts of one NVLink domain, bridged pairs.
#include <gtest/gtest.h>

#include "sim/topology/fabric.h"
#include "tests/topologies/samples.h"

namespace stepcast {
namespace {

std::string pci(const std::string& bus, const std::string& attributes, const std::string& inside) {
  return "<pci busid=\"" + bus + "\" " + attributes + ">" + inside + "</pci>";
}
const std::string kGen4 = "link_speed=\"16.0 GT/s PCIe\" link_width=\"16\"";

/// A GPU with 18 NVLinks to switches, or none.
std::string gpu(int dev, int sm, const std::string& slot = kGen4) {
  const std::string nvlink = "<nvlink target=\"ffffff:ff:ff.0\" count=\"18\" tclass=\"0x068000\"/>";
  return pci("0000:" + std::to_string(10 + dev) + ":00.0", slot,
             "<gpu dev=\"" + std::to_string(dev) + "\" sm=\"" + std::to_string(sm) +
                 "\" rank=\"0\">" + (sm == 89 ? "" : nvlink) + "</gpu>");
}
std::string net(const std::string& name, int gigabits, const std::string& more = "dev=\"0\"") {
  return "<nic><net name=\"" + name + "\" speed=\"" + std::to_string(gigabits * 1000) + "\" " +
         more + "/></nic>";
}
std::string cpu(const std::string& inside, const std::string& more = "numaid=\"0\"") {
  return "<cpu " + more + " arch=\"x86_64\" vendor=\"AuthenticAMD\">" + inside + "</cpu>";
}
NodeSketch read(const std::string& cpus) {
  return read_nccl_topology("<system version=\"1\">" + cpus + "</system>", "x.xml");
}
std::string notes_of(const NodeSketch& sketch) {
  std::string all;
  for (const std::string& note : note_texts(sketch.notes)) all += note + "\n";
  return all;
}

TEST(FieldTopologies, ANicWithoutAPciDeviceStandsBelowEveryCpu) {
  const NodeSketch sketch =
      read(cpu(gpu(0, 90) + net("eth0", 100)) + cpu(gpu(1, 90) + net("eth0", 100), "numaid=\"1\""));
  ASSERT_EQ(sketch.nics.size(), 1u);
  EXPECT_DOUBLE_EQ(sketch.nics[0].bandwidth.value(), 12.5e9);
}

TEST(FieldTopologies, ANicGivesWhatItsSlotLetsThrough) {
  // 16 lanes of 16 GT/s are 31.5 GB/s, below the 50 GB/s of a port of 400 Gb/s.
  const std::string one = pci("0000:40:00.0", kGen4, net("mlx5_0", 400));
  EXPECT_NEAR(read(cpu(gpu(0, 90) + one)).nics.at(0).bandwidth.value(), 31.508e9, 1e6);
  // Two ports of a card share the slot.
  const std::string two = pci("0000:40:00.0", kGen4, net("mlx5_0", 200)) +
                          pci("0000:40:00.1", kGen4, net("mlx5_1", 200));
  const NodeSketch sketch = read(cpu(gpu(0, 90) + two));
  ASSERT_EQ(sketch.nics.size(), 2u);
  EXPECT_NEAR(sketch.nics[0].bandwidth.value(), 15.754e9, 1e6);
  EXPECT_NE(notes_of(sketch).find("have less bandwidth than their ports, 25 GB/s"),
            std::string::npos);
}

TEST(FieldTopologies, VirtualAndMergedNicsAreNotCountedBesideRealOnes) {
  const std::string card = kGen4 + " vendor=\"0x15b3\" device=\"0x1021\"";
  const std::string function = kGen4 + " vendor=\"0x15b3\" device=\"0x101e\"";
  const std::string real = pci("0000:40:00.0", card, net("mlx5_0", 200));
  const std::string fake = pci("0000:40:00.2", function, net("mlx5_2", 200));
  EXPECT_EQ(read(cpu(gpu(0, 90) + real + fake)).nics.size(), 1u);
  EXPECT_EQ(read(cpu(gpu(0, 90) + fake)).nics.size(), 1u);  // a virtual machine's only NIC
  const std::string merged = net("mlx5_0", 200, "dev=\"0\" net=\"0\"") + net("mlx5_0+mlx5_1", 400);
  const NodeSketch sketch = read(cpu(gpu(0, 90) + merged));
  ASSERT_EQ(sketch.nics.size(), 1u);
  EXPECT_EQ(sketch.nics[0].name, "mlx5_0+mlx5_1");
}

TEST(FieldTopologies, AnIdleGpuHasTheSlotOfTheOthers) {
  const std::string idle = "link_speed=\"2.5 GT/s PCIe\" link_width=\"16\"";
  const NodeSketch sketch = read(cpu(gpu(0, 89) + gpu(1, 89, idle)));
  EXPECT_NEAR(sketch.pcie_bandwidth.value(), 31.508e9, 1e6);
  EXPECT_NE(notes_of(sketch).find("GPU 1 shows a lower PCIe speed"), std::string::npos);
  // If all GPUs report an idle link speed, the PCIe bandwidth is unknown, and the user must give
  // it.
  EXPECT_EQ(read(cpu(gpu(0, 89, idle) + gpu(1, 89, idle))).pcie_bandwidth, BytesPerSec{});
}

TEST(FieldTopologies, SlotsOfVirtualMachinesAreReadAsNcclDoes) {
  const std::string no_width = "link_speed=\"16.0 GT/s PCIe\" link_width=\"0\"";
  EXPECT_NEAR(read(cpu(gpu(0, 89, no_width))).pcie_bandwidth.value(), 31.508e9, 1e6);
  const std::string unknown = "link_speed=\"Unknown\" link_width=\"255\"";  // Gen3 with 16 lanes
  const NodeSketch sketch = read(cpu(gpu(0, 89, unknown)));
  EXPECT_NEAR(sketch.pcie_bandwidth.value(), 15.754e9, 1e6);
  EXPECT_NE(notes_of(sketch).find("assumes Gen3"), std::string::npos);
}

TEST(FieldTopologies, HostsOfOneNvlinkDomainAreOneNode) {
  const std::string tray = gpu(0, 100) + gpu(1, 100) + pci("0000:40:00.0", "", net("mlx5_0", 400));
  const NodeSketch sketch = read(cpu(tray, "numaid=\"0\" host_hash=\"0xa\"") +
                                 cpu(tray, "numaid=\"0\" host_hash=\"0xb\""));
  EXPECT_EQ(sketch.gpus, 4);
  EXPECT_EQ(sketch.nics.size(), 2u);
  EXPECT_EQ(sketch.joints, Joints::kNvswitch);
  EXPECT_NE(notes_of(sketch).find("2 hosts are one NVLink domain"), std::string::npos);
}

TEST(FieldTopologies, TheLinkBetweenSocketsIsPartOfAPcieNode) {
  const NodeSketch sketch =
      read(cpu(gpu(0, 89) + gpu(1, 89)) + cpu(gpu(2, 89) + gpu(3, 89), "numaid=\"1\""));
  ImportOptions options = complete_options("L40S");
  options.num_nodes = 1;
  const Node node = described(sketch, options).node;
  EXPECT_EQ(node.sockets, 2);
  EXPECT_DOUBLE_EQ(node.socket_bandwidth.value(), 16e9);  // as NCCL has it for EPYC
}

/// Returns a matrix as `nvidia-smi topo -m` prints it, with the GPUs first.
std::string matrix(const std::vector<std::string>& names, const std::vector<std::string>& rows) {
  std::string text;
  for (const std::string& name : names) text += "\t" + name;
  text += "\tCPU Affinity\tNUMA Affinity\n";
  for (std::size_t i = 0; i < rows.size(); ++i) text += names[i] + " " + rows[i] + " 0-15 0\n";
  return text;
}

TEST(FieldTopologies, BridgedPairsHavePcieBetweenThem) {
  const std::string text =
      matrix({"GPU0", "GPU1", "GPU2", "GPU3"},
             {"X NV4 NODE NODE", "NV4 X NODE NODE", "NODE NODE X NV4", "NODE NODE NV4 X"});
  const NodeSketch sketch = read_nvidia_smi_topology(text, "x");
  EXPECT_EQ(sketch.joints, Joints::kPcie);
  ImportOptions options = complete_options("A100-PCIe-80GB");
  options.num_nodes = 1;
  options.pcie_bandwidth = "31.5 GB/s";
  const Topology topology = described(sketch, options);
  EXPECT_EQ(topology.node.intra, IntraNode::kPcie);
  const Fabric fabric(topology, 4);
  const auto rate = [&](std::int64_t from, std::int64_t to) {
    std::vector<LinkId> path;
    fabric.route(from, to, path);
    double least = 1e18;
    for (const LinkId link : path) least = std::min(least, fabric.links()[link].capacity.value());
    return least;
  };
  EXPECT_DOUBLE_EQ(rate(0, 1), 100e9);  // four NVLinks of 25 GB/s
  EXPECT_DOUBLE_EQ(rate(3, 2), 100e9);
  EXPECT_DOUBLE_EQ(rate(1, 2), 31.5e9);
}

TEST(FieldTopologies, VirtualFunctionsOfAMatrixAreNoNics) {
  const std::string text =
      matrix({"GPU0", "GPU1", "mlx5_0", "mlx5_1", "mlx5_2", "mlx5_3"},
             {"X NV18 PIX PIX PIX SYS", "NV18 X SYS SYS SYS PIX", "PIX SYS X PIX PIX SYS",
              "PIX SYS PIX X PIX SYS", "PIX SYS PIX PIX X SYS", "SYS PIX SYS SYS SYS X"});
  const NodeSketch sketch = read_nvidia_smi_topology(text, "x");
  ASSERT_EQ(sketch.nics.size(), 2u);
  EXPECT_EQ(sketch.nics[0].name, "mlx5_0");
  EXPECT_EQ(sketch.nics[1].name, "mlx5_3");
}

TEST(FieldTopologies, MoreFunctionsThanASwitchHasSlotsAreOneCard) {
  // Ten functions of a card that is on another switch than the GPUs are.
  std::vector<std::string> names{"GPU0", "GPU1"}, rows(12);
  for (std::size_t i = 0; i < 10; ++i) names.push_back("mlx5_" + std::to_string(i));
  for (std::size_t a = 0; a < names.size(); ++a)
    for (std::size_t b = 0; b < names.size(); ++b)
      rows[a] += a == b ? " X" : a > 1 && b > 1 ? " PIX" : a < 2 && b < 2 ? " NV12" : " NODE";
  const NodeSketch sketch = read_nvidia_smi_topology(matrix(names, rows), "x");
  ASSERT_EQ(sketch.nics.size(), 1u);
  EXPECT_EQ(sketch.nics[0].name, "mlx5_0");
}

TEST(FieldTopologies, AMatrixWithoutNvlinksIsDoubted) {
  const std::string text = matrix({"GPU0", "GPU1"}, {"X SYS", "SYS X"});
  const auto refusal = [&](const std::string& legend) {
    return message_of(ErrorKind::kInput, [&] { read_nvidia_smi_topology(text + legend, "x"); });
  };
  EXPECT_NE(refusal("\nLegend:\n\n  X    = Self\n  SYS  = Connection\n").find("topo -mp"),
            std::string::npos);
  // Without the legend, the missing NVLinks are noticed only once the device is known to have them.
  const NodeSketch sketch = read_nvidia_smi_topology(text, "x");
  EXPECT_NE(
      message_of(ErrorKind::kInput, [&] { described(sketch, complete_options("H100-SXM-80GB")); })
          .find("topo -m`"),
      std::string::npos);
}

TEST(FieldTopologies, AMatrixOfWhoReachesWhomIsNamed) {
  const std::string text = matrix({"GPU0", "GPU1"}, {"X OK", "OK X"});
  EXPECT_NE(message_of(ErrorKind::kInput, [&] { read_nvidia_smi_topology(text, "x"); })
                .find("x:2: is what `nvidia-smi topo -p2p` prints"),
            std::string::npos);
}

TEST(FieldTopologies, TheOtherFormatIsNamed) {
  EXPECT_NE(message_of(ErrorKind::kInput, [] { read_nccl_topology("\tGPU0\tGPU1\n", "x"); })
                .find("import nvidia-smi-topo"),
            std::string::npos);
  EXPECT_NE(message_of(ErrorKind::kInput,
                       [] { read_nvidia_smi_topology("<system version=\"1\"/>", "x"); })
                .find("import nccl-topology"),
            std::string::npos);
}

TEST(FieldTopologies, DevicesOnOneBusHaveTheirOwnSlots) {
  const std::string nics =
      pci("0002:00:09.0", kGen4, net("a", 200)) + pci("0002:00:0a.0", kGen4, net("b", 200));
  EXPECT_DOUBLE_EQ(read(cpu(gpu(0, 90) + nics)).nics.at(0).bandwidth.value(), 25e9);
}

TEST(FieldTopologies, DevicesOfOnePortDivideItsBandwidth) {
  const auto bandwidth = [](const std::string& second) {
    const std::string a = pci("0000:40:00.0", kGen4, net("a", 200, "dev='0' guid='0xa' port='1'"));
    const std::string b = pci("0000:80:00.0", kGen4, net("b", 200, "dev='1' " + second));
    return read(cpu(gpu(0, 90) + a + b)).nics.at(0).bandwidth.value();
  };
  EXPECT_DOUBLE_EQ(bandwidth("guid='0xa' port='1'"), 25e9 / 2);  // a Socket Direct card
  EXPECT_DOUBLE_EQ(bandwidth("guid='0xa' port='2'"), 25e9);
  EXPECT_DOUBLE_EQ(bandwidth("guid='0xb' port='1'"), 25e9);
}

TEST(FieldTopologies, AnEmulatedRootPortDoesNotLimitANic) {
  const std::string nic =
      pci("0000:40:00.0", "link_speed='2.5 GT/s PCIe' link_width='1'", net("a", 200));
  EXPECT_DOUBLE_EQ(read(cpu(gpu(0, 90) + nic)).nics.at(0).bandwidth.value(), 25e9);
}

TEST(FieldTopologies, ADumpOfNvidiaGpusIsNoAmdNode) {
  const NodeSketch sketch = read(cpu(gpu(0, 89) + gpu(1, 89)));
  EXPECT_NE(message_of(ErrorKind::kInput, [&] { described(sketch, complete_options("MI300X")); })
                .find("describes sm89"),
            std::string::npos);
}

const std::string kFourLanes = "link_speed=\"16.0 GT/s PCIe\" link_width=\"4\"";

TEST(FieldTopologies, AnExcludedNicNeitherDisplacesNorLimitsTheChosenOnes) {
  ImportOptions options = complete_options("H100-SXM-80GB");
  options.nics = {"a"};
  for (const int gigabits : {200, 400}) {
    const std::string xml =
        "<system version=\"1\">" +
        cpu(gpu(0, 90) + gpu(1, 90) + pci("0000:40:00.0", kGen4, net("a", 200)) +
            pci("0000:41:00.0", kFourLanes, net("storage", gigabits))) +
        "</system>";
    EXPECT_DOUBLE_EQ(
        described(read_nccl_topology(xml, "x", options.nics), options).node.nic_bandwidth.value(),
        25e9);
  }
  options.nics = {"mlx5_0", "mlx5_3"};  // The second is far from every GPU.
  options.nic_bandwidth = "400 Gb/s";
  EXPECT_EQ(described(read_nvidia_smi_topology(sample("dgx-h100.txt"), "x", options.nics), options)
                .node.nics,
            2);
}

TEST(FieldTopologies, AnUplinkLimitsGpusThatMustCrossIt) {
  const std::string first = pci("0000:01:00.0", kFourLanes, gpu(0, 89) + gpu(1, 89));
  const std::string second = pci("0000:02:00.0", kGen4, gpu(2, 89) + gpu(3, 89));
  EXPECT_NEAR(read(cpu(first)).pcie_bandwidth.value(), 31.508e9, 1e6);
  EXPECT_NEAR(read(cpu(first + second)).pcie_bandwidth.value(), 31.508e9 / 4, 1e6);
}

TEST(FieldTopologies, SeparateNvswitchDomainsAreNotOneNode) {
  std::string text = "GPU0 GPU1 GPU2 GPU3 GPU4 GPU5 GPU6 GPU7";
  for (int a = 0; a < 8; ++a) {
    text += "\nGPU" + std::to_string(a);
    for (int b = 0; b < 8; ++b) text += a == b ? " X" : a / 4 == b / 4 ? " NV18" : " SYS";
  }
  EXPECT_NE(message_of(ErrorKind::kUnsupported, [&] { read_nvidia_smi_topology(text, "x"); })
                .find("GPU0 and GPU4"),
            std::string::npos);
}

TEST(FieldTopologies, ABandwidthWithoutItsLinkIsNamed) {
  ImportOptions options = complete_options("H100-SXM-80GB");
  options.pcie_bandwidth = options.socket_bandwidth = "8 GB/s";
  const std::string text = topology_text(read_nccl_topology(sample("hgx-h100.xml"), "x"), options,
                                         read_shipped_device("H100-SXM-80GB"));
  EXPECT_NE(text.find("--pcie-bandwidth has no effect"), std::string::npos);
  EXPECT_NE(text.find("--socket-bandwidth has no effect"), std::string::npos);
}

}  // namespace
}  // namespace stepcast
