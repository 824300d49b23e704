"""A cluster's name means the same in every command, and an owned cluster has a cost in each."""
import json
import os
import pathlib
import shlex
import shutil
import subprocess
import tempfile
import unittest
from typing import Any

PROGRAM = os.environ["STEPCAST_BINARY"]
MODEL = "--model smollm2-135m --seq-len 256"
CONFIG = """model_name_or_path: HuggingFaceTB/SmolLM2-135M
stage: sft
finetuning_type: lora
cutoff_len: 256
per_device_train_batch_size: 1
fp16: true
"""
OWNED = {"name": "hall", "device": "H200-SXM-141GB", "num_nodes": 2, "network_profile": "nccl-ib",
         "node": {"gpus": 8, "intra": "nvswitch", "intra_bandwidth": "450 GB/s", "nics": 8,
                  "nic_bandwidth": "400 Gb/s", "host_power": "3000 W"},
         "fabric": {"kind": "fat_tree", "nodes_per_leaf": 1},
         "server_purchase_price": "290000 USD", "electricity_price": "0.12 USD/kWh"}
SITES = {"wan": [{"a": "e", "b": "w", "bandwidth": "800 Gb/s"}],
         "data_centers": [{"name": "e", "num_nodes": 1}, {"name": "w", "num_nodes": 1, "like": "dgx-h200"}]}
THIN = {"kind": "fat_tree", "nodes_per_leaf": 1, "oversubscription": 32}


class Commands(unittest.TestCase):
    def setUp(self) -> None:
        self.folder = pathlib.Path(tempfile.mkdtemp())
        self.addCleanup(shutil.rmtree, self.folder)
        (self.folder / "sft.yaml").write_text(CONFIG)

    def text(self, command: str) -> str:
        done = subprocess.run([PROGRAM, *shlex.split(command)], cwd=self.folder, capture_output=True, text=True,
                              env={**os.environ, "XDG_CACHE_HOME": str(self.folder)})
        self.assertEqual(done.returncode, 0, f"{command}\n{done.stderr}")
        return " ".join(done.stdout.split())

    def json(self, command: str) -> Any:
        return json.loads(self.text(command + " --json"))


class ClusterNames(Commands):
    def test_an_error_names_the_argument_at_fault(self) -> None:
        with self.assertRaisesRegex(AssertionError, "--gpus-per-node: the compared"):
            self.text(f"search {MODEL} --topologies dgx-h100,aws-p5 --gpus 16 --gpus-per-node 4")
        with self.assertRaisesRegex(AssertionError, "\n.*misspelled"):
            self.text("compare gpt-22b-8xa100-full misspelled")

    def test_a_script_finds_a_local_megatron_data_set_from_any_folder(self) -> None:
        (self.folder / "corpus.idx").touch()
        self.assertIn(f"--data-path '{self.folder.resolve()}/corpus'",
                      self.text("export megatron-lm gpt-22b-8xa100-full --dataset corpus"))

    def test_a_field_is_not_varied_under_two_names(self) -> None:
        with self.assertRaisesRegex(AssertionError, "varied twice"):
            self.text("tune gpt-22b-8xa100-full --vary oversubscription=1,2 --vary topology.fabric.oversubscription=4")

    def test_every_command_takes_the_same_gpus(self) -> None:
        for name, gpus, label in (("4x3090", 4, "RTX 3090"), ("4090x2", 2, "RTX 4090"), ("t4", 1, "T4"),
                                  ("a40", 1, "A40"), ("t4 --gpus 8", 8, "T4"), ("h100", 8, "H100")):
            self.text(f"import auto sft.yaml --topology {name} -o run.json")
            for command in (f"predict {MODEL} --topology {name} --mbs 1", f"memory {MODEL} --topology={name} --mbs 1",
                            f"search {MODEL} --topology {name} --tp 1 --pp 1 --mbs 1 --cp 1",
                            "memory run.json"):
                with self.subTest(command):
                    self.assertIn(f" {gpus} x {label}", self.text(command))

    def test_a_server_is_repeated_beside_other_settings(self) -> None:
        for name in ("16x4090", "4090 --gpus 16 --set plan.zero_stage=0", "4090 --gpus 16 --nic-bandwidth 25Gb/s"):
            self.assertIn(" 16 x RTX 4090", self.text(f"memory {MODEL} --mbs 1 --topology {name}"))

    def test_commands_about_a_cluster_take_them_too(self) -> None:
        self.assertEqual(self.text("topology t4"), self.text("topology t4-1"))
        self.assertEqual(self.text("topology 16xh100"), self.text("topology dgx-h100 --gpus 16"))
        self.assertEqual(self.text("collective 4x3090 --max 1KiB"),
                         self.text("collective rtx3090-8 --gpus 4 --max 1KiB"))
        answer = self.text(f"search {MODEL} --topologies 4x3090,2x4090 --tokens 10B --deadline 30d")
        self.assertIn("4 x RTX 3090", answer)
        self.assertIn("2 x RTX 4090", answer)

    def test_a_mesh_may_shrink_to_one_gpu(self) -> None:
        self.assertIn("1 GPU per node", self.text("topology mi300x-8x400 --gpus-per-node 1"))

    def test_nodes_may_have_fewer_gpus(self) -> None:
        for gpu in ("a10", "4090", "h100"):
            flags = f"--topology {gpu} --gpus-per-node 1"
            self.text(f"import auto sft.yaml {flags} --gpus 2 -o run.json")
            for command in (f"predict {MODEL} {flags} --nodes 2", f"predict {MODEL} --topology 1x{gpu} --nodes 2",
                            "predict run.json"):
                with self.subTest(command):
                    self.assertIn("placement", self.text(command + " --verbose"), "only several nodes have one")


class OwnTopologies(Commands):
    def write(self, topology: Any) -> None:
        (self.folder / "own.json").write_text(json.dumps(topology))

    def errors(self, topology: Any) -> str:
        self.write(topology)
        done = subprocess.run([PROGRAM, "check", "own.json"], cwd=self.folder, capture_output=True, text=True)
        self.assertNotEqual(done.returncode, 0)
        return done.stderr

    def test_all_errors_come_at_once_with_a_valid_file(self) -> None:
        errors = self.errors({"name": "pod", "nics_per_node": 8, "color": 1, "owner": 2, "node": {"device": "H100"},
                              "fabric": {"kind": "fat_tree", "switch_ports": 64, "oversubscription": 0}})
        for part in ("use node.nics", "node.device: unknown key; move it", "use network_hardware.switch_ports",
                     "fabric.oversubscription = 0", "owner: unknown key"):
            self.assertIn(part, errors)
        self.assertEqual(errors.count("known here"), 1)
        self.write(json.loads(errors.split("a minimal valid topology: ")[1]))
        self.assertIn("16 x H100", self.text(f"predict {MODEL} --topology own.json --nodes 2 --mbs 1"))

    def test_an_assumed_host_power_is_reported(self) -> None:
        self.write({"like": "dgx-h100", "num_nodes": 1, "node": {"host_power": None}})
        self.assertIn("assumed_host_power", self.text(f"predict {MODEL} --topology own.json --mbs 1 --json"))
        view = self.text("topology own.json")
        self.assertIn("10.5 kW at peak", view)  # 8 x 700 W x 1.5, at a PUE of 1.25
        self.assertIn("host_power is assumed", view)
        self.assertIn("assumed_host_power", self.text("topology own.json --json --report own.html"))
        self.assertIn("host_power is assumed", (self.folder / "own.html").read_text())

    def test_sites_can_be_like_shipped_clusters(self) -> None:
        def sites(east: Any, west: Any) -> Any:
            return {"name": "two", "wan": [{"a": "e", "b": "w", "bandwidth": "800 Gb/s"}],
                    "data_centers": [{"name": "e", "num_nodes": 1, **east}, {"name": "w", "num_nodes": 1, **west}]}

        h100 = {"like": "dgx-h100"}
        self.write({**h100, **sites({}, {"fabric": {"kind": "rail_optimized", "nodes_per_leaf": 32}})})
        view = self.text("topology own.json")
        self.assertIn("16 x H100", view)
        self.write(sites(h100, h100))
        self.assertEqual(self.text("topology own.json"), view)
        self.write(sites(h100, {"like": "dgx-h200"}))
        for change in ("", "--set topology.wan[0].latency=1ms"):
            self.assertIn("8 x H200", self.text(f"predict {MODEL} --topology own.json --gpus 16 --mbs 1 {change}"))
        self.assertIn("all sites share one", self.errors(sites(h100, {"like": "aws-p5"})))
        self.assertIn("refer to itself", self.errors(sites(h100, {"like": "own.json"})))

    def step(self, flags: str) -> float:
        step = self.json(f"predict {MODEL} --mbs 1 --tp 1 --pp 1 --zero-stage 1 {flags}")
        return float(step["simulated"]["step_time_s"])

    def test_sites_without_like_have_the_top_level_nodes(self) -> None:
        for base in ({}, {"like": "dgx-h100"}):
            self.write({**base, **SITES, "device": "H800-SXM-80GB", "device_profile": None, "num_nodes": 2,
                        "node": {"gpus": 4, "nics": 4}})
            self.assertIn("4 x H800-SXM-80GB and 8 x H200", self.text("topology own.json"))
            self.assertIn("8 x H200", self.text(f"predict {MODEL} --topology own.json --nodes 2 --mbs 1"))

    def test_racks_with_a_rail_per_nic_can_be_shown(self) -> None:
        self.write({"like": "gb200-nvl72", "num_nodes": 2, "fabric": {"kind": "rail_only"}})
        self.assertIn("route from GPU 0 to GPU 75", self.text("topology own.json --report own.html"))

    def test_sites_can_be_set_and_frozen(self) -> None:
        self.write({"like": "dgx-h100", **SITES})
        sets = " ".join(f"--set 'topology.{key}={json.dumps(value)}'" for key, value in SITES.items())
        for topology in ("own.json", f"dgx-h100 {sets}"):
            step = self.step(f"--gpus 16 --topology {topology} --freeze frozen.json")
            self.assertEqual(step, self.step("--gpus 16 --topology own.json"))
            self.assertEqual(step, self.json("predict frozen.json")["simulated"]["step_time_s"])
            self.assertIn("dgx-h200.json", str(json.loads((self.folder / "frozen.json").read_text())["quote"]))
            (self.folder / "frozen.json").unlink()

    def test_the_nics_of_another_site_do_not_size_the_uplinks(self) -> None:
        east = {"like": "dgx-a100", "name": "e", "num_nodes": 2, "fabric": THIN}
        self.write(east)
        alone = self.step("--topology own.json --gpus 16")
        for west in ("dgx-h200", "gb200-nvl72"):
            self.write({**SITES, "data_centers": [east, {"like": west, "name": "w", "num_nodes": 1}]})
            self.assertAlmostEqual(self.step("--topology own.json --gpus 16") / alone, 1, 3)

    def test_slow_nics_do_not_slow_the_uplinks(self) -> None:
        self.write({"like": "dgx-h100", "num_nodes": 2, "fabric": THIN})
        flags = "--topology own.json --gpus 16"
        self.assertLess(self.step(f"{flags} --slow 'nic 0 = 2' --slow 'nic 1 = 2'"), 1.01 * self.step(flags))

    def test_asynchronous_servers_take_their_replicas_from_the_gpus(self) -> None:
        flags = f"predict {MODEL} --topology dgx-h100 --gpus 16 --mbs 1 --tp 1 --pp 1 --zero-stage 0"
        flags += " --set plan.servers.count=1 --set plan.servers.wait=false"
        self.assertEqual(self.json(flags)["simulated"]["step_time_s"],
                         self.json(flags + " --dp 16")["simulated"]["step_time_s"])

    def test_a_smaller_node_keeps_the_nics_of_its_gpus(self) -> None:
        steps = []
        for nics, speed in ((32, "10 Gb/s"), (8, "40 Gb/s")):
            self.write({"like": "dgx-h100", "node": {"nics": nics, "nic_bandwidth": speed},
                        "fabric": {"kind": "single_switch"}})
            steps.append(self.step("--topology own.json --nodes 2 --gpus-per-node 4"))
        self.assertAlmostEqual(steps[0] / steps[1], 1, 2)

    def test_repeated_servers_get_a_nic_of_the_named_network(self) -> None:
        flags = "--topology l40s --nodes 2 --network infiniband"
        self.assertEqual(self.step(flags), self.step(f"{flags} --set topology.node.nic_bandwidth=100Gb/s"))
        self.assertLess(self.step(flags), self.step(f"{flags} --set topology.node.nic_bandwidth=10Gb/s"))

    def test_any_server_can_be_repeated(self) -> None:
        self.write({"like": "dgx-h100", "num_nodes": 1, "fabric": None})
        for name, nodes, gpus in (("l40s", 2, 16), ("4090", 2, 16), ("own.json", 2, 16), ("rtx4090-1", 128, 128),
                                  ("t4", 3, 12)):
            with self.subTest(name):
                self.assertIn(f" {gpus} x ", self.text(f"memory {MODEL} --topology {name} --nodes {nodes} --mbs 1"))


class OwnedClusters(Commands):
    def test_every_command_has_the_cost_by_which_networks_are_ranked(self) -> None:
        job = {"model": "smollm2-135m", "topology": OWNED, "num_gpus": 16, "stack": "megatron-core", "plan": {},
               "training": {"global_batch_size": 16, "seq_len": 256}}
        (self.folder / "job.json").write_text(json.dumps(job))
        (self.folder / "study.json").write_text('{"scenario": "job.json", "vary": {"num_gpus": [16]}}')
        step = self.json("predict job.json")
        cost = step["per_trillion_tokens"]["owned_cost_usd"]
        ranked = self.json("tune job.json --vary oversubscription=1,2")
        self.assertIn(f'"owned_cost_per_trillion_tokens_usd": {str(cost)[:6]}', json.dumps(ranked))
        # The servers alone cost 580,000 USD, which over 4 years is 16.6 USD an hour before interest.
        hourly = 3600 * step["owned_cost_per_step_usd"] / step["expected_step_time_s"]
        self.assertTrue(16.6 < hourly < 2 * 16.6, hourly)
        for command in ("predict job.json", "predict job.json --tokens 1B --verbose --report job.html",
                        "search job.json --tp 1 --pp 1 --cp 1", "search study.json --workers 1",
                        "tune job.json --vary plan.zero_stage=0,1"):
            with self.subTest(command):
                answer = self.text(command)
                self.assertIn("owned", answer)
                self.assertNotIn(" 0.00 USD", answer)
        page = (self.folder / "job.html").read_text()
        self.assertIn("owned cost", page)
        self.assertNotIn(">0.00 USD", page)
        choice = self.json("search job.json --tokens 10B --deadline 9d --gpus 16")
        self.assertEqual(choice["offers"][0]["term"], "owned")

    def test_the_owned_cost_includes_the_electricity_of_the_network_once(self) -> None:
        def hourly(watts: int, stated: dict[str, str]) -> float:
            switch = {"name": "own", "type": "switch", "network": "infiniband", "cages": 64, "price": "9000 USD",
                      "ports": [{"speed": "400 Gb/s", "count": 64}], "power": f"{watts} W"}
            cluster = {"name": "own", "like": "dgx-h100", "num_nodes": 2, "price_per_gpu_hour": "0 USD/h",
                       "electricity_price": "0.2 USD/kWh", "power_usage_effectiveness": 1.5,
                       "fabric": {"kind": "fat_tree", "nodes_per_leaf": 4},
                       "network_hardware": {"parts": [switch], "switch": "own", **stated}}
            job = {"model": "smollm2-135m", "topology": "own.json", "num_gpus": 16, "stack": "megatron-core",
                   "plan": {}, "training": {"global_batch_size": 16, "seq_len": 256}}
            (self.folder / "own.json").write_text(json.dumps(cluster))
            (self.folder / "job.json").write_text(json.dumps(job))
            step = self.json("predict job.json")
            steps = 3600 / step["expected_step_time_s"]
            self.assertAlmostEqual(self.json("topology own.json")["owned_cost_usd_per_h"],
                                   steps * (step["owned_cost_per_step_usd"] - step["electricity_per_step_usd"]), 5)
            row = self.json("tune job.json --vary oversubscription=1,2")["networks"]["candidates"][0]
            self.assertAlmostEqual(
                row["owned_cost_per_trillion_tokens_usd"] / step["per_trillion_tokens"]["owned_cost_usd"], 1)
            return float(steps * step["owned_cost_per_step_usd"])

        # The only switch draws 10 kW more, which at a PUE of 1.5 cost 3 USD an hour.
        frugal = hourly(1000, {})
        self.assertAlmostEqual(hourly(11000, {}) - frugal, 3, 5)
        self.assertAlmostEqual(hourly(1000, {"switch_power": "11000 W"}) - frugal, 3, 5)


if __name__ == "__main__":
    unittest.main()
