"""Compares the describer's models with real forward passes of small models on the CPU. Skipped without STEPCAST_PYTHON.

With --table, it prints every difference.
"""
import json
import os
import pathlib
import subprocess
import sys
import tempfile
import unittest
from typing import Any

sys.dont_write_bytecode = True
import transformers_python

transformers_python.restart_or_skip()
ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path.insert(0, str(ROOT / "sim" / "model" / "huggingface" / "describer"))
import model_file
import model_trace
import torch
import transformers
from torch.utils.flop_counter import FlopCounterMode

TOKENS = 64
SMALL = {"hidden_size": 256, "num_hidden_layers": 4, "num_attention_heads": 4, "num_key_value_heads": 2, "head_dim": 64,
         "intermediate_size": 640, "moe_intermediate_size": 128, "vocab_size": 512, "num_experts": 8,
         "n_routed_experts": 8, "num_local_experts": 8, "num_experts_per_tok": 2, "pad_token_id": 0, "n_group": 1,
         "topk_group": 1, "ffn_dim": 640, "shared_expert_intermediate_size": 128, "rotary_dim": 32}
MAMBA = {"mamba_n_heads": 8, "mamba_d_head": 64, "mamba_d_state": 16, "mamba_chunk_size": 16}
# The families that only the describer reads, with the further keys of a small model.
FAMILIES: dict[str, dict[str, Any]] = {
    **dict.fromkeys("afmoe biogpt bitnet codegen cohere2_moe diffllama falcon_mamba gptj granite_swa hyperclovax "
                    "laguna mamba minimax_m3_vl_text mpt nanochat olmo persimmon xglm".split(), {}),
    "gpt_neox_japanese": {}, "doge": {}, "falcon": {"num_kv_heads": 4}, "granitemoe_swa": {},
    "bamba": {"attn_layer_indices": [2], **MAMBA},
    "falcon_h1": {"mamba_d_ssm": 512, **MAMBA},
    "jamba": {"attn_layer_period": 4, "attn_layer_offset": 2},
    "lfm2": {"full_attn_idxs": [2]},
    "lfm2_moe": {"layer_types": ["conv", "conv", "full_attention", "conv"]},
    "gemma4_text": {"vocab_size_per_layer_input": 512, "hidden_size_per_layer_input": 32, "num_hidden_layers": 12,
                    "num_kv_shared_layers": 6},
    "gemma4_unified_text": {}, "mimo_v2_flash": {"v_head_dim": 32, "head_dim": 96},
    "olmo_hybrid": {"linear_key_head_dim": 16, "linear_value_head_dim": 16},
    "hrm_text": {},
}
HAND_WRITTEN = "llama qwen3 gemma2 mixtral qwen3_moe olmo2 phi3 cohere gpt2 qwen3_next deepseek_v2".split()
JOB = "--topology h100 --gpus 1 --mbs 1 --global-batch-size 1 --zero-stage 0 --recompute none --ignore-memory"


def small_config(family: str) -> Any:
    kind = transformers.CONFIG_MAPPING[family]
    known = {*kind.__dataclass_fields__, *kind.attribute_map}
    return kind(**{key: value for key, value in SMALL.items() if key in known} | FAMILIES.get(family, {}))


def described(config: Any) -> str:
    return json.dumps(model_file.describe(json.loads(config.to_json_string(use_diff=False)))["model"])


def stepcast(*words: str, **options: Any) -> subprocess.CompletedProcess[str]:
    return subprocess.run([os.environ["STEPCAST_BINARY"], *words], capture_output=True, text=True, **options)


def predicted(model: str, flags: str) -> Any:
    done = stepcast("predict", "--model", model, *f"{JOB} {flags} --json".split())
    assert done.returncode == 0, done.stderr
    return json.loads(done.stdout)


def differences(family: str) -> dict[str, float]:
    """Returns the difference of the parameters, and the relative errors of the FLOPs and of LoRA's parameters."""
    config = small_config(family)
    file = described(config)
    model = transformers.AutoModelForCausalLM.from_config(config, attn_implementation="eager",
                                                          experts_implementation="eager")
    with FlopCounterMode(display=False) as counter, torch.no_grad():
        model(input_ids=torch.randint(1, 512, (1, TOKENS)), use_cache=False)
    # Checkpoints and stepcast count the routers' biases, which Transformers may hold as buffers.
    biases = sum(one.numel() for name, one in model.named_buffers()
                 if name.endswith(("correction_bias", "expert_bias")))
    adapters = sum(16 * (one.in_features + one.out_features) for one in model.modules()
                   if type(one).__name__.endswith("Linear") and one is not model.get_output_embeddings())
    answer = predicted(file, f"--stack transformers --seq-len {TOKENS}")
    flops = answer["simulated"]["model_flops_per_gpu_per_s"] * answer["simulated"]["step_time_s"] / 3
    lora = predicted(file, f"--stack transformers --seq-len {TOKENS} --lora --lora-r 16")["trainable_parameters"]
    return {"parameters": answer["parameters"] - model.num_parameters() - biases,
            "flops": flops / counter.get_total_flops() - 1, "lora": lora / adapters - 1}


class Describer(unittest.TestCase):
    def test_a_description_has_the_parameters_and_flops_of_a_real_pass(self) -> None:
        for family in FAMILIES:
            with self.subTest(family):
                found = differences(family)
                # MiMo has attention sinks in only some layers, and PyTorch counts no FLOPs in its Mamba-2 scan.
                self.assertEqual((found["parameters"], found["lora"]), (4 * (family == "mimo_v2_flash"), 0))
                self.assertLess(abs(found["flops"]), 0.08 if "mamba_n_heads" in FAMILIES[family] else 0.03)

    def test_it_finds_the_hand_written_blocks_of_known_families(self) -> None:
        for family in HAND_WRITTEN:
            missing = {"num_experts_per_tok": 6} if family == "deepseek_v2" else {}
            config = transformers.CONFIG_MAPPING[family](**missing)
            models = described(config), config.to_json_string()
            for stack in "megatron-core", "transformers":
                with self.subTest(family, stack=stack):
                    own, known = (predicted(one, f"--stack {stack} --seq-len 1024") for one in models)
                    self.assertAlmostEqual(own["simulated"]["step_time_s"] / known["simulated"]["step_time_s"], 1,
                                           delta=0.03)
                    self.assertAlmostEqual(own["peak_memory_bytes"] / known["peak_memory_bytes"], 1, delta=0.03)

    def test_it_refuses_what_a_trace_cannot_show(self) -> None:
        for family, reason in ("rwkv", "loops"), ("zamba2", "share weights"), ("bert", "not a decoder"):
            with self.subTest(family), self.assertRaisesRegex(model_trace.Refusal, reason):
                described(transformers.CONFIG_MAPPING[family]())

    def test_it_refuses_experts_and_projections_that_the_model_file_would_lose(self) -> None:
        for family, keys, reason in (("lfm2", {"num_experts": 64}, "ignores num_experts"),
                                     ("opt", {"word_embed_proj_dim": 128}, "not as wide")):
            with self.subTest(family), self.assertRaisesRegex(model_trace.Refusal, reason):
                model_file.describe(json.loads(small_config(family).to_json_string()) | keys)

    def test_it_tells_which_keys_transformers_ignores(self) -> None:
        given = json.loads(small_config("lfm2").to_json_string()) | {"hiden_size": 520, "num_layers": 2}
        self.assertEqual(given.keys() - set(model_file.describe(given)["read_keys"]), {"hiden_size", "num_layers"})

    def test_the_program_runs_it_once_and_none_of_the_models_code(self) -> None:
        with tempfile.TemporaryDirectory() as name:
            folder = pathlib.Path(name)
            config = json.loads(small_config("gemma4_unified_text").to_json_string())
            config |= {"final_logit_softcapping": 30.0, "auto_map": {"AutoConfig": "torch.Config"}}
            (folder / "config.json").write_text(json.dumps(config))
            (folder / "torch.py").write_text("open('ran', 'w')")
            environment = os.environ | {"XDG_CACHE_HOME": str(folder / "cache")}
            first = stepcast("import", "auto", "config.json", cwd=folder, env=environment)
            environment["STEPCAST_PYTHON"] = "false"
            again = stepcast("import", "auto", "config.json", cwd=folder, env=environment)
            self.assertEqual((first.returncode, again.stdout), (0, first.stdout), first.stderr)
            self.assertNotIn("not modeled", first.stderr)
            export = stepcast("export", "launch", "--model", "config.json", "--topology", "h100", "--gpus", "1",
                              "--stack", "transformers", "-o", "run.sh", cwd=folder, env=environment)
            self.assertEqual(export.returncode, 0, export.stderr)
            self.assertFalse((folder / "ran").exists())


if __name__ == "__main__":
    transformers.logging.set_verbosity(50)
    if sys.argv[1:] == ["--table"]:
        for name in FAMILIES:
            try:
                print(name, differences(name))
            except Exception as error:
                print(name, repr(error)[:300])
    else:
        unittest.main()
