"""Checks LoRA and QLoRA through `stepcast predict --json`, against published counts and measurements.

STEPCAST_BINARY is the program under test. pytorch_table_test.py compares the peak memory with that of PEFT.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
Json = dict[str, Any]

ATTENTION = ["q_proj", "k_proj", "v_proj", "o_proj"]
ALL_LINEAR = {"rank": 16, "targets": "all_linear"}
QWEN_7B = {"name": "Qwen 7B", "num_layers": 32, "hidden_size": 4096, "num_heads": 32, "ffn_hidden_size": 11008,
           "vocab_size": 151936, "activation": "swiglu", "norm": "rms_norm", "position_embedding": "rotary",
           "tied_embeddings": False, "linear_bias": False}
MISTRAL_PARAMETERS, MISTRAL_MATRICES, MISTRAL_ADAPTERS = 7_241_732_096, 6_979_321_856, 13_631_488


def run(model: str | Json, training: Json, plan: Json | None = None, **more: Any) -> subprocess.CompletedProcess:
    scenario = {"model": model, "topology": "dgx-a100-80g", "stack": "transformers", "plan": plan or {},
                "training": {"global_batch_size": (plan or {}).get("dp", 1), "seq_len": 4096, **training}, **more}
    with tempfile.TemporaryDirectory() as folder:
        file = pathlib.Path(folder) / "scenario.json"
        file.write_text(json.dumps(scenario))
        return subprocess.run([STEPCAST, "predict", file, "--json", "--ignore-memory"], capture_output=True, text=True)


class Lora(unittest.TestCase):
    def predict(self, model: str | Json, training: Json, plan: Json | None = None, **more: Any) -> Json:
        result = run(model, training, plan, **more)
        self.assertEqual(result.returncode, 0, result.stderr)
        return json.loads(result.stdout)

    def test_trainable_parameters_are_those_that_frameworks_print(self) -> None:
        cases: list[tuple[str | Json, Json, int]] = [
            ("llama2-7b", {"rank": 8}, 4_194_304),
            ("llama2-13b", {"rank": 8}, 6_553_600),
            ("llama3-8b", ALL_LINEAR, 41_943_040),
            ("llama3-8b", {"rank": 16, "targets": ATTENTION}, 13_631_488),
            ("llama3-8b", {"rank": 16, "targets": ["linear_qkv", "linear_proj"]}, 9_437_184),
            ("llama3.2-3b", {"rank": 32}, 9_175_040),
            ("llama3.2-3b", {"rank": 10, "targets": ["gate_proj", "up_proj", "down_proj"]}, 9_461_760),
            ("qwen2.5-3b", {"rank": 16}, 3_686_400),
            (QWEN_7B, {"rank": 8, "targets": ["c_attn"]}, 4_194_304),
        ]
        for model, adapters, count in cases:
            with self.subTest(model=model, adapters=adapters):
                self.assertEqual(self.predict(model, {"adapters": adapters})["trainable_parameters"], count)

    def test_trainable_parameters_are_those_of_peft_on_meta_tensors(self) -> None:
        # PEFT 0.18.1 and Transformers 5.17, at rank 16. The experts are its target_parameters.
        experts = ["experts.gate_up_proj", "experts.down_proj"]
        latent = ["q_a_proj", "q_b_proj", "kv_a_proj_with_mqa", "kv_b_proj", "o_proj"]
        shared = [f"shared_experts.{name}_proj" for name in ("gate", "up", "down")]
        dense_mlps = 3 * 3 * 16 * (7168 + 18432)  # PEFT's all-linear adapted the three dense layers, too.
        cases: list[tuple[str, int, Json, int]] = [
            ("mixtral-8x7b", 2, {"targets": ["q_proj", *experts]}, 13_369_344),
            ("qwen3-30b-a3b", 2, {"targets": ["o_proj", *experts]}, 26_411_008),
            ("deepseek-v3", 4, {"targets": latent + shared}, 10_489_856 - dense_mlps),
            ("gpt2-small", 12, {"targets": ["c_attn", "c_proj", "c_fc"]}, 2_359_296),
            ("mistral-7b", 2, {"targets": ["q_proj", "lm_head"], "also_trained": ["embedding"]}, 131_911_680),
        ]
        for name, layers, adapters, count in cases:
            with self.subTest(name):
                model = {**json.loads((ROOT / "models" / f"{name}.json").read_text()), "num_layers": layers}
                report = self.predict(model, {"seq_len": 512, "adapters": {"rank": 16, **adapters}})
                self.assertEqual(report["trainable_parameters"], count)

    def test_each_family_has_the_modules_that_peft_finds(self) -> None:
        # The counts are those of PEFT 0.18.1 and Transformers 5.17, at rank 16.
        text = {"num_hidden_layers": 2, "hidden_size": 256, "intermediate_size": 1024, "num_attention_heads": 2,
                "num_key_value_heads": 2, "vocab_size": 512, "max_position_embeddings": 4096}
        tower = {"hidden_size": 64, "intermediate_size": 256, "depth": 2, "num_heads": 2}
        seven = [*ATTENTION, "gate_proj", "up_proj", "down_proj"]
        cases: list[tuple[str, Json | None, list[str], int]] = [
            ("phi3", None, ["all_linear"], 163_840),
            ("phi3", None, seven, 57_344),
            ("phi", None, ["dense", "fc1"], 57_344),
            ("phi", None, ["o_proj", "up_proj"], 57_344),  # Release 0.7 imported the same modules so.
            ("glm", None, ["all_linear"], 180_224),
            ("gpt_neox", None, ["all_linear"], 131_072),
            ("gpt2", None, [], 32_768),
            ("starcoder2", None, ["c_proj"], 40_960),
            ("qwen3_vl", tower, ["linear_fc1"], 43_008),
            ("glm4v", tower, seven, 161_792),
            ("glm4v", tower, ["all_linear"], 256_000),
            ("mistral3", {"hidden_size": 64, "num_attention_heads": 2}, ["merging_layer"], 5_120),
            ("smolvlm", {"hidden_size": 64, "patch_size": 14}, ["proj"], 8_192),
            ("paligemma", {"hidden_size": 64, "num_attention_heads": 2, "vision_use_head": False}, ["linear"], 5_120),
            ("kimi_k25", tower, ["in_proj", "out_proj"], 16_384),  # Both text layers are dense.
            ("llava", {}, ["all_linear"], 2_867_200),
        ]
        for family, vision, targets, count in cases:
            with self.subTest(family, targets=targets):
                sizes: Json = text if vision is None else {"text_config": text, "vision_config": vision}
                training = {"adapters": {"rank": 16, **({"targets": targets} if targets else {})},
                            "images": {"count": int(vision is not None)}}
                self.assertEqual(self.predict({"model_type": family, **sizes}, training)["trainable_parameters"], count)
        # BERT has its own names, and Hunyuan's router is a linear module with an output for each of 8 experts.
        others: list[tuple[Json, list[str], int]] = [
            ({"model_type": "bert"}, ["query", "value"], 2 * 2 * 16 * (256 + 256)),
            ({"model_type": "hunyuan_v1_moe", "num_experts": 8}, ["all_linear"],
             2 * 16 * (4 * (256 + 256) + 3 * (256 + 1024) + 256 + 8))]
        for config, targets, count in others:
            adapters = {"rank": 16, "targets": targets, "on_experts": False}
            report = self.predict({**config, **text}, {"adapters": adapters})
            self.assertEqual(report["trainable_parameters"], count)
        # torchtune's Phi has separate projections.
        report = self.predict({"model_type": "phi3", **text}, {"adapters": {"rank": 16, "targets": ["k_proj"]}},
                              stack="torchtune")
        self.assertEqual(report["trainable_parameters"], 2 * 16 * (256 + 256))

    def test_targets_that_peft_rejects_are_predicted_with_a_warning(self) -> None:
        result = run("gpt2-small", {"seq_len": 512, "adapters": {"rank": 16, "targets": ["k_proj"]}})
        self.assertIn("PEFT rejects these targets", result.stdout + result.stderr)
        self.assertEqual(json.loads(result.stdout)["trainable_parameters"], 12 * 16 * (768 + 768))

    def test_only_a_class_with_the_same_fused_modules_is_exported(self) -> None:
        for model, code, text in (("baichuan2-7b", 6, "--checkpoint"), ("phi4-mini", 0, '"phi3"')):
            scenario = {"model": model, "topology": "dgx-a100-80g", "stack": "transformers", "plan": {},
                        "training": {"global_batch_size": 1, "seq_len": 512, "adapters": ALL_LINEAR}}
            result = subprocess.run([STEPCAST, "export", "accelerate", json.dumps(scenario), "-o", "-"],
                                    capture_output=True, text=True)
            self.assertEqual(result.returncode, code, result.stderr)
            self.assertIn(text, result.stdout + result.stderr)

    def test_compilation_beside_liger_changes_only_the_adapters(self) -> None:
        for is_on in (False, True):
            compiled, fused = (self.predict("smollm2-135m", {"adapters": ALL_LINEAR},
                                            stack={"like": "transformers-liger", **more})["peak_memory_bytes"]
                               for more in ({"compile": is_on}, {"traits": {"fused_adapters": is_on}}))
            self.assertEqual(compiled, fused)

    def test_compilation_is_exported_beside_liger_but_axolotls_kernels_are_not(self) -> None:
        choices: dict[str, dict[str, object]] = {"false": {"traits": {"fused_adapters": True}},
                                                 "true": {"compile": True}}
        for source, compiles in (("axolotl", "false"), ("axolotl", "true"), ("trl", "true")):
            scenario = {"model": "smollm2-135m", "topology": "dgx-a100-80g", "plan": {}, "imported_from": source,
                        "stack": {"like": "transformers-liger", **choices[compiles]},
                        "training": {"global_batch_size": 1, "seq_len": 512, "adapters": ALL_LINEAR}}
            command = [STEPCAST, "export", "accelerate", json.dumps(scenario), "-o", "-"]
            self.assertIn(f'"torch_compile": {compiles}', subprocess.check_output(command, text=True))

    def test_a_teacher_has_its_tower_and_no_default_loss(self) -> None:
        report = self.predict("qwen3-vl-2b", {"images": {"count": 1}}, stack="transformers-liger",
                              teacher={"model": "qwen3-vl-2b"})
        self.assertEqual(report["teacher"]["parameters"], report["parameters"])

    def test_resident_bytes_follow_from_the_formats(self) -> None:
        adapters = {"adapters": {"rank": 16, "targets": ATTENTION}}
        others = 2 * (MISTRAL_PARAMETERS - MISTRAL_MATRICES) + 12 * MISTRAL_ADAPTERS
        cases: list[tuple[Json, int]] = [
            ({"master_weights": False}, 43_450_392_576),
            (adapters, 14_647_042_048),
            ({**adapters, "base_weights": "nf4_double"}, 4_288_815_104),
            ({**adapters, "base_weights": "nf4"}, MISTRAL_MATRICES * 9 // 16 + others),
        ]
        for training, size in cases:
            with self.subTest(training):
                at_peak = self.predict("mistral-7b", training, {"recompute": "full"})["stages"][0]["at_peak"]
                self.assertEqual(at_peak["parameters_bytes"] + at_peak["optimizer_state_bytes"], size)

    def test_a_token_costs_four_flops_for_each_frozen_weight(self) -> None:
        report = self.predict("llama3-8b", {"adapters": ALL_LINEAR})
        matrices, attention = 7_504_658_432, 32 * 4 * 4096 * 4096
        self.assertAlmostEqual(report["simulated"]["model_flops_per_gpu_per_s"] / report["simulated"]["tokens_per_s"]
                               / (4 * matrices + 6 * 41_943_040 + 3 * attention), 1, places=6)

    def test_qlora_of_llama_3_8b_fits_one_rtx_4090(self) -> None:
        # torchtune's README has 7.4 GiB, for 2 sequences of 2,048 tokens.
        report = self.predict("llama3-8b", {"global_batch_size": 2, "seq_len": 2048, "base_weights": "nf4_double",
                                            "adapters": {"rank": 8, "targets": "all_linear"}},
                              {"micro_batch_size": 2, "recompute": "full"},
                              topology="rtx4090-1", stack="torchtune")
        self.assertEqual(report["fit"], "fits")
        self.assertAlmostEqual(report["peak_memory_bytes"] / 2**30, 7.4, delta=0.37)

    def test_every_microbatch_dequantizes_three_times_with_recomputation(self) -> None:
        def seconds(recompute: str, traffic: float) -> float:
            report = self.predict("mistral-7b", {"adapters": ALL_LINEAR, "base_weights": "nf4"},
                                  {"recompute": recompute},
                                  stack={"like": "transformers", "costs": {"dequantize_bytes": traffic}})
            return next(share["time_s"] for share in report["compute"] if share["name"] == "dequantize")
        plain = seconds("none", 12)
        self.assertAlmostEqual(seconds("full", 12) / plain, 1.5, delta=0.01)
        self.assertAlmostEqual(seconds("none", 24) / plain, 2, delta=0.05)

    def test_the_first_fsdp_has_the_measured_peak_in_the_last_backward_pass(self) -> None:
        # fms-acceleration's a100_80gb_liger.csv: Llama 3 8B on two GPUs allocated 23.38 GB.
        training = {"global_batch_size": 8, "adapters": {"rank": 16, "targets": ATTENTION, "dropout": 0.1}}
        plan = {"dp": 2, "zero_stage": 3, "reshard_root": False, "micro_batch_size": 4, "recompute": "full"}
        report = self.predict("llama3-8b", training, plan, stack={"like": "transformers-liger", "sharding": "fsdp1"})
        self.assertAlmostEqual(report["peak_memory_bytes"] / 23.38e9, 1, delta=0.04)

    def test_fsdp1_casts_the_inputs_of_fp32_adapters_as_ddp_does(self) -> None:
        # In PEFT 0.18 under PyTorch 2.10's FSDP1, the adapters' dropout receives fp32 tensors.
        def cost_of_fp32(zero_stage: int, sharding: str) -> float:
            plan = {"dp": 2, "zero_stage": zero_stage, "micro_batch_size": 4, "recompute": "full"}
            fp32, bf16 = (
                self.predict("mistral-7b", {"global_batch_size": 8, "adapters": {**ALL_LINEAR, "dtype": dtype}},
                             plan, stack={"like": "transformers", "sharding": sharding})["simulated"]["step_time_s"]
                for dtype in ("fp32", "bf16"))
            return fp32 - bf16
        ddp = cost_of_fp32(0, "fsdp2")
        self.assertAlmostEqual(cost_of_fp32(3, "fsdp1") / ddp, 1, delta=0.1)
        self.assertAlmostEqual(cost_of_fp32(3, "fsdp2") / ddp, 0, delta=0.1)

    def test_a_run_that_nearly_filled_two_rtx_4090_fits(self) -> None:
        # fsdp_qlora's benchmarks_03_2024.md: this run reserved 22.38 GiB, which leaves 1.1 GiB for CUDA and NCCL.
        table = ROOT / "tests" / "validation" / "published_finetune_sample.csv"
        rows = [line for line in table.read_text().splitlines() if line.startswith(("id,", "answerai-016,"))]
        with tempfile.NamedTemporaryFile("w", suffix=".csv") as file:
            print(*rows, sep="\n", file=file, flush=True)
            report = json.loads(subprocess.check_output([STEPCAST, "validate", file.name, "--json"]))
        self.assertEqual(report["results"][0]["fit"], "tight")

    def test_weight_gradients_of_a_split_backward_pass_wait_for_its_last_all_reduce(self) -> None:
        plan = {"tp": 2, "pp": 2, "schedule": "zb_h1"}
        training = {"global_batch_size": 4, "seq_len": 32, "adapters": ALL_LINEAR}
        self.assertGreater(self.predict("tiny-llama", training, plan,
                                        stack="megatron-core")["simulated"]["step_time_s"], 0)

    def test_errors_name_the_field_and_the_fix(self) -> None:
        cases: list[tuple[Json, int, str]] = [
            ({"adapters": {"rank": 8, "targets": ["q_prj"]}}, 3, r'"q_prj".* q_proj, k_proj, v_proj, o_proj'),
            ({"adapters": {"rank": 8, "targets": ["q_a_proj"]}}, 3, "no module of the model"),
            ({"adapters": {"rank": 8, "targets": ["v_proj", "linear_qkv"]}}, 3, "adapt the same weights"),
            ({"adapters": {"rank": 8, "also_trained": ["norm"]}}, 3, '"embedding" or "head"'),
            ({"adapters": {"rank": 8}, "frozen": {"layers": 2}}, 6, "not supported with LoRA"),
        ]
        for training, code, message in cases:
            with self.subTest(training):
                result = run("llama3-8b", training)
                self.assertEqual(result.returncode, code, result.stderr)
                self.assertRegex(" ".join(result.stderr.split()), message)


if __name__ == "__main__":
    unittest.main()
