"""--vary and --networks resize what a changed value affects, and different GPUs get an owned cost."""
import csv
import json
import os
import pathlib
import re
import shlex
import subprocess
import tempfile
import unittest
from typing import Any

JOB = {"model": "smollm2-135m", "topology": "net.json", "stack": "megatron-core", "plan": {"zero_stage": 1}}
FIXED_PLAN = ["--tp", "1", "--pp", "1", "--cp", "1", "--mbs", "1", "--zero-stage", "1", "--effort", "0.01"]
QUOTES = {"switch_price": "35000 USD", "transceiver_price": "400 USD", "cable_price": "50 USD"}
OWNED = "owned_cost_per_trillion_tokens_usd"


def rails(nodes_per_leaf: int, **more: Any) -> dict[str, Any]:
    return {"kind": "rail_optimized", "nodes_per_leaf": nodes_per_leaf, **more}


class Comparisons(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.gpus = 0

    def write_cluster(self, file: str, **fields: Any) -> None:
        (self.folder / file).write_text(json.dumps({"name": file[:-5], "like": "dgx-h100", **fields}))

    def describe(self, gpus: int, **fields: Any) -> None:
        self.gpus = gpus
        self.write_cluster("net.json", **fields)
        training = {"global_batch_size": gpus, "seq_len": 1024}
        (self.folder / "job.json").write_text(json.dumps({**JOB, "num_gpus": gpus, "training": training}))

    def run_command(self, *arguments: str, code: int = 0) -> "subprocess.CompletedProcess[str]":
        ran = subprocess.run([os.environ["STEPCAST_BINARY"], *arguments], cwd=self.folder,
                             capture_output=True, text=True, check=False)
        self.assertEqual(ran.returncode, code, ran.stderr)
        return ran

    def text(self, *arguments: str) -> str:
        return " ".join(self.run_command(*arguments).stdout.split())

    def answer(self, *arguments: str) -> Any:
        return json.loads(self.run_command(*arguments, "--json").stdout)

    def rows(self, varied: str, *more: str) -> list[dict[str, Any]]:
        """Returns the rows of tune, which are buildable, after checking that search has the same networks. Each row
        gets the text of its notes."""
        answers = [self.answer(*command, "job.json", "--vary", varied, *more)
                   for command in (["tune"], ["search", *FIXED_PLAN])]
        tuned, searched = (answer["networks"]["candidates"] for answer in answers)
        for row in tuned:
            row["notes"] = " ".join(note["text"] for note in answers[0]["coded_notes"] if row["name"] in note["rows"])
        for key in "network_price_usd", "server_price_usd", "switches", "transceivers", "changes":
            self.assertEqual([row[key] for row in tuned], [row[key] for row in searched], key)
        self.assertNotIn("not buildable", " ".join(row.get("remarks", "") for row in tuned))
        return list(tuned)

    def assert_is_network(self, row: dict[str, Any], **fields: Any) -> None:
        """Checks a row against the topology that a user would write by hand."""
        self.write_cluster("by-hand.json", **fields)
        gear = self.answer("topology", "by-hand.json", "--gpus", str(self.gpus))["network_hardware"]
        self.assertEqual((row["switches"], row["transceivers"], row["network_price_usd"]),
                         (gear["switches"], gear["transceivers"], gear["assumed_purchase_usd"]))


def prices(rows: list[dict[str, Any]]) -> list[float]:
    return [row["network_price_usd"] for row in rows]


class NvlinkDomains(Comparisons):
    def test_the_same_nics_keep_the_same_network(self) -> None:
        dragonfly = {"kind": "dragonfly", "nodes_per_router": 2, "routers_per_group": 8,
                     "local_bandwidth": "800 Gb/s", "global_bandwidth": "3200 Gb/s"}
        for fabric in rails(8), {"kind": "fat_tree", "nodes_per_leaf": 4}, dragonfly, {"kind": "rail_only"}:
            with self.subTest(fabric):
                self.describe(256, fabric=fabric)
                rows = self.rows("nvlink_domain=8,16,64")
                for row in rows:
                    self.assertEqual(row["server_price_usd"], rows[0]["server_price_usd"])
                    self.assertEqual(row["network_price_usd"], rows[0]["network_price_usd"])
                self.assert_is_network(rows[-1], fabric=fabric)

    def test_nodes_that_are_named_by_number_are_not_regrouped(self) -> None:
        self.describe(32)
        for change in ('topology.fabric.faults=[{"node": 3, "nic": 7}]', "topology.node.nics=7",
                       'placement={"nodes": [0, 1, 40, 41]}'):
            with self.subTest(change):
                own, other = self.answer("tune", "job.json", "--set", change,
                                         "--vary", "nvlink_domain=8,16")["predictions"]
                self.assertNotIn("refused", own)
                self.assertIn("cannot regroup", other["refused"])

    def test_a_rack_keeps_its_network_in_smaller_nodes(self) -> None:
        self.describe(288, like="gb200-nvl72")
        small, rack = self.rows("nvlink_domain=8,72")
        self.assertEqual(small["network_price_usd"], rack["network_price_usd"])

    def test_idle_gpus_of_whole_nodes_are_paid_for(self) -> None:
        self.describe(128)
        even, odd = self.rows("nvlink_domain=64,72")
        self.assertAlmostEqual(odd["server_price_usd"] / even["server_price_usd"], 144 / 128)
        self.assertIn("Row 2: whole nodes are paid for, with 16 idle GPUs.",
                      self.text("tune", "job.json", "--vary", "nvlink_domain=64,72"))


class Leaves(Comparisons):
    def test_a_full_leaf_stays_full(self) -> None:
        self.describe(768)
        # With 3:1, a switch of 64 ports has 48 for NICs.
        self.assert_is_network(self.rows("oversubscription=1,3")[1], fabric=rails(48, oversubscription=3))
        self.assertIn("leaves have 48 NICs, not 32", self.text("tune", "job.json", "--vary", "oversubscription=1,3"))

    def test_a_leaf_keeps_a_size_that_is_small_or_set_or_enough_for_the_job(self) -> None:
        cases: list[tuple[int, int, list[str]]] = [
            (768, 8, []), (768, 32, ["--set", "topology.fabric.nodes_per_leaf=32"]), (512, 32, [])]
        for gpus, size, more in cases:
            self.describe(gpus, fabric=rails(size))
            self.assertEqual(self.rows("oversubscription=1,3", *more)[1]["changes"],
                             ["topology.fabric.oversubscription=3"])

    def test_a_leaf_that_no_longer_fits_shrinks(self) -> None:
        self.describe(768, fabric=rails(40, oversubscription=3))
        self.assert_is_network(self.rows("oversubscription=3,1")[1], fabric=rails(32))

    def test_a_leaf_without_a_size_is_filled_anew(self) -> None:
        self.describe(768)
        rows = self.rows("oversubscription=1,3", "--set", "topology.fabric.nodes_per_leaf=null")
        self.assert_is_network(rows[1], fabric=rails(48, oversubscription=3))

    def test_pods_and_uplinks_follow_the_leaves_and_stated_spines_are_dropped(self) -> None:
        tree = {"kind": "fat_tree", "nodes_per_leaf": 1, "uplinks": 8, "leaves_per_pod": 4}
        self.describe(192, fabric={**tree, "spines": 8}, network_hardware={"switch_ports": 16})
        # Two nodes at 4:1 would need 20 ports, so a leaf keeps its one node, and has 2 uplinks.
        self.assert_is_network(self.rows("oversubscription=1,4")[1], network_hardware={"switch_ports": 16},
                               fabric={**tree, "oversubscription": 4, "uplinks": 2})
        # On a switch with twice the ports, half as many leaves hold a pod's 32 NICs.
        self.assert_is_network(self.rows("topology.network_hardware.switch_ports=16,32")[1],
                               network_hardware={"switch_ports": 32},
                               fabric={**tree, "nodes_per_leaf": 2, "uplinks": 16, "leaves_per_pod": 2})

    def test_a_row_that_cannot_be_built_says_so(self) -> None:
        self.describe(528)
        for command in ["tune"], ["search", *FIXED_PLAN, "--csv", "rows.csv"]:
            text = self.text(*command, "job.json", "--vary", "nodes_per_leaf=32,33")
            self.assertRegex(text, r"2 nodes_per_leaf=33 .* not buildable Row 2 cannot be built as described\. "
                                   r"A leaf needs 66 ports .* fabric\.nodes_per_leaf = 32")
        rows = csv.DictReader((self.folder / "rows.csv").read_text().splitlines())
        self.assertEqual(["66 ports" in row["warnings"] for row in rows], [False, True])


class Switches(Comparisons):
    def test_quotes_scale_with_the_speed_and_servers_with_their_nics(self) -> None:
        nics = {"connectx-7": "1000 USD", "connectx-8": "1500 USD"}
        self.describe(512, server_purchase_price="200000 USD", network_hardware={**QUOTES, "prices": nics})
        slow, own, fast = self.rows("nic_bandwidth=200Gb/s,400Gb/s,800Gb/s")
        # 16 leaves and 8 spines have 1,024 cables.
        self.assertEqual(prices([slow, own, fast]), [factor * (24 * 35000 + 1024 * 850) for factor in (0.5, 1, 2)])
        self.assertEqual((own["server_price_usd"], fast["server_price_usd"]), (64 * 200000, 64 * (200000 + 8 * 500)))
        self.assertIn("scaled with the speed", self.text("tune", "job.json", "--vary", "nic_bandwidth=400G,800G"))

    def test_a_named_switch_stays_only_if_it_has_such_ports(self) -> None:
        self.describe(64, network_hardware={"switch": "qm9700", "switch_price": "1 USD"})
        slow, fast = self.rows("nic_bandwidth=200Gb/s,800Gb/s")
        self.assert_is_network(slow, node={"nic_bandwidth": "200 Gb/s"},
                               network_hardware={"switch": "qm9700", "switch_price": "1 USD"})
        self.assert_is_network(fast, node={"nic_bandwidth": "800 Gb/s"})
        self.assertIn("qm9700 has no ports of 800 Gb/s", fast["notes"])

    def test_links_between_routers_scale_with_the_nics(self) -> None:
        self.describe(256, network_hardware=QUOTES,
                      fabric={"kind": "dragonfly", "nodes_per_router": 4, "routers_per_group": 4,
                              "local_bandwidth": "3200 Gb/s", "global_bandwidth": "6400 Gb/s"})
        slow, own = prices(self.rows("nic_bandwidth=200Gb/s,400Gb/s"))
        self.assertEqual(2 * slow, own)

    def test_links_inside_data_centers_scale_with_the_nics(self) -> None:
        fabric = {"kind": "full_mesh", "nodes_per_pod": 1, "pod_bandwidth": "100 Gb/s"}
        self.describe(16, data_centers=[{"name": name, "num_nodes": 2, "fabric": fabric} for name in "ab"],
                      wan=[{"a": "a", "b": "b", "bandwidth": "400 Gb/s", "latency": "1 ms"}])
        slow = self.answer("tune", "job.json", "--vary", "nic_bandwidth=200G,400G")["networks"]["candidates"][0]
        self.assertIn("topology.data_centers.1.fabric.pod_bandwidth=50 Gb/s", slow["changes"])

    def test_two_planes_save_a_level_of_the_same_switch(self) -> None:
        self.describe(256, fabric=rails(8), network_hardware={**QUOTES, "switch_ports": 16})
        one, two = self.rows("planes=1,2")
        # Two levels of 16 ports connect 128 NICs. With 32 ports, each plane has 16 leaves and 8 spines.
        self.assertEqual((one["switches"], two["switches"]), (32 + 32 + 16, 2 * 24))
        self.assertEqual(two["network_price_usd"], 48 * 35000 + 1024 * 850 / 2)

    def test_two_planes_split_the_ports_of_the_catalogs_switch(self) -> None:
        self.describe(1024)
        self.assert_is_network(self.rows("planes=1,2")[1], fabric=rails(64, planes=2))

    def test_ethernet_has_the_radix_and_price_of_its_own_switch(self) -> None:
        ethernet = {"network_profile": "nccl-roce", "fabric": rails(64, routing="hashed", queue_pairs=16)}
        for hardware in {}, {"switch": "qm9700"}, {"switch_price": "1 USD"}:
            with self.subTest(hardware):
                self.describe(1024, network_hardware=hardware)
                own, other = self.rows("network=infiniband,ethernet")
                self.assert_is_network(own, network_hardware=hardware)
                self.assert_is_network(other, **ethernet)
                self.assertEqual("for another network" in other["notes"], bool(hardware))
        alone = self.run_command("predict", "job.json", "--network", "ethernet", "--json")
        self.assertIn("switch is for another network", " ".join(alone.stderr.split()))
        self.assertEqual(json.loads(alone.stdout)["simulated"]["step_time_s"], other["simulated"]["step_time_s"])

    def test_a_fabric_without_routing_has_the_switch_of_each_kind(self) -> None:
        quotes = {"qm9700": "1e6 USD", "tomahawk5": "2e6 USD", "sn5600": "3e6 USD"}
        self.describe(32, fabric={"kind": "single_switch"}, network_hardware={"prices": quotes})
        for kind, millions in ("ethernet", 2), ("adaptive-ethernet", 3):
            self.assertEqual([price // 1e6 for price in prices(self.rows(f"network=infiniband,{kind}"))], [1, millions])

    def test_a_switch_price_that_the_user_sets_is_kept_with_progress(self) -> None:
        self.describe(64)
        _, other = self.rows("network=infiniband,ethernet", "--set", "topology.network_hardware.switch_price=1e6 USD")
        self.assertGreater(other["network_price_usd"], 1e6 * other["switches"])
        self.assertIn("your switch_price is applied to another switch", other["notes"])

    def test_a_rail_of_ethernet_is_hashed_if_it_needs_two_levels(self) -> None:
        hashed: dict[str, Any] = {"routing": "hashed", "queue_pairs": 16}
        # A switch has 128 ports, so 129 nodes do not fit on one.
        for gpus in 1024, 1032:
            fabric = hashed if gpus > 1024 else {}
            self.describe(gpus, like="rail-only-dgx-h100", num_nodes=256)
            _, row = self.rows("network=infiniband,ethernet")
            self.assertEqual("topology.fabric.routing=hashed" in row["changes"], bool(fabric))
            self.assert_is_network(row, like="rail-only-dgx-h100", num_nodes=256, network_profile="nccl-roce",
                                   fabric={"kind": "rail_only", **fabric}, network_hardware={"switch": "tomahawk5"})

    def test_the_note_about_prices_follows_their_origins(self) -> None:
        def notes(**hardware: Any) -> str:
            self.describe(64, network_hardware=hardware)
            answer = self.answer("tune", "job.json", "--vary", "oversubscription=1,2")
            return " ".join(note["text"] for note in answer["coded_notes"])

        self.assertNotIn("Prices are", notes(**QUOTES))
        self.assertRegex(notes(prices={"qm9700": "1 USD"}), r"Prices are quoted for switches, (public|assumed)")
        # A switch that is not in the catalog has no public price.
        self.assertIn("Prices are assumed for switches, quoted for optics and cables.",
                      notes(switch_ports=96, transceiver_price="1 USD", cable_price="1 USD"))


class Reproduction(Comparisons):
    def test_the_printed_command_and_the_saved_file_have_the_chosen_network(self) -> None:
        self.describe(768, price_per_gpu_hour="0 USD/h", network_hardware=QUOTES)
        question = ["job.json", "--set", "topology.fabric.nodes_per_leaf=16", "--vary", "nvlink_domain=32",
                    "--vary", "nic_bandwidth=100Gb/s,200Gb/s", "--vary", "planes=2"]
        text = self.run_command("tune", *question).stdout.replace("\\\n", "")
        command, = re.findall(r"^Predict it: stepcast (.*)", text, re.M)
        for compare, predict in ((["tune"], shlex.split(command)),
                                 (["search", *FIXED_PLAN, "-o", "best.json"], ["predict", "best.json"])):
            networks = self.answer(*compare, *question)["networks"]
            row, step = networks["candidates"][networks["chosen"]], self.answer(*predict)
            self.assertEqual(step["simulated"]["step_time_s"], row["simulated"]["step_time_s"])
            self.assertAlmostEqual(step["per_trillion_tokens"]["owned_cost_usd"] / row[OWNED], 1)

    def test_leaves_that_a_flag_has_resized_still_follow(self) -> None:
        self.describe(1536)
        rows = self.answer("search", "job.json", *FIXED_PLAN, "--network", "ethernet",
                           "--vary", "oversubscription=1,3")["networks"]["candidates"]
        self.assertIn("topology.fabric.nodes_per_leaf=96", rows[1]["changes"])


class DifferentGpus(Comparisons):
    CLUSTERS = "gb200-nvl72", "dgx-b200"

    def owned_costs(self) -> list[float]:
        """Returns what predict reports for each cluster if it has no rent."""
        self.describe(128)
        return [self.answer("predict", "job.json", "--set", f"topology={name}", "--set",
                            "topology.price_per_gpu_hour=0 USD/h")["per_trillion_tokens"]["owned_cost_usd"]
                for name in self.CLUSTERS]

    def test_tune_shows_the_owned_cost_beside_time_and_rent(self) -> None:
        costs = self.owned_costs()
        question = ["tune", "job.json", "--vary", "topology=" + ",".join(self.CLUSTERS)]
        tuning = self.answer(*question)
        for rows in tuning["predictions"], tuning["networks"]["candidates"]:
            for row, cost in zip(rows, costs):
                self.assertAlmostEqual(row[OWNED] / cost, 1)
        self.assertRegex(self.text(*question),
                         rf"rent vs best owned cost .* Row {costs.index(min(costs)) + 1} has the lowest owned cost")

    def test_a_cluster_without_a_purchase_price_has_no_owned_cost(self) -> None:
        self.describe(128, node={"host_power": "3000 W"})
        tuning = self.answer("tune", "job.json", "--vary", f"topology=../{self.folder.name}/net.json,dgx-b200")
        self.assertEqual([OWNED in row for row in tuning["predictions"]], [False, True])
        self.assertNotIn("networks", tuning)
        error = self.run_command("search", "job.json", "--topologies", "net.json,dgx-b200", code=3).stderr
        self.assertIn("--tokens", error)

    def test_search_ranks_by_owned_cost_and_shows_it_beside_rents(self) -> None:
        self.describe(128)
        question = ["search", "job.json", *FIXED_PLAN, "--topologies", ",".join(self.CLUSTERS), "--csv", "rows.csv"]

        def costs_in_table(name: str) -> dict[str, float]:
            rows = csv.DictReader((self.folder / "rows.csv").read_text().splitlines())
            return {row[name].removeprefix("topology="): round(float(row[OWNED])) for row in rows}

        networks = self.answer(*question)["networks"]
        costs = {row["label"]: round(row[OWNED]) for row in networks["candidates"]}
        self.assertEqual(networks["candidates"][networks["chosen"]]["label"], min(costs, key=costs.__getitem__))
        self.assertEqual(costs_in_table("network"), costs)
        self.assertRegex(self.text(*question), r"cluster step network servers USD/1 T tokens .* with 16 idle GPUs")
        rented = self.answer(*question, "--tokens", "1T")["plans"]
        self.assertEqual({row["topology"]: round(row[OWNED]) for row in rented}, costs)
        self.assertEqual(costs_in_table("topology"), costs)
        self.assertRegex(self.text(*question, "--tokens", "1T", "--verbose"),
                         r"Owned cost of 1 T tokens: [\d.]+ k? ?USD on 128 x G?B200, [\d.]+ k? ?USD on 128 x G?B200")


if __name__ == "__main__":
    unittest.main()
