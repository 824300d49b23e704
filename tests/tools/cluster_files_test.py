"""Imports of ibnetdiscover's and Slurm's files: the nodes are right, and so is the count of switches."""
import json
import os
import pathlib
import random
import subprocess
import tempfile
import unittest
from typing import Any

from cluster_files import FACTORY_NAME, Subnet, rails


class ClusterFile(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.messages = ""
        self.written: dict[str, Any] = {}

    def run_command(self, *arguments: str, code: int = 0) -> "subprocess.CompletedProcess[str]":
        ran = subprocess.run([os.environ["STEPCAST_BINARY"], *arguments], cwd=self.folder,
                             capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, code, ran.stderr)
        return ran

    def read(self, text: str, topology: str = "dgx-h100", *flags: str, code: int = 0) -> None:
        (self.folder / "in.txt").write_text(text)
        self.messages = self.run_command("import", "auto", "in.txt", "--topology", topology, "-o", "out.json", *flags,
                                         code=code).stderr
        if code == 0:
            self.written = json.loads((self.folder / "out.json").read_text())

    def assert_nodes(self, nodes: int, nics: int = 8, gigabits: int = 400) -> None:
        node = self.written["node"]
        self.assertEqual((self.written["num_nodes"], node["nics"], node["nic_bandwidth"]),
                         (nodes, nics, f"{gigabits} Gb/s"), self.messages)

    def assert_parts(self, kind: str, switches: int, cables: int) -> None:
        """Checks the parts list against the numbers that the test has put into the file."""
        ran = self.run_command("topology", "out.json", "--json")
        parts = json.loads(ran.stdout)["network_hardware"]
        self.assertEqual((self.written["fabric"]["kind"], parts["switches"], parts["cables"]), (kind, switches, cables))
        self.assertNotIn("parts list", self.messages)

    def assert_predicts(self, gpus: int) -> None:
        self.run_command("predict", "--model", "llama3.2-1b", "--topology", "out.json", "--gpus", str(gpus),
                         "--micro-batch-size", "1", "--seq-len", "1024")

    def assert_warns(self, *texts: str) -> None:
        warnings = "\n".join(line for line in self.messages.splitlines() if line.startswith("warning: "))
        for text in texts:
            self.assertIn(text, warnings)
        if not texts:
            self.assertEqual(warnings, "")


class UnusualClusters(ClusterFile):
    NODE = {"gpus": 8, "intra": "nvswitch", "intra_bandwidth": "450 GB/s", "nics": 8, "nic_bandwidth": "400 Gb/s"}

    def describe(self, name: str = "own", like: str = "dgx-h100", **fields: Any) -> str:
        (self.folder / f"{name}.json").write_text(json.dumps({"name": name, "like": like, **fields}))
        return self.run_command("topology", f"{name}.json", "--json").stdout

    def test_a_graph_may_have_no_nics(self) -> None:
        self.describe(num_nodes=1, node={"nics": 0},
                      fabric={"kind": "graph", "switches": ["a"], "links": [], "nics": []})

    def test_a_site_of_one_node_may_have_faults(self) -> None:
        fabric = {"kind": "single_switch", "faults": [{"node": 0, "nic": 0, "speed": 0.5}]}
        self.describe(data_centers=[{"name": name, "num_nodes": 1, "fabric": fabric} for name in "ab"],
                      wan=[{"a": "a", "b": "b", "bandwidth": "1 Tb/s"}])

    def test_the_bisection_does_not_overflow(self) -> None:
        node = {"nic_bandwidth": "1 PB/s", "slot_bandwidth": "1 PB/s"}
        self.assertNotIn(": -", self.describe(num_nodes=2400, node=node, fabric={"kind": "single_switch"}))

    def test_the_price_of_a_server_replaces_the_inherited_price_of_a_node(self) -> None:
        self.describe("base", num_nodes=2, node_purchase_price="300000 USD")
        self.assertNotIn("300000", self.describe(like="base.json", server_purchase_price="200000 USD"))

    def test_a_placement_keeps_the_uplinks_of_a_mixed_cluster(self) -> None:
        groups = [{"num_nodes": 2, "node": {**self.NODE, "nic_bandwidth": f"{speed} Gb/s"}}
                  for speed in (100, 200, 400)]
        fabric = {"kind": "fat_tree", "nodes_per_leaf": 1, "oversubscription": 4}
        sites = [{"name": name, "num_nodes": 3, "fabric": fabric} for name in "ab"]
        self.describe("one", node_groups=groups, fabric=fabric)
        self.describe("two", node_groups=groups, data_centers=sites, wan=[{"a": "a", "b": "b", "bandwidth": "1 Tb/s"}])
        for file in ("one.json", "two.json"):
            predict = ("predict", "--model", "llama3.2-1b", "--topology", file, "--gpus", "16", "--tp", "1", "--json")
            times = {json.loads(self.run_command(*predict, *flags).stdout)["simulated"]["step_time_s"]
                     for flags in ((), ("--set", "placement.nodes=[1,0]"), ("--slow", "nic 0 = 1"))}
            self.assertEqual(len(times), 1, times)

    def test_failed_nics_keep_their_ports_and_absent_ones_have_none(self) -> None:
        # Each rail has one leaf with 32 cables down and 32 up, and 4 spines have 256 ports.
        for nics, dead in ((8, 0), (8, 4), (7, 0), (7, 2)):
            self.describe(like="dgx-h100", num_nodes=32, node={**self.NODE, "nics": nics, "dead_nics": dead})
            parts = json.loads(self.run_command("topology", "own.json", "--json").stdout)["network_hardware"]
            self.assertEqual((parts["switches"], parts["cables"]), (nics + 4, nics * 64))

    def test_a_device_that_no_node_has_does_not_choose_the_precision(self) -> None:
        self.describe(node_groups=[{"num_nodes": 1, "node": self.NODE, "device": "V100-SXM2-32GB"}])
        ran = self.run_command("predict", "--model", "qwen3-0.6b", "--topology", "own.json", "--seq-len", "512",
                               "--tp", "1", "--json")
        self.assertEqual(json.loads(ran.stdout)["precision"], "fp16")

    def test_an_import_says_that_it_drops_ecmp(self) -> None:
        self.read("SwitchName=a Nodes=g[1-2]\nSwitchName=b Nodes=g[3-4]\nSwitchName=s Switches=a,b\n", "meta-roce-h100")
        self.assert_warns("uses ECMP")

    def test_a_narrow_slot_does_not_hide_missing_nvlinks(self) -> None:
        gpus = "".join(f'<pci busid="{i}" link_width="{lanes}"><gpu dev="{i}" sm="90">'
                       '<nvlink target="f" count="12" tclass="0x068000"/></gpu></pci>'
                       for i, lanes in enumerate((16, 8)))
        (self.folder / "node.xml").write_text(f'<system version="1"><cpu>{gpus}</cpu></system>')
        ran = self.run_command("import", "nccl-topology", "node.xml", "--name", "own", "--device", "H100-SXM-80GB")
        self.assertIn("only 12 of the 18 NVLinks", ran.stderr)


class Hosts(ClusterFile):
    def test_a_login_node_that_is_left_out_changes_no_price(self) -> None:
        prices = []
        for login in ("", ",login1"):
            self.read(f"SwitchName=l1 Nodes=gpu[01-04]{login}\nSwitchName=l2 Nodes=gpu[05-08]\n"
                      "SwitchName=l3 Nodes=gpu[09-11]\nSwitchName=l4 Nodes=gpu[12-14]\n"
                      "SwitchName=s1 Switches=l[1-4]\n", "dgx-h100", "--hosts", "gpu*")
            parts = json.loads(self.run_command("topology", "out.json", "--json").stdout)["parts"]
            self.assertIn("server", [line["type"] for line in parts["nodes"]])
            prices.append(parts["price_usd"])
        self.assertEqual(prices[0], prices[1])

    def test_a_pattern_matches_names_without_their_domain(self) -> None:
        self.read("SwitchName=s Nodes=n[1-4]-gpu.lab,n[1-2]-cpu.lab\n", "dgx-h100", "--hosts", "*-gpu")
        self.assertIn("32 x H100", self.run_command("topology", "out.json").stdout)

    def test_a_map_of_names_replaces_factory_descriptions(self) -> None:
        subnet = rails([4, 4])
        for device in subnet.devices:
            if device.kind == "H":
                device.mapped_name, device.description = device.description, FACTORY_NAME
        self.read(subnet.dump())
        self.assert_nodes(8)
        self.assert_warns()

    def test_sites_name_their_adapters_in_many_ways(self) -> None:
        for style in ("{0}/mlx5_{1}", "{0}", "{0}-ib{1}", "mlx5_{1} {0}", "{0}:HCA-{1}", "hall 2 {0} ibp{1}s0",
                      "{0}_mlx5_{1}", "{0}.example.org HCA-1", "{0}-{1}"):
            with self.subTest(style):
                self.read(rails([4, 4], describe=style.format).dump())
                self.assert_nodes(8)
                self.assertEqual(self.written["fabric"]["kind"], "rail_optimized")

    def test_other_hosts_routers_and_prompts_are_left_out(self) -> None:
        subnet = rails([4, 4])
        spines, others = subnet.devices[-2:], subnet.switches("other", 4)
        subnet.join(others, spines, 2)
        for i in range(100):
            subnet.host(f"cpu{i:03}", [others[i % 4]])
        for i in range(3):
            subnet.host(f"oss{i}", others)
        subnet.link(others[0], subnet.add("R", "gpu01 router"))
        subnet.link(spines[0], subnet.add("H", "Mellanox Technologies Aggregation Node"))
        self.read("[admin@ufm ~]$ sudo ibnetdiscover\n[sudo] password for admin:\n" + subnet.dump() + "[admin@ufm ~]$")
        self.assert_nodes(8)
        self.assert_warns("cpu000", "oss0")
        self.assert_parts("rail_optimized", 18, 128)

    def test_the_node_selects_among_generations(self) -> None:
        subnet = rails([4, 4])
        for i in range(12):
            subnet.host(f"gpu{i + 20}", subnet.devices[i % 2 * 8:i % 2 * 8 + 8], "4xHDR")
        self.read(subnet.dump())
        self.assert_nodes(8)
        self.read(subnet.dump(), "dgx-a100-80g")
        self.assert_nodes(12, 8, 200)

    def test_storage_ports_between_the_others_are_left_out(self) -> None:
        for speed in ("4xNDR", "4xHDR"):
            with self.subTest(speed):
                subnet = Subnet()
                leaves, storage = subnet.switches("leaf", 8), subnet.switches("storage", 1)
                subnet.join(leaves + storage, subnet.switches("spine", 2), 2)
                for i in range(4):
                    subnet.host(f"dgx{i}", leaves, "4xNDR",
                                lambda host, n: f"{host} mlx5_{(0, 3, 4, 5, 6, 9, 10, 11)[n]}")
                    subnet.host(f"dgx{i}", storage * 2, speed, lambda host, n: f"{host} mlx5_{(1, 7)[n]}")
                self.read(subnet.dump())
                self.assert_nodes(4)
                self.assertIn("mlx5_1, mlx5_7", self.messages)
                self.assert_parts("rail_optimized", 10, 64)

    def test_adapters_without_a_host_are_grouped_like_the_named_ones(self) -> None:
        self.read(rails([4, 4], describe=lambda host, n: f"{host} mlx5_{n}" if host in ("gpu01", "gpu05")
                        else FACTORY_NAME).dump())
        self.assert_nodes(8)
        self.assert_warns("48 adapters")

    def test_hosts_of_one_image_are_told_apart_by_their_adapters(self) -> None:
        self.read(rails([4, 4], describe="ubuntu mlx5_{1}".format).dump())
        self.assert_nodes(8)
        self.assert_parts("rail_optimized", 18, 128)

    def test_adapters_that_nothing_groups_are_refused(self) -> None:
        subnet = rails([4, 4], describe=lambda host, n: FACTORY_NAME)
        subnet.host("oss", subnet.devices[:4], "4xHDR")
        dump = subnet.dump()
        self.read(dump, code=3)
        self.assertIn("--node-name-map", self.messages)
        self.read(dump, "v100-16g-1x100")
        self.assert_nodes(64, 1)

    def test_another_node_than_that_of_the_topology_is_named(self) -> None:
        subnet = Subnet("MQM8700", 41)
        leaf = subnet.switches("leaf", 1)
        for i in range(4):
            subnet.host(f"gpu{i}", leaf * 4, "4xHDR")
        self.read(subnet.dump())
        self.assert_nodes(4, 4, 200)
        self.assert_warns("4 NICs of 200 Gb/s", "dgx-h100 has 8 NICs of 400 Gb/s")

    def test_many_hosts_with_half_of_the_links_are_not_faulty(self) -> None:
        subnet = rails([4, 4])
        for i in range(12):
            subnet.host(f"gpu{i + 20}", subnet.devices[:4])
        self.read(subnet.dump())
        self.assert_nodes(8)

    def test_the_user_chooses_if_no_host_is_like_the_node(self) -> None:
        subnet = Subnet()
        leaf = subnet.switches("leaf", 1)
        for i in range(34):
            subnet.host(f"n{i}", leaf * (2 if i < 4 else 1), "4xHDR" if i < 4 else "2xHDR")
        self.read(subnet.dump(), code=2)
        self.assertIn("--hosts", self.messages)
        self.read(subnet.dump(), "dgx-h100", "--hosts", "n[0-3]")
        self.assert_nodes(4, 2, 200)

    def test_the_list_of_ports_has_dual_port_adapters(self) -> None:
        subnet = Subnet("", 36)
        leaf = subnet.switches("leaf", 1)[0]
        for i in range(6):
            subnet.link(leaf, subnet.add("H", f"node{i} mlx4_0", 2), "4xEDR", 2)
        self.read(subnet.list_of_ports(), "v100-16g-1x100")
        self.assert_nodes(6, 2, 100)


class Speeds(ClusterFile):
    def test_an_unknown_speed_is_named_and_not_taken_from_other_hosts(self) -> None:
        for speed in ("4x???", "4xGDR", "??NDR"):
            with self.subTest(speed):
                subnet = rails([4, 4], speed=speed)
                subnet.host("ufm", subnet.devices[:1], "4xEDR")
                self.read(subnet.dump())
                self.assert_nodes(8)
                self.assert_warns(f'128 links have an unknown speed ("{speed}"')
                self.assertEqual(self.written["fabric"]["oversubscription"], 1)
        self.read(subnet.dump(), "dgx-h100", "--nic-bandwidth", "800 Gb/s")
        self.assert_nodes(8, 8, 800)

    def test_the_planes_of_xdr_are_one_port_and_one_switch(self) -> None:
        subnet = Subnet()
        boxes = [[subnet.add("S", f"MF0;sw{box}:Q3400_RA/U{plane + 1}", 149, 0x100 + box) for plane in range(4)]
                 for box in range(10)]
        for host in range(4):
            for rail in range(8):
                adapter = subnet.add("H", f"gpu{host} mlx5_{rail}", 4)
                for chip in boxes[rail]:
                    subnet.link(chip, adapter, "1xXDR")
        for plane in range(4):
            subnet.join([box[plane] for box in boxes[:8]], [box[plane] for box in boxes[8:]], 2, "1xXDR")
            subnet.link(boxes[0][plane], boxes[0][plane - 1], "1xXDR")
            subnet.link(boxes[0][plane], subnet.add("R", f"MF0;sw0:Q3400_RA/U{plane + 1}/RT"), "1xXDR")
        for text in (subnet.dump(), subnet.list_of_ports()):
            self.read(text, "dgx-b300")
            self.assert_nodes(4, 8, 800)
            self.assert_warns()
            self.assert_parts("rail_optimized", 10, 64)


class Shapes(ClusterFile):
    def test_a_short_unit_and_a_failed_uplink_leave_the_fabric_regular(self) -> None:
        subnet = rails([3, 4], spines=4, cables=1)
        leaf = subnet.devices[0]
        spine = leaf.links.pop()[0]
        self.read("\n".join(line for line in subnet.dump().splitlines()
                            if not line.startswith(f'[1]\t"S-{leaf.guid:016x}"[7]')))
        self.assert_nodes(7)
        self.assert_warns(f"leaf0 has 3 of 4 uplinks (too few to {spine.name[4:10]})")
        self.assert_parts("rail_optimized", 20, 56 + 64)
        self.assert_predicts(56)
        # The short unit comes last.
        self.assertEqual([(fault["leaf"], fault["uplinks"]) for fault in self.written["fabric"]["faults"]], [(8, 1)])

    def test_random_regular_fabrics_have_the_parts_of_their_file(self) -> None:
        draw = random.Random(1)
        for _ in range(16):
            count, per_leaf = draw.choice([1, 2, 4, 8]), draw.choice([4, 6, 8, 12, 16])
            nodes, spines = draw.randint(17, 22), draw.choice([6, 8])
            with self.subTest(rails=count, nics_per_leaf=per_leaf, nodes=nodes, spines=spines):
                subnet = Subnet(draw.choice(["MQM9700", ""]))
                leaves = subnet.switches("leaf", ((nodes * 8 // count - 1) // per_leaf + 1) * count)
                for node in range(nodes):
                    subnet.host(f"gpu{node}", [leaves[(node * 8 + nic) // count // per_leaf * count + nic % count]
                                               for nic in range(8)])
                subnet.join(leaves, subnet.switches("spine", spines), 1)
                draw.shuffle(subnet.devices)
                self.read(subnet.dump())
                self.assert_nodes(nodes)
                self.assert_parts("rail_optimized" if count > 1 else "fat_tree", len(leaves) + spines,
                                  8 * nodes + len(leaves) * spines)

    def test_rails_with_pods(self) -> None:
        for by_rail in (False, True):
            with self.subTest(by_rail=by_rail):
                subnet = Subnet()
                leaves, core = subnet.switches("leaf", 16), subnet.switches("core", 1)
                for i in range(8):
                    subnet.host(f"gpu{i}", leaves[i // 4 * 8:i // 4 * 8 + 8])
                for pod in range(2):
                    spines = subnet.switches(f"spine{pod}-", 4)
                    subnet.join(leaves[pod::2] if by_rail else leaves[8 * pod:8 * pod + 8], spines, 1)
                    subnet.join(spines, core, 8)
                subnet.join(subnet.switches("storage", 1), spines, 1)
                self.read(subnet.dump())
                self.assert_parts("rail_optimized", 16 + 8 + 1, 3 * 64)

    def test_a_node_on_two_leaves_with_split_ports(self) -> None:
        subnet = Subnet("", 81)
        leaves = subnet.switches("leaf", 4)
        for i in range(20):
            subnet.host(f"gpu{i}", [leaves[i // 10 * 2 + nic // 4] for nic in range(8)], "2xHDR")
        subnet.join(leaves, subnet.switches("spine", 2), 10, "4xHDR")
        self.read(subnet.dump(), "h100-8x100")
        self.assert_nodes(20, 8, 100)
        self.assert_parts("rail_optimized", 6, 160 + 80)

    def test_uplinks_keep_their_speed_if_two_ports_are_one_nic(self) -> None:
        subnet = Subnet()
        leaves = subnet.switches("leaf", 4)
        subnet.join(leaves, subnet.switches("spine", 2), 4)
        for host in range(8):
            subnet.host(f"gpu{host}", [leaves[host // 2]] * 16, "2xNDR")
        self.read(subnet.dump())
        self.assert_parts("fat_tree", 4 + 2, 8 * 16 + 4 * 2 * 4)

    def test_a_host_that_numbers_its_adapters_otherwise_is_not_missing(self) -> None:
        subnet = Subnet()
        leaves = subnet.switches("leaf", 8)
        subnet.join(leaves, subnet.switches("spine", 2), 2)
        for host in range(4):
            subnet.host(f"gpu{host}", leaves[::-1] if host == 2 else leaves)
        self.read(subnet.dump())
        self.assert_warns()

    def test_the_two_ports_of_a_nic_on_two_leaves_are_planes(self) -> None:
        subnet = Subnet("MQM8700", 41)
        leaves = subnet.switches("leaf", 16)
        for i in range(4):
            subnet.host(f"gpu{i}", leaves, "4xHDR")
        subnet.join(leaves, subnet.switches("spine", 4), 1, "4xHDR")
        self.read(subnet.dump())
        self.assert_nodes(4)
        self.assert_parts("rail_optimized", 20, 128)
        self.assert_predicts(32)

    def test_dumps_of_separate_rails_are_a_rail_only_fabric(self) -> None:
        text = ""
        for rail in range(8):
            subnet = Subnet(first_guid=0x1000 * (rail + 1))
            leaves = subnet.switches(f"rail{rail}-", 2)
            for i in range(4):
                subnet.link(leaves[i // 2], subnet.add("H", f"gpu{i} mlx5_{rail}"))
            subnet.join(leaves, subnet.switches(f"spine{rail}-", 1), 2)
            text += subnet.dump()
        self.read(text)
        self.assert_nodes(4)
        self.assert_parts("rail_only", 24, 64)
        self.assert_predicts(32)

    def test_trays_become_racks_on_four_rails(self) -> None:
        def racks(name: str, missing: int = -1) -> str:
            subnet = Subnet()
            leaves = subnet.switches("leaf", 8)
            for i in range(36):
                if i != missing:
                    subnet.host(name.format(i // 18, i % 18 + 1, i), leaves[i // 18 * 4:i // 18 * 4 + 4])
            subnet.join(leaves, subnet.switches("spine", 6), 3)
            return subnet.dump()
        for name in ("rack{0}-tray{1:02}", "node{2:03}"):
            self.read(racks(name), "gb200-nvl72")
            self.assert_nodes(2, 72)
            self.assert_warns()
            self.assert_parts("rail_optimized", 14, 288)
            self.read(racks(name, 3), "gb200-nvl72")
            self.assertEqual([group["node"]["gpus"] for group in self.written["node_groups"]], [72, 68])
            self.assert_parts("rail_optimized", 14, 284)
            self.assert_predicts(140)

    def test_unnamed_trays_stay_in_their_rack_when_a_leaf_is_down(self) -> None:
        subnet = Subnet()
        leaves = subnet.switches("leaf", 7)
        for i in range(36):
            subnet.host(f"rack{i // 18}-c{i % 18:02}", leaves[:3] if i < 18 else leaves[3:], "4xNDR",
                        ("{} HCA-{}" if i % 3 else FACTORY_NAME).format)
        subnet.join(leaves, subnet.switches("spine", 2), 9)
        self.read(subnet.dump(), "gb200-nvl72")
        self.assert_nodes(2, 72)
        self.assertEqual([fault["speed"] for fault in self.written["fabric"]["faults"]], [0] * 18)

    def test_a_switch_that_the_catalog_lacks_has_the_ports_of_the_file(self) -> None:
        self.read(rails([24, 24], 8, 3, "4xEDR", Subnet("Switch", 49)).dump(), "h100-8x100")
        self.assertEqual(self.written["network_hardware"]["switch_ports"], 48)
        self.assert_parts("rail_optimized", 24, 768)


class Slurm(ClusterFile):
    def test_spaces_quotes_and_prompts(self) -> None:
        self.read('user@login:~$ cat topology.conf\nSwitchName = a  Nodes = "gpu[1-2] gpu[3-4]"\n'
                  "switchname\t=b Nodes= gpu[5-8] # = spare\nSwitchName =top \\\n Switches = a,b\nuser@login:~$ ")
        self.assert_nodes(8)
        self.assert_parts("fat_tree", 3, 128)

    def test_a_leaf_that_no_switch_holds_is_a_unit_of_rails(self) -> None:
        self.read("SwitchName=su1 Nodes=dgx[01-31]\nSwitchName=su2 Nodes=dgx[33-64]\nSwitchName=top Switches=su[1-2]\n")
        self.assert_nodes(63)
        self.assert_parts("rail_optimized", 16 + 8, 504 + 512)
        self.read("SwitchName=su1 Nodes=dgx[01-31]\nSwitchName=su2 Nodes=dgx[33-64]\nSwitchName=su3 Nodes=dgx[65-94]\n"
                  "SwitchName=top Switches=su[1-3]\n")
        self.assert_parts("graph", 24 + 12, 93 * 8 + 24 * 32)

    def test_uplinks_are_sized_for_the_nodes_and_nics_that_remain(self) -> None:
        for leaves, topology in ((8, "a100-80g-4x200"), (9, "dgx-h100")):  # More leaves than NICs.
            self.read("".join(f"SwitchName=u{unit}r{rail} Nodes=gpu{unit}-[01-16]\n"
                              for unit in (0, 1) for rail in range(leaves))
                      + f"SwitchName=top Switches=u[0-1]r[0-{leaves - 1}]\n", topology)
            self.assertAlmostEqual(self.written["fabric"]["oversubscription"], 1)
        leaves_of_gpus = "".join(f"SwitchName=l{i} Nodes=gpu{i}-[1-4]\n" for i in range(4))
        others = "SwitchName=cpus Nodes=cpu[01-10]\n"
        self.read(leaves_of_gpus + others + "SwitchName=top Switches=l[0-3]\n", "dgx-h100", "--oversubscription", "2")
        self.assertAlmostEqual(self.written["fabric"]["oversubscription"], 2)
        self.read(leaves_of_gpus + others + "SwitchName=s0 Switches=l[0-1],cpus\nSwitchName=s1 Switches=l[2-3]\n"
                  "SwitchName=top Switches=s[0-1]\n", "dgx-h100", "--hosts", "gpu*")
        self.assertAlmostEqual(self.written["fabric"]["spine_oversubscription"], 1)

    def test_only_full_racks_keep_their_price(self) -> None:
        for last, server in ((36, "gb200-rack"), (34, None)):
            self.read(f"BlockName=b1 Nodes=n[01-18]\nBlockName=b2 Nodes=n[19-{last}]\n", "gb200")
            self.assertEqual(self.written.get("server"), server)

    def test_hosts_of_several_kinds_and_an_unknown_speed_are_named(self) -> None:
        self.read("SwitchName=a Nodes=gpu[1-4] LinkSpeed=NDR\nSwitchName=b Nodes=cpu[1-3]\nSwitchName=s Switches=a,b\n")
        self.assert_warns("gpu* (4)", "cpu* (3)", "--hosts", "LinkSpeed=NDR")

    def test_a_large_irregular_cluster_is_read_back(self) -> None:
        leaves = [f"SwitchName=l{i} Nodes=n[{16 * i}-{16 * i + 15 - i % 2}]\n" for i in range(200)]
        self.read("".join(leaves) + "SwitchName=s Switches=l[0-199]\n")
        self.assert_nodes(3100)
        self.assertEqual(self.written["fabric"]["kind"], "graph")
        self.assert_predicts(256)


if __name__ == "__main__":
    unittest.main()
