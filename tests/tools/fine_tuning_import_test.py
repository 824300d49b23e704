"""Fine-tuning configurations come out of `stepcast import` as their frameworks would run them.

The manifest is like that of public_configurations_test.py, but names a shipped model instead of sizes. Its expected
values are model-labelled, from the frameworks' source code. STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest
from typing import Any

ROOT = pathlib.Path(__file__).resolve().parents[2]
PUBLIC = ROOT / "tests" / "frameworks" / "fine_tuning"
MANIFEST = json.loads((PUBLIC / "manifest.json").read_text())
STEPCAST = os.path.abspath(os.environ.get("STEPCAST_BINARY", ROOT / "build" / "stepcast"))
# These fields are compared for every run. A scenario and the manifest both omit these values.
DEFAULTS: dict[str, Any] = {
    "like": "transformers", "sharding": None, "tp": 1, "cp": 1, "micro_batch_size": 1, "zero_stage": 0,
    "recompute": "none", "offload": "none", "precision": "bf16", "master_weights": True, "optimizer": "adamw",
    "loss": None, "rank": None, "targets": ["q_proj", "v_proj"], "alpha": None, "dropout": 0, "dtype": None,
    "also_trained": [], "base_weights": "unquantized", "batching": "padded", "too_long": "cut",
    "objective": "next_token", "reference": "copy", "dpo_beta": 0.1}
TINY_LLAMA: dict[str, Any] = {"model_type": "llama", "hidden_size": 256, "intermediate_size": 512,
                              "num_hidden_layers": 4, "num_attention_heads": 4, "vocab_size": 1024}
AXOLOTL = "base_model: meta-llama/Llama-3.2-1B\nsequence_len: 256\n"
LORA = "adapter: lora\nlora_r: 8\n"
MEGATRON = ("train --num-layers 2 --hidden-size 64 --num-attention-heads 4 --seq-length 64 --vocab-size 128 "
            "--micro-batch-size 1 --global-batch-size 8 --bf16 ")
Run = subprocess.CompletedProcess[str]


class Importing(unittest.TestCase):
    def setUp(self) -> None:
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)

    def stepcast(self, *words: object) -> Run:
        return subprocess.run([STEPCAST, *map(str, words)], capture_output=True, text=True, timeout=120, cwd=PUBLIC,
                              env={**os.environ, "HF_HUB_CACHE": str(self.folder / "hub")})

    def write(self, name: str, content: object) -> pathlib.Path:
        file = self.folder / name
        file.parent.mkdir(parents=True, exist_ok=True)
        file.write_text(content if isinstance(content, str) else json.dumps(content))
        return file

    def run_import(self, file: object, options: str = "") -> Run:
        return self.stepcast("import", "auto", file, "--topology", "dgx-h100", *options.split(), "-o", "-")

    def import_text(self, text: str, options: str = "") -> Run:
        return self.run_import(self.write("train.yaml", text), options)

    def assert_fields(self, run: Run, expected: dict[str, Any]) -> None:
        self.assertEqual(run.returncode, 0, run.stderr)
        written = json.loads(run.stdout)
        training, stack, lengths = written["training"], written["stack"], written["training"].get("lengths")
        fields = {**DEFAULTS, **written, **written["plan"], **training, **training.get("adapters", {}),
                  **(lengths if isinstance(lengths, dict) else {}), **written.get("run", {}),
                  **(stack if isinstance(stack, dict) else {"like": stack})}
        for key in ("targets", "also_trained"):
            fields[key] = sorted(fields[key])
        self.assertEqual({key: fields.get(key) for key in expected}, expected)

    def assert_rejected(self, run: Run, code: int, words: str) -> None:
        self.assertIn(words, run.stderr)
        self.assertEqual(run.returncode, code, run.stderr)


class PublicConfigurations(Importing):
    def test_manifest_names_the_source_of_every_file(self) -> None:
        self.assertCountEqual([PUBLIC / row["file"] for row in MANIFEST], PUBLIC.glob("*/*"))
        self.assertGreaterEqual(sum("expected" in row for row in MANIFEST), 30)
        for row in MANIFEST:
            self.assertTrue(row["repository"] and row["path"])
            self.assertRegex(row["commit"], "^[0-9a-f]{40}$")

    def test_runs_are_right_or_rejected_by_name(self) -> None:
        for row in MANIFEST:
            with self.subTest(row["file"]):
                run = self.run_import(row["file"], row["options"])
                self.assertIn("read as: " + row["file"].split("/")[0], run.stderr)
                if "expected" in row:
                    self.assert_fields(run, {**DEFAULTS, **row["expected"]})
                else:
                    self.assertIn(row["refused"], run.stderr)
                    self.assertNotEqual(run.returncode, 0)

    def test_imported_run_is_predicted_to_its_end(self) -> None:
        run = self.run_import("axolotl/llama3.2-lora.yml", "--gpus 1 --samples 5000 --mean-length 300")
        prediction = self.stepcast("predict", self.write("run.json", run.stdout), "--json")
        self.assertEqual(prediction.returncode, 0, prediction.stderr)
        self.assertTrue(json.loads(prediction.stdout)["run"]["ends"])


class Keys(Importing):
    def test_unknown_keys_are_reported_and_harmless_ones_are_not(self) -> None:
        text = AXOLOTL + "learning_rate: 1e-4\nsample_paking: true\n"
        self.assert_rejected(self.import_text(text), 6, "add --accept sample_paking\n")
        self.assert_fields(self.import_text(text, "--accept sample_paking"), {"ignored_settings": "sample_paking"})

    def test_other_methods_are_rejected_only_if_they_are_on(self) -> None:
        run = self.import_text(AXOLOTL + LORA + "peft_use_dora: yes\n")
        self.assert_rejected(run, 6, "train.yaml:5: peft_use_dora")
        self.assert_fields(self.import_text(AXOLOTL + LORA + "peft_use_dora: NO\n"), {"rank": 8})

    def test_regular_expression_selects_targets(self) -> None:
        targets = AXOLOTL + LORA + "lora_target_modules: "
        self.assert_fields(self.import_text(targets + r"'model.layers.\d+.(mlp|self_attn).(up|q)_proj'"),
                           {"targets": ["q_proj", "up_proj"]})
        self.assert_rejected(self.import_text(targets + r"'.*\.(3|7)\..*q_proj'"), 6, "in every layer")

    def test_regular_expression_selects_the_modules_of_its_model(self) -> None:
        for model, pattern, targets in (("microsoft/phi-2", "(_proj|fc1)", ["fc1", "k_proj", "q_proj", "v_proj"]),
                                        ("deepseek-ai/DeepSeek-V2-Lite", "attn.*_proj",
                                         ["kv_b_proj", "o_proj", "q_proj"])):
            text = f"model_name_or_path: {model}\nuse_peft: true\nlora_target_modules: '.*{pattern}'\n"
            self.assert_fields(self.import_text(text), {"targets": targets})

    def test_axolotl_shards_only_with_fsdp(self) -> None:
        self.assert_rejected(self.import_text(AXOLOTL + "dp_shard_size: 8\n"), 3, "requires fsdp_config")

    def test_regular_expression_may_select_the_vision_tower(self) -> None:
        def adapters(pattern: str) -> Run:
            return self.run_import(self.write("adapter_config.json", {
                "peft_type": "LORA", "base_model_name_or_path": "Qwen/Qwen2-VL-2B", "target_modules": pattern}))
        self.assert_fields(adapters(".*(visual|layers).*(qkv|v_proj)"),
                           {"targets": ["qkv", "v_proj"], "images": {"count": 1}})
        self.assert_fields(adapters(".*v_proj"), {
            "targets": ["v_proj"], "images": {"count": 1, "freeze_tower": True, "freeze_projector": True}})

    def test_targets_may_name_every_layer_but_not_some(self) -> None:
        def targets(layers: int) -> Run:
            names = ["q_proj"] + [f"{layer}.mlp.up_proj" for layer in range(layers)]
            return self.import_text(f"{AXOLOTL}{LORA}lora_target_modules: {names}\n")
        self.assert_fields(targets(16), {"targets": ["q_proj", "up_proj"]})
        self.assert_rejected(targets(15), 6, "single layers")

    def test_modules_of_other_families_are_adapted(self) -> None:
        for model, written, targets in (
                ("microsoft/phi-1_5", "q_proj, o_proj, fc1, fc2", ["fc1", "fc2", "q_proj"]),
                ("THUDM/chatglm3-6b", "query_key_value, dense_h_to_4h", ["dense_h_to_4h", "query_key_value"]),
                (r"D:\models\Baichuan2-7B-Chat", "W_pack", ["W_pack"]),
                ("microsoft/phi-4", "'.*(qkv|o)_proj'", ["o_proj", "qkv_proj"]),
                ("Qwen/Qwen3-8B", "q_proj, dense", ["q_proj"])):
            self.assert_fields(self.import_text(f"base_model: {model}\n{LORA}lora_target_modules: [{written}]\n"),
                               {"targets": targets})

    def test_rank_implies_adapters_only_in_a_file_that_trl_cannot_run(self) -> None:
        text = "model_name_or_path: Qwen/Qwen3-8B\nlora_r: 4\n"
        self.assert_fields(self.import_text(text), {"rank": None})
        for key in ("target_modules: [q_proj]", "load_in_4bit: true"):
            self.assert_fields(self.import_text(f"{text}{key}\n"), {"rank": 4})

    def test_model_computes_in_its_own_dtype_without_autocast(self) -> None:
        text = "model_name_or_path: Qwen/Qwen3-8B\nbf16: false\n"
        self.assert_fields(self.import_text(text), {"precision": "fp32"})
        self.assert_fields(self.import_text(text + "torch_dtype: bfloat16\n"),
                           {"precision": "bf16", "master_weights": False})
        self.assert_fields(self.import_text(text + "finetuning_type: lora\n"), {"precision": "bf16"})
        for keys, options in (("dtype: auto\n", ""), ("", "--set dtype=auto"),
                              ("model_init_kwargs: {dtype: bfloat16}\n", "")):
            self.assert_fields(self.import_text(text + keys, options), {"precision": "bf16"})

    def test_axolotl_concatenates_pretraining_samples_only_on_request(self) -> None:
        text = AXOLOTL + "pretraining_dataset:\n  - path: org/data\n"
        self.assert_fields(self.import_text(text), {"batching": "padded"})
        # The tokenizer cuts each sample at the 256 tokens of a sequence first.
        self.assert_fields(self.import_text(text + "pretraining_sample_concatenation: true\n", "--mean-length 900"),
                           {"batching": "concatenated", "mean": 256})

    def test_adapter_on_the_embedding_is_named_beside_all_linear_layers(self) -> None:
        run = self.import_text(AXOLOTL + LORA + "lora_target_linear: true\nlora_target_modules: [model.embed_tokens]\n")
        self.assertIn("the adapter on embed_tokens", run.stderr)

    def test_llama_factory_offloads_only_checkpoints(self) -> None:
        text = "model_name_or_path: Qwen/Qwen3-0.6B\nfinetuning_type: lora\nuse_unsloth_gc: true\n"
        self.assert_fields(self.import_text(text), {"offload_activations": True})
        self.assert_fields(self.import_text(text + "disable_gradient_checkpointing: true\n"),
                           {"offload_activations": None})

    def test_frozen_language_model_has_no_adapters(self) -> None:
        for text in ("model_name_or_path: {}\nfinetuning_type: lora\nfreeze_language_model: true\n",
                     "model: {}\ntuner_type: lora\nfreeze_llm: true\nfreeze_vit: false\n"):
            run = self.import_text(text.format("Qwen/Qwen2.5-VL-3B-Instruct"))
            self.assert_rejected(run, 6, "only the vision tower")

    def test_samples_for_evaluation_are_split_off_after_the_limit(self) -> None:
        text = "model_name_or_path: Qwen/Qwen3-8B\ntemplate: qwen\ndataset: a\nval_size: 0.1\n"
        self.assert_fields(self.import_text(text + "train_mm_proj_only: false\n"), {"samples": None})
        self.assert_fields(self.import_text(text + "max_samples: 1000\n"), {"samples": 900})

    def test_key_and_its_synonym_may_both_be_set(self) -> None:
        self.assert_fields(self.import_text(AXOLOTL + "fp16: true\nfloat16: true\n"), {"precision": "fp16"})
        self.assert_fields(self.import_text("model_name_or_path: Qwen/Qwen3-8B\nuse_liger: true\n"
                                            "use_liger_kernel: true\n"), {"like": "transformers-liger"})

    def test_folder_may_name_the_method(self) -> None:
        file = self.write("orpo/config.yaml", "model_name_or_path: Qwen/Qwen3-8B\nbeta: 0.1\n")
        self.assert_rejected(self.run_import(file), 6, "orpo")

    def test_trl_trainer_follows_from_keys_and_names(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\nbeta: 0.2\noutput_dir: out/qwen-orpo\n"
        self.assert_rejected(self.import_text(text), 6, "says orpo")
        self.assert_fields(self.import_text(text, "--set trainer=dpo"), {"objective": "dpo", "dpo_beta": 0.2})

    def test_trl_defaults_that_depend_on_the_version_are_named(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\nbf16: true\n"
        self.assertIn("apply: gradient_checkpointing=true, loss_type=chunked_nll", self.import_text(text).stderr)
        run = self.import_text(text, "--set gradient_checkpointing=false --set loss_type=nll")
        self.assert_fields(run, {"recompute": "none", "objective": "next_token"})
        self.assertNotIn("defaults of TRL", run.stderr)

    def test_ddp_is_named_as_an_assumption_without_a_launcher(self) -> None:
        self.assertIn("uses DDP", self.import_text(AXOLOTL).stderr)
        launcher = self.write("accelerate.yaml", "distributed_type: MULTI_GPU\nnum_processes: 2\n")
        for options in ("--gpus 1", f"--with {launcher}"):
            run = self.import_text(AXOLOTL, options)
            self.assert_fields(run, {"zero_stage": 0})
            self.assertNotIn("uses DDP", run.stderr)

    def test_missing_limit_on_the_length_is_a_guess_unless_the_data_gives_it(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\nmax_length: null\n"
        run = self.import_text(text)
        self.assert_fields(run, {"seq_len": 2048})
        self.assertIn("which is a guess", run.stderr)
        run = self.import_text(text, f"--lengths {self.write('lengths.txt', '70 3000 500')}")
        self.assert_fields(run, {"seq_len": 3000, "samples": 3})
        self.assertNotIn("guess", run.stderr)

    def test_every_optimizer_is_exact_or_has_a_note(self) -> None:
        for name, modeled, is_exact in (
                ("adamw_torch_8bit", "adam_8bit", True), ("adamw_torch_4bit", "adam_8bit", False),
                ("rmsprop", "sgd", False), ("schedule_free_adamw", "adamw", False),
                ("dion", "muon", False), ("galore_adamw_8bit_layerwise", "adam_8bit", False)):
            run = self.import_text(f"{AXOLOTL}optimizer: {name}\n")
            self.assert_fields(run, {"optimizer": modeled})
            self.assertEqual(f"{name} is approximated" not in run.stderr, is_exact)
        self.assert_rejected(self.import_text(AXOLOTL + "optimizer: adamx\n"), 6, "adamx")

    def test_other_rl_is_refused_with_the_flags_that_ask_for_it(self) -> None:
        model = "model_name_or_path: Qwen/Qwen2.5-0.5B\n"
        for run in (self.import_text(AXOLOTL + "rl: grpo\n"), self.import_text(model + "num_generations: 8\n"),
                    self.import_text(model + "stage: ppo\nfinetuning_type: lora\n"),
                    self.run_import(self.write("run.sh", "trl grpo --model_name_or_path Qwen/Qwen2.5-0.5B\n")),
                    self.stepcast("predict", "--model", "qwen3-8b", "--topology", "dgx-h100", "--ppo"),
                    self.stepcast("search", "--ppo")):
            self.assertRegex(run.stderr, "stepcast predict --rl .*--prompts")
            self.assertEqual(run.returncode, 6)

    def test_axolotl_fuses_the_adapters_unless_told_otherwise(self) -> None:
        self.assert_fields(self.import_text(AXOLOTL + LORA), {"traits": {"fused_adapters": True}})
        for keys in ("lora_mlp_kernel: false\n", "load_in_8bit: true\n", "rl: dpo\n"):
            self.assert_fields(self.import_text(AXOLOTL + LORA + keys), {"traits": None})

    def test_activation_offload_of_axolotl_gets_no_warning(self) -> None:
        run = self.import_text(AXOLOTL + LORA + "gradient_checkpointing: offload\n")
        self.assert_fields(run, {"offload_activations": True})
        check = self.stepcast("check", self.write("run.json", run.stdout))
        self.assertNotIn("offload_activations", check.stdout + check.stderr)

    def test_trl_pads_pairs_and_splits_with_bfd_split(self) -> None:
        text = "model_name_or_path: Qwen/Qwen2.5-0.5B\n"
        self.assert_fields(self.import_text(text + "beta: 0.1\npadding_free: true\n"), {"batching": "padded"})
        self.assert_fields(self.import_text(text + "packing: true\npacking_strategy: bfd_split\n"),
                           {"batching": "packed", "too_long": "split"})

    def test_max_steps_replaces_the_epochs(self) -> None:
        run = self.import_text(AXOLOTL + "micro_batch_size: 2\nmax_steps: 10\nnum_epochs: 3\n",
                               "--gpus 4 --samples 999")
        self.assert_fields(run, {"samples": 2 * 4 * 10, "epochs": 1})

    def test_deepspeed_file_is_found_from_the_root_of_the_project(self) -> None:
        file = self.write("configs/train.yml", AXOLOTL + "deepspeed: ds/one.json\n")
        self.assert_rejected(self.run_import(file), 2, "--with")
        self.write("ds/one.json", {
            "zero_optimization": {"stage": 1, "overlap_comm": True, "reduce_bucket_size": "auto"},
            "bf16": {"enabled": "auto"}, "train_micro_batch_size_per_gpu": "auto"})
        self.assert_fields(self.run_import(file), {"zero_stage": 1, "bucket_elements": 2048 * 2048})

    def test_megatron_flags_become_adapters(self) -> None:
        def script(flags: str) -> Run:
            return self.run_import(self.write("run.sh", MEGATRON + flags), "--gpus 8")
        self.assert_fields(script("--lora-r 4 --lora-alpha 8 --lora-target-modules linear_qkv linear_fc2"),
                           {"rank": 4, "alpha": 8, "targets": ["linear_fc2", "linear_qkv"]})
        self.assert_fields(script("--use-lora false --lora-r 4 --target-modules linear_qkv"), {"rank": None})
        self.assert_rejected(script("--use-lora"), 3, "--lora-r: missing")
        self.assert_rejected(script("--lora-r 4 --lora-target-modules linear_qkv --qlora"), 6, "--qlora")

    def test_megatron_programs_and_files_have_several_spellings(self) -> None:
        def script(start: str) -> Run:
            text = MEGATRON.replace("train", f"torchrun {start}").replace("--bf16", "")
            return self.run_import(self.write("run.sh", text), "--gpus 8")
        self.write("ds.json", {"bfloat16": {"enabled": True}})
        self.assert_fields(script("train.py --deepspeed --deepspeed_config ds.json"), {"precision": "bf16"})
        self.assert_fields(script("train.py --use-distributed-optimizer --num-distributed-optimizer-instances 8"),
                           {"shard_group": None})
        self.assert_rejected(script("train_LLaMA.py"), 3, "build its own layers")
        self.assertNotIn("program=", script("train.py --data-config pretrain_data.py").stderr)

    def test_a_word_of_another_format_does_not_decide(self) -> None:
        batch = "max_length: 256\nper_device_train_batch_size: 1\n"
        for name, text, kind in (
                ("a.sh", "# --num_layers 4\npython sft.py --per_device_train_batch_size 1", "trainer-script"),
                ("a.yaml", batch + "model_name_or_path: gpt2\nmodel_type: gpt2", "trl"),
                ("a.yaml", batch + "model: gpt2\ntemplate: default", "ms-swift")):
            self.assertIn(f"read as: {kind}", self.run_import(self.write(name, text)).stderr)

    def test_megatron_log_has_adapters_only_with_targets(self) -> None:
        words = MEGATRON.replace("--bf16", "--lora-r 16").split()[1:]
        log = "".join(f"  {flag[2:].replace('-', '_')} ........ {value}\n"
                      for flag, value in zip(words[::2], words[1::2]))
        for targets, rank in (("['linear_qkv', 'linear_proj']", 16), ("[]", None)):
            file = self.write("run.log", f"{log}  lora_target_modules ........ {targets}\n")
            self.assert_fields(self.run_import(file, "--gpus 8"), {"rank": rank})


class Models(Importing):
    def test_names_of_other_sizes_are_not_guessed(self) -> None:
        for name in ("example/llama-8b", "nvidia/Llama-3.1-Minitron-4B-Width-Base", "meta-llama/Llama-Guard-3-8B",
                     "Qwen3-8B-pruned", "Qwen3-8B-to-4B", "Qwen3-8B/draft-1b", "DeepSeek-R1-Distill-Example",
                     "gpt2-xl", "hfl/chinese-llama-2-7b", "Qwen/Qwen3-Embedding-8B"):
            self.assert_rejected(self.import_text(f"base_model: {name}\n"), 2, "--model config.json")

    def test_derived_names_take_the_sizes_of_their_origin(self) -> None:
        for name, model in (("out/Qwen3-8B-merged", "qwen3-8b"),
                            ("saves/qwen2_5-1_5b/lora/checkpoint-20", "qwen2.5-1.5b"),
                            ("deepseek-ai/DeepSeek-R1-0528-Qwen3-8B", "qwen3-8b"),
                            ("teknium/OpenHermes-2.5-Mistral-7B", "mistral-7b"),
                            ("me/Mistral-7B-Instruct-v0.3-legal", "mistral-7b-v0.3")):
            run = self.import_text(f"base_model: {name}\n")
            self.assert_fields(run, {"model": model})
            self.assertIn("as its name suggests", run.stderr)

    def test_file_can_state_the_format_that_a_name_leaves_open(self) -> None:
        text = "base_model: LoftQ/Meta-Llama-3-8B-4bit-64rank\noptim_args:\n  eps: 1e-8\nlora_r: 8\n"
        self.assert_rejected(self.import_text(text + "adapter: lora\n"), 6, "quantized format")
        self.assert_fields(self.import_text(text + "adapter: qlora\nload_in_4bit: true\n"),
                           {"model": "llama3-8b", "base_weights": "nf4_double"})

    def test_rank_of_saved_adapters_is_an_assumption(self) -> None:
        script = ("python train.py --model_name_or_path Qwen/Qwen3-4B --per_device_train_batch_size 1 "
                  "--use_lora True --adapter_name_or_path pissa_init\n")
        self.assertIn("pissa_init, which were not read", self.run_import(self.write("run.sh", script)).stderr)

    def test_qwen3_5_has_images_only_if_the_file_says_so(self) -> None:
        text = "base_model: Qwen/Qwen3.5-2B\n" + LORA
        self.assert_fields(self.import_text(text), {"images": None})
        run = self.import_text(text + "image_size: 256\n")
        self.assert_fields(run, {"images": {"count": 1, "pixels": 256 * 256}})
        self.assertEqual(self.stepcast("predict", self.write("run.json", run.stdout)).returncode, 0)

    def test_images_follow_the_keys_and_defaults_of_each_framework(self) -> None:
        factory = "model_name_or_path: Qwen/Qwen2.5-VL-7B-Instruct\nfinetuning_type: lora\nbf16: true\n"
        self.assert_fields(self.import_text(factory + "image_max_pixels: 262144\nfreeze_vision_tower: false\n"),
                           {"images": {"count": 1, "pixels": 262144, "freeze_projector": True}})
        text = self.write("text.json", [{"text": "no image"}])
        self.assert_fields(self.import_text(factory, f"--lengths {text}"), {"images": None})
        # An image of 448 x 448 pixels takes 16 x 16 of the 512 tokens.
        run = self.import_text("base_model: Qwen/Qwen2.5-VL-3B-Instruct\nimage_size: 448\n" + LORA)
        self.assert_fields(run, {"images": {"count": 1, "pixels": 448 * 448}, "mean": 256})
        self.assertEqual(self.stepcast("predict", self.write("run.json", run.stdout)).returncode, 0)
        self.assert_fields(self.import_text("base_model: google/gemma-3-4b-it\n"), {"images": None})
        self.assert_rejected(self.import_text(factory, "--model qwen2.5-7b"), 6, "has none")

    def test_hugging_face_cache_comes_before_the_shipped_models(self) -> None:
        self.write("hub/models--Qwen--Qwen3-8B/refs/main", "abc")
        self.write("hub/models--Qwen--Qwen3-8B/snapshots/abc/config.json", TINY_LLAMA)
        run = self.import_text("base_model: Qwen/Qwen3-8B\n")
        self.assertEqual(json.loads(run.stdout)["model"]["hidden_size"], 256)
        question = ("--topology", "rtx4090-1", "--qlora", "--json")
        parameters = [json.loads(self.stepcast("predict", "--model", name, *question).stdout)["parameters"]
                      for name in ("Qwen/Qwen3-8B", "Qwen/Qwen3-4B-Instruct-2507")]
        # Two embeddings, and four layers of attention, MLP and two norms, and the last norm.
        self.assertEqual(parameters, [2 * 1024 * 256 + 4 * (4 * 256 + 3 * 512 + 2) * 256 + 256, 4_022_468_096])
        self.assert_rejected(self.stepcast("predict", "--model", "me/Unknown-9B", *question), 3, "Hugging Face cache")
        run = self.stepcast("predict", "--model", "unsloth/Qwen3-4B-bnb-4bit", *question[:2])
        self.assert_rejected(run, 2, "--qlora")

    def test_local_folder_gives_the_sizes_and_the_quantization(self) -> None:
        self.write("weights/config.json", {**TINY_LLAMA, "quantization_config": {"quant_method": "awq", "bits": 4}})
        run = self.import_text("base_model: ./weights\n" + LORA)
        self.assert_fields(run, {"base_weights": "gptq_int4"})
        self.assertEqual(json.loads(run.stdout)["model"]["hidden_size"], 256)
        self.assert_rejected(self.import_text("base_model: ./weights\n"), 3, "quantized weights cannot be trained")

    def check(self, quantization: dict[str, Any], **training: object) -> Run:
        self.write("config.json", {**TINY_LLAMA, "quantization_config": quantization})
        batch: dict[str, object] = {"global_batch_size": 1, "seq_len": 64}
        return self.stepcast("predict", self.write("scenario.json", {
            "model": "./config.json", "topology": "dgx-h100", "stack": "transformers", "plan": {"dp": 1},
            "training": batch | training}), "--json")

    def test_scenario_never_trains_quantized_weights(self) -> None:
        nf4 = {"quant_method": "bitsandbytes", "load_in_4bit": True}
        self.assert_rejected(self.check(nf4), 3, "add training.adapters")
        self.assertIn("left out: quantization_config",
                      self.stepcast("import", "auto", self.folder / "config.json", "-o", "-").stderr)
        lora = {"rank": 8}
        self.assert_rejected(self.check(nf4, adapters=lora, base_weights="int8"), 3, 'base_weights to "nf4"')
        self.assert_rejected(self.check({"quant_method": "gptq", "bits": 3}, adapters=lora), 6, "3-bit gptq")
        memories = [json.loads(run.stdout)["peak_memory_bytes"] for run in (
            self.check(nf4, adapters=lora), self.check({}, adapters=lora, base_weights="nf4"),
            self.check({}, adapters=lora))]
        self.assertEqual(memories[0], memories[1])
        self.assertNotEqual(memories[0], memories[2])

    def test_fp8_and_mxfp4_checkpoints_are_trained_in_16_bits(self) -> None:
        unquantized = json.loads(self.check({}, precision="bf16").stdout)
        for method in ("fp8", "mxfp4"):
            run = self.check({"quant_method": method})
            self.assertEqual(run.returncode, 0, run.stderr)
            for key in ("precision", "trainable_parameters", "peak_memory_bytes", "step_time_s"):
                self.assertEqual(json.loads(run.stdout)[key], unquantized[key], (method, key))


class DataSets(Importing):
    """Without a tokenizer, four bytes are a token, and each turn adds five."""
    QUESTION, ANSWER = "q" * 39, "a" * 80  # With the space that joins them, they are 30 tokens.
    CHAT = [{"role": "user", "content": QUESTION}, {"role": "assistant", "content": ANSWER}]

    def import_records(self, records: list[Any], keys: str = "") -> Run:
        file = self.write("data.jsonl", "".join(json.dumps(record) + "\n" for record in records))
        return self.import_text(AXOLOTL + keys, f"--lengths {file}")

    def test_usual_forms_give_the_same_length(self) -> None:
        question, answer, chat = self.QUESTION, self.ANSWER, self.CHAT
        parts = [{"role": turn["role"], "content": [{"type": "text", "text": turn["content"]}]} for turn in chat]
        records = [{"messages": chat, "id": "x" * 99}, {"messages": parts}, {"prompt": question, "completion": answer},
                   {"conversations": [{"from": "human", "value": question}, {"from": "gpt", "value": answer}]},
                   {"instruction": question[:19], "input": question[:19], "output": answer},
                   {"prompt": chat[:1], "completion": chat[1:]}, {"text": "}" * 156}, {"input_ids": [7] * 40}]
        run = self.import_records(records)
        self.assert_fields(run, {"lengths": [40] * 8, "samples": 8})
        self.assertIn("estimated at 4 bytes", run.stderr)
        as_list = self.write("data.json", json.dumps(records, indent=2))
        self.assertEqual(self.import_text(AXOLOTL, f"--lengths {as_list}").stdout, run.stdout)

    def test_pairs_count_both_answers_only_under_dpo(self) -> None:
        other = [self.CHAT[0], {"role": "assistant", "content": "r" * 40}]
        records = [{"prompt": self.QUESTION, "chosen": self.ANSWER, "rejected": "r" * 40},
                   {"prompt": self.QUESTION, "chosen": self.CHAT, "rejected": other, "messages": self.CHAT}]
        self.assert_fields(self.import_records(records, "rl: dpo\n"), {"lengths": [40, 30, 40, 30], "samples": 2})
        self.assert_fields(self.import_records(records), {"lengths": [40, 40], "samples": 2})

    def test_large_data_set_is_counted_and_sampled_with_its_longest(self) -> None:
        sizes = [4 * (1 + i // 200) for i in range(20_000)] + [800]
        written = json.loads(self.import_records([{"text": "t" * size} for size in sizes]).stdout)
        lengths = written["training"]["lengths"]
        self.assertEqual((written["run"]["samples"], len(lengths), max(lengths)), (20_001, 5000, 201))
        # The file is sorted, and has 2 to 101 tokens. The mean of the sample deviates by 0.35.
        self.assertAlmostEqual(sum(lengths) / len(lengths), 51.5, delta=1.2)

    def test_wrong_files_are_named_with_their_line(self) -> None:
        self.assert_rejected(self.import_records([{"text": "a"}, {"title": "b"}]), 3, "data.jsonl:2")
        for text, words in (('{"text": "a"}\n{"text": "b', "ends inside the record"), ('[{"text": "a"}', "cut off"),
                            ('{"text": "a"}\nb\n', "outside of its records")):
            self.assert_rejected(self.import_text(AXOLOTL, f"--lengths {self.write('data.json', text)}"), 3, words)

    def test_local_data_of_a_configuration_is_read(self) -> None:
        self.write("data/train.json", [{"messages": self.CHAT}] * 10)
        self.write("data/dataset_info.json", {"mine": {"file_name": "train.json"}})
        for text in (AXOLOTL + "val_set_size: 0.2\ndatasets:\n  - path: data/train.json\n",
                     "model_name_or_path: Qwen/Qwen3-8B\ntemplate: qwen\ndataset: mine\nval_size: 2\n"):
            self.assert_fields(self.import_text(text), {"lengths": [40] * 10, "samples": 8})
        run = self.import_text(AXOLOTL + "datasets:\n  - path: data/train.json\n  - path: org/on-the-hub\n")
        self.assert_fields(run, {"mean": 256, "samples": None})

    def test_samples_are_limited_cut_and_split_as_in_the_framework(self) -> None:
        self.write("data/a.json", [{"length": length} for length in (64, 64, 960, 960)])
        self.write("data/b.json", [{"length": 32}])
        self.write("data/dataset_info.json", {name: {"file_name": name + ".json"} for name in "ab"})
        factory = "model_name_or_path: Qwen/Qwen3-8B\ntemplate: qwen\ncutoff_len: 256\ndataset: a"
        axolotl = AXOLOTL + "datasets:\n  - path: data/a.json\n"
        self.assert_fields(self.import_text(factory + ",b\nmax_samples: 2"), {"lengths": [64, 64, 32], "samples": 3})
        self.assert_fields(self.import_text(factory + "\npacking: true"), {"lengths": [64, 64, 256, 256]})
        self.assert_fields(self.import_text(axolotl + "    type: completion"), {"too_long": "split"})
        # 10 steps have 640 sequences, each of half a mean sample.
        self.assert_fields(self.import_text(factory + "\nstage: pt\nmax_steps: 10"), {"samples": 320})
        # 10 steps have 80 sequences, and every second sample is dropped.
        self.assert_fields(self.import_text(axolotl + "max_steps: 10"), {"samples": 160})

    def test_question_takes_the_samples_from_the_file(self) -> None:
        question = ("predict", "--model", "qwen3-0.6b", "--topology", "l4-1", "--lora", "--json")
        data = self.write("data.json", [{"messages": self.CHAT}] * 16)
        lengths = self.write("lengths.txt", "40\n" * 16)
        runs = [json.loads(self.stepcast(*question, *words).stdout)["run"] for words in (
            ("--lengths", data), ("--lengths", lengths), ("--lengths", lengths, "--samples", 16),
            ("--lengths", data, "--samples", 160))]
        self.assertEqual(runs[1:3], runs[:1] * 2)
        self.assertNotEqual(runs[3], runs[0])

    def test_question_uses_fp16_on_a_t4(self) -> None:
        run = self.stepcast("predict", "--model", "smollm2-135m", "--topology", "t4-2", "--samples", 100,
                            "--seq-len", 128)
        self.assertIn("--precision fp16", run.stderr)
        self.assertEqual(run.returncode, 0, run.stderr)

    def test_launch_script_has_the_checkpoint_and_the_data_set_of_the_question(self) -> None:
        data = self.write("data.json", [{"messages": self.CHAT}] * 16)
        run = self.stepcast("search", "--model", "Qwen/Qwen3-0.6B", "--topology", "l4-1", "--lora", "--lengths", data,
                            "--launch")
        self.assertIn("Qwen/Qwen3-0.6B", run.stdout, run.stderr)
        self.assertIn(str(data), run.stdout)


class LaunchScripts(Importing):
    ARGUMENTS = " --model_name_or_path Qwen/Qwen3-8B --per_device_train_batch_size 2 --bf16 True"

    def script(self, text: str, options: str = "") -> Run:
        return self.run_import(self.write("scripts/run.sh", text + "\n"), options)

    def test_launchers_give_the_number_of_gpus(self) -> None:
        for launcher, gpus in (("python", 1), ("torchrun --nnodes 2 --nproc_per_node=4", 8),
                               ("python -m torch.distributed.launch --nproc_per_node 2", 2),
                               ("CUDA_VISIBLE_DEVICES=0,1,2 deepspeed --master_port $PORT", 3),
                               ("deepspeed --include localhost:0,1", 2), ("accelerate launch --num_processes 4", 4),
                               ("torchrun --nnodes 2 --nproc_per_node gpu", 16)):
            self.assert_fields(self.script(f"{launcher} train.py{self.ARGUMENTS} --model_max_length 512"),
                               {"num_gpus": gpus, "global_batch_size": 2 * gpus, "seq_len": 512, "recompute": "none"})

    def test_config_name_names_the_model_unless_a_checkpoint_differs(self) -> None:
        command = "torchrun --nproc_per_node 8 run_clm.py --block_size 512 --per_device_train_batch_size 1 --bf16"
        llama = command + " --config_name ./Meta-Llama-3-8B"
        self.assert_fields(self.script(llama), {"model": "llama3-8b", "ignored_settings": None})
        self.assert_fields(self.script(llama, "--model qwen3-8b"), {"model": "qwen3-8b"})
        self.assert_fields(self.script(llama + " --model_name_or_path ./Meta-Llama-3-8B"), {"model": "llama3-8b"})
        self.assert_rejected(self.script(llama + " --model_name_or_path Qwen/Qwen3-8B"), 6, "config_name")
        file = self.write("tiny/config.json", TINY_LLAMA)
        for path in (file, file.parent):
            run = self.script(f"{command} --config_name {path}")
            self.assertEqual(json.loads(run.stdout)["model"]["hidden_size"], 256)

    def test_trl_command_has_the_defaults_of_trl(self) -> None:
        run = self.script("trl sft --accelerate_config zero3 --num_processes 4 --use_peft --lora_target_modules q_proj "
                          "k_proj --packing" + self.ARGUMENTS)
        self.assert_fields(run, {"num_gpus": 4, "zero_stage": 3, "rank": 16, "targets": ["k_proj", "q_proj"],
                                 "seq_len": 1024, "recompute": "full", "batching": "packed"})
        self.assert_fields(self.script("trl dpo --no_gradient_checkpointing" + self.ARGUMENTS),
                           {"objective": "dpo", "recompute": "none"})

    def test_files_that_the_command_names_are_read_and_overridden(self) -> None:
        self.write("accelerate.yaml", "distributed_type: FSDP\nnum_processes: 4\n")
        self.write("sft.yaml", "model_name_or_path: Qwen/Qwen3-8B\nmax_length: 256\nper_device_train_batch_size: 4\n")
        run = self.script("accelerate launch --config_file $ROOT/accelerate.yaml sft.py --config sft.yaml "
                          "--max_length=64")
        self.assert_fields(run, {"num_gpus": 4, "zero_stage": 3, "seq_len": 64, "micro_batch_size": 4})
        self.write("lf.yaml", "model_name_or_path: Qwen/Qwen3-8B\nfinetuning_type: lora\n")
        self.assert_fields(self.script("CUDA_VISIBLE_DEVICES=0,1 llamafactory-cli train lf.yaml lora_rank=4"),
                           {"num_gpus": 2, "rank": 4})
        self.write("axolotl.yml", AXOLOTL)
        self.assert_fields(self.script("accelerate launch -m axolotl.cli.train axolotl.yml --deepspeed ds_zero2.json"),
                           {"zero_stage": 2, "seq_len": 256})
        run = self.script(f"tune run --nproc_per_node 2 x --config {PUBLIC}/torchtune/llama3.1-full.yaml batch_size=3")
        self.assert_fields(run, {"like": "torchtune", "num_gpus": 2, "micro_batch_size": 3})
        run = self.script(f"tune run x --config {PUBLIC}/torchtune/llama3.1-qlora.yaml dataset.packed=true "
                          "tokenizer.max_seq_len=2048 dataset=torchtune.datasets.slimorca_dataset", "--accept dataset")
        self.assert_fields(run, {"batching": "packed"})
        self.assertIn("/moved/axolotl.yml is the file", self.script("axolotl train /moved/axolotl.yml").stderr)
        self.assert_rejected(self.script("axolotl train absent.yml"), 2, "--with")

    def test_program_supplies_its_defaults_and_its_trainer(self) -> None:
        self.write("train.py", 'class Arguments:\n    model_max_length: int = field(\n        default=384)\n'
                               '    # bits: int = 8\n    bits: int = 4\n\n'
                               'parser.add_argument("--lora_rank", type=int, default=64)\n'
                               'DPOTrainer(peft_config=LoraConfig(target_modules="all-linear") if a else None)\n')
        command = "python train.py" + self.ARGUMENTS
        self.assert_rejected(self.script(command), 2, "--set use_peft=true")
        self.assert_fields(self.script(command + " --use_lora True"), {
            "seq_len": 384, "rank": 64, "targets": ["all_linear"], "base_weights": "nf4", "objective": "dpo"})
        self.assert_fields(self.script(command + " --lora_r 4 --bits 16 --max_seq_length 128"),
                           {"seq_len": 128, "rank": 4, "base_weights": "unquantized"})

    def test_defaults_may_be_in_a_module_of_arguments(self) -> None:
        self.write("src/argument.py", "class Arguments:\n    lora_enable: bool = False\n    max_length: int = 96\n")
        self.write("src/train.py", "from src.argument import Arguments\nif lora_enable:\n    LoraConfig()\n")
        run = self.script(f"python src/train.py --data_path=a.json{self.ARGUMENTS} --data_flatten --vision_tower_lr 1"
                          """ --gradient_checkpointing_kwargs '{"use_reentrant": false}'""")
        self.assert_fields(run, {"rank": None, "seq_len": 96, "batching": "padding_free"})

    def test_adapters_in_the_program_count_only_if_they_are_always_added(self) -> None:
        def program(code: str) -> Run:
            self.write("train.py", code)
            return self.script("python train.py" + self.ARGUMENTS)
        self.assert_fields(program("def main():\n    if a:\n        f()\n    get_peft_model(m, LoraConfig(r=4))\n"),
                           {"rank": 4})
        self.assert_fields(program("FastLanguageModel.from_pretrained(m)\nFastLanguageModel.get_peft_model(m, r=2)\n"),
                           {"rank": 2, "like": "unsloth"})
        for code in ("if a:\n    get_peft_model(m, c)\n", "def adapt():\n    get_peft_model(m, c)\n",
                     "c = LoraConfig()\nSFTTrainer(peft_config=c if a else None)\n"):
            self.assert_rejected(program(code), 2, "--set use_peft=true")

    def test_options_that_the_program_passes_on_count_under_any_name(self) -> None:
        self.write("train.py", 'parser.add_argument("--accum", default=3)\n'
                               "TrainingArguments(per_device_train_batch_size=args.size,\n"
                               "    gradient_accumulation_steps=args.accum, bf16=not my_args.exact,\n"
                               "    max_steps=args.rounds * 2)\nSFTTrainer(max_seq_length=96, packing=True)\n")
        command = "python train.py --model_name_or_path Qwen/Qwen3-8B --num_train_epochs 1 --size 5"
        self.assert_fields(self.script(command), {
            "micro_batch_size": 5, "global_batch_size": 15, "seq_len": 96, "batching": "concatenated"})
        self.assert_fields(self.script(command + " --accum 2"), {"global_batch_size": 10})
        self.assert_rejected(self.script(command + " --exact --rounds 4"), 6, "--accept exact,rounds")

    def test_program_may_always_turn_checkpointing_on(self) -> None:
        kbit = "model = prepare_model_for_kbit_training(model)\n"
        for code, flags, recompute in (("model.gradient_checkpointing_enable()\n", "", "full"),
                                       ("if a:\n    model.gradient_checkpointing_enable()\n", "", "none"),
                                       (kbit, " --use_lora --load_in_4bit", "full"), (kbit, " --use_lora", "none")):
            self.write("train.py", code)
            self.assert_fields(self.script("python train.py" + self.ARGUMENTS + flags), {"recompute": recompute})

    def test_names_that_resemble_harmless_ones_are_not_ignored(self) -> None:
        command = "torchrun --nproc_per_node 2 train.py" + self.ARGUMENTS
        self.assert_fields(self.script(command + " --do_lora --lora_dim 4 --lora_targets k_proj"
                                                 " --ds_config_path zero2.json"),
                           {"rank": 4, "targets": ["k_proj"], "zero_stage": 2})
        for flag in ("--peft_config_path a.json", "--config_file a.json", "--use_lora --lora_layers 4"):
            self.assert_rejected(self.script(f"{command} {flag}"), 6, "not supported")

    def test_only_the_trained_samples_of_a_local_data_set_count(self) -> None:
        data = self.write("data.jsonl", '{"text": "a sample"}\n' * 10)
        self.assert_fields(self.script(f"python train.py{self.ARGUMENTS} --data_path {data} --val_size 0.2"),
                           {"samples": 8})
        shard = f"{AXOLOTL}datasets: [{{path: {data}}}]\ndataset_shard_num: 2\n"
        self.assert_fields(self.import_text(shard), {"samples": None})
        tune = ("model: {_component_: torchtune.models.llama3.llama3_8b}\nbatch_size: 1\ndtype: bf16\n"
                f"optimizer: {{_component_: torch.optim.AdamW}}\ndataset: {{data_files: {data}, split: 'train[:5]'}}\n")
        self.assert_fields(self.run_import(self.write("8B_single_device.yaml", tune)), {"samples": None, "num_gpus": 1})

    def test_old_keys_select_the_defaults_of_old_trl(self) -> None:
        model = "model_name_or_path: Qwen/Qwen3-8B\nper_device_train_batch_size: 1\nbf16: true\n"
        self.assert_fields(self.import_text(model + "beta: 0.1\nmax_length: 64\nevaluation_strategy: steps\n"),
                           {"recompute": "none", "seq_len": 64})
        handbook = model + "max_seq_length: 64\ndataset_mixer: {example/chat: 1.0}\n"
        self.assert_fields(self.import_text(handbook), {"batching": "concatenated"})
        self.assert_fields(self.import_text(handbook, "--set packing=false"), {"batching": "padded"})

    def test_named_reference_model_is_a_second_model(self) -> None:
        dpo = "model_name_or_path: Qwen/Qwen3-8B\nbeta: 0.1\nuse_peft: true\nref_model_path: Qwen/Qwen3-8B\n"
        self.assert_fields(self.import_text(dpo), {"reference": "copy"})
        self.assert_fields(self.import_text(dpo, "--set ref_model_path=null"), {"reference": "adapters_off"})
        self.assert_fields(self.script(f"python a.py{self.ARGUMENTS} --beta 0.1 --use_lora --ref_model_path b"),
                           {"objective": "dpo", "reference": "copy"})

    def test_rank_of_llama_factorys_saved_adapters_is_an_assumption(self) -> None:
        command = f"llamafactory-cli train{self.ARGUMENTS} --finetuning_type lora --adapter_name_or_path out/sft"
        self.assertIn("the saved adapters in out/sft", self.script(command).stderr)
        self.assertNotIn("the saved adapters", self.script(command + " --create_new_adapter").stderr)

    def test_ms_swift_has_its_own_defaults(self) -> None:
        command = "swift sft --model Qwen/Qwen3-8B --max_length 512"
        # The default accumulation gives at least 16 sequences: ceil(16 / 3) steps on each of 3 GPUs.
        self.assert_fields(self.script("NPROC_PER_NODE=3 " + command), {
            "num_gpus": 3, "global_batch_size": 18, "rank": 8, "alpha": 32, "targets": ["all_linear"],
            "recompute": "full", "precision": "bf16", "too_long": "drop"})
        self.assert_fields(self.script(command + " --quant_method bnb --quant_bits 4"),
                           {"num_gpus": 1, "base_weights": "nf4_double"})
        split = "CUDA_VISIBLE_DEVICES=0,1 " + command
        self.assert_rejected(self.script(split), 6, "device_map")
        self.assert_fields(self.script(split, "--set device_map=null"), {"num_gpus": 1})
        self.assert_fields(self.script(f"NPROC_PER_NODE=$(count) {command} --train_type full --deepspeed zero3"),
                           {"num_gpus": 8, "rank": None, "zero_stage": 3})
        self.assert_fields(self.script("source absent.env\n" + command), {"seq_len": 512})
        self.assert_fields(self.script(command.replace("sft", "rlhf")), {"objective": "dpo"})
        self.assert_rejected(self.script(command.replace("sft", "rlhf") + " --rlhf_type grpo"), 6, "not modeled")
        self.assert_rejected(self.script(command + " --freeze_parameters_ratio 0.5"), 6, "not supported")
        self.assert_fields(self.import_text("model: Qwen/Qwen3-8B\ntuner_type: full\nENV: {NPROC_PER_NODE: 2}\n"),
                           {"num_gpus": 2, "rank": None})

    def test_ms_swift_takes_the_size_of_images_from_the_environment(self) -> None:
        # A token of Qwen3-VL has 32 x 32 pixels.
        self.assert_fields(self.script("IMAGE_MAX_TOKEN_NUM=256 swift sft --model Qwen/Qwen3-VL-2B"), {
            "images": {"count": 1, "pixels": 256 * 32 * 32, "freeze_tower": True, "freeze_projector": True}})

    def test_layout_of_the_program_does_not_matter(self) -> None:
        for bits, weights in ((4, "nf4"), (8, "int8")):
            self.write("t.py", "p.add_argument('-b', '--per_device_train_batch_size', default=2)\n"
                       f"AutoModelForCausalLM.from_pretrained(n, dtype = torch.bfloat16, load_in_{bits}bit = True)\n"
                       "get_peft_model(m, LoraConfig(\n\tr=64))\ntorch.zeros(3, dtype=torch.float32)\n")
            run = self.script("python t.py --model_name_or_path meta-llama/Llama-3.2-1B --do_train --bf16")
            self.assert_fields(run, {"micro_batch_size": 2, "rank": 64, "base_weights": weights})
            self.assertIn("torch_dtype=bfloat16", run.stdout + run.stderr)

    def test_literal_arguments_in_the_program_count(self) -> None:
        self.write("train.py", 'Trainer(args=TrainingArguments(\n    "a,b(", optim="adafactor" if x else "sgd",\n'
                               '    bf16=True, kwargs=dict(fp16=True), gradient_checkpointing=True))\nf(max_steps=5)\n')
        self.assert_fields(self.script("python train.py --model Qwen/Qwen3-8B --per_device_train_batch_size 2"),
                           {"precision": "bf16", "recompute": "full", "optimizer": "adamw", "samples": None})

    def test_program_may_select_deepspeed_and_the_checkpointing_of_unsloth(self) -> None:
        command = f"torchrun --nproc_per_node 2 train.py{self.ARGUMENTS}"
        self.write("train.py", 'SFTConfig(deepspeed="ds_z3_config.json", max_length=4_096)\n')
        self.assert_fields(self.script(command), {"zero_stage": 3, "seq_len": 4096})
        self.write("train.py", 'm = FastLanguageModel.from_pretrained(name)\n'
                               'FastLanguageModel.get_peft_model(m, use_gradient_checkpointing="unsloth")\n')
        self.assert_fields(self.script(command), {"recompute": "full", "offload_activations": True})

    def test_an_option_with_store_false_turns_its_destination_off(self) -> None:
        self.write("train.py", 'p.add_argument("--no-gc", dest="gradient_checkpointing", action="store_false")\n'
                               'p.add_argument("--use_liger_kernel", action="store_false")\n')
        command = f"python train.py{self.ARGUMENTS}"
        self.assert_fields(self.script(command), {"recompute": "full", "like": "transformers-liger"})
        self.assert_fields(self.script(command + " --no-gc --use_liger_kernel"),
                           {"recompute": "none", "like": "transformers"})

    def test_first_samples_and_the_optimizer_that_accelerate_offloads(self) -> None:
        self.write("a.json", [{"length": length} for length in (32, 64, 960)])
        run = self.script(f"deepspeed train.py{self.ARGUMENTS} --dataset_name a.json --max_train_samples 2 "
                          "--optim adafactor --deepspeed ds_z2_offload_config.json")
        self.assert_fields(run, {"lengths": [32, 64], "optimizer": "adamw"})
        self.write("own.json", {"zero_optimization": {"stage": 2, "offload_optimizer": {"device": "cpu"}},
                                "zero_force_ds_cpu_optimizer": False})
        self.assert_fields(self.script(f"deepspeed train.py{self.ARGUMENTS} --optim sgd --deepspeed own.json"),
                           {"optimizer": "sgd"})

    def test_the_file_may_follow_a_setting(self) -> None:
        run = self.stepcast("import", "auto", "--set", "micro_batch_size=2", self.write("a.yaml", AXOLOTL),
                            "--topology", "h100")
        self.assert_fields(run, {"micro_batch_size": 2})

    def test_an_export_turns_on_only_the_kernels_that_were_asked_for(self) -> None:
        file = self.write("run.json", self.script(f"python train.py{self.ARGUMENTS}").stdout)
        for change, text in ("stack=unsloth", '"torch_compile": false'), ("training.loss=fused", '"geglu": false'):
            self.assertIn(text, self.stepcast("export", "accelerate", file, "--set", change, "-o", "-").stdout)

    def test_accelerate_completes_the_sharding(self) -> None:
        self.write("ds.json", {"zero_optimization": {"stage": "auto"}})
        program = f" train.py{self.ARGUMENTS}"
        launch = "accelerate launch --use_deepspeed --deepspeed_config_file ds.json --zero_stage 3"
        self.assert_fields(self.script(launch + program), {"zero_stage": 3})
        self.assert_rejected(self.script(f"deepspeed{program} --deepspeed ds.json"), 2, "write the stage")
        self.assert_fields(self.script("accelerate launch --config_file absent/fsdp2.yaml" + program),
                           {"master_weights": False})

    def test_runs_may_differ_only_in_their_visible_gpus(self) -> None:
        text = f"for g in 0,1 0,1,2; do CUDA_VISIBLE_DEVICES=$g deepspeed train.py{self.ARGUMENTS}; done"
        self.assert_fields(self.script(text, "--set command=2"), {"num_gpus": 3})

    def test_ms_swift_follows_its_presets_and_its_split(self) -> None:
        run = self.script("NPROC_PER_NODE=2 swift sft --model Qwen/Qwen3-0.6B --torch_dtype float32 --fp16 false "
                          "--deepspeed zero2 --dataset org/data#1000 --split_dataset_ratio 0.1")
        self.assert_fields(run, {"precision": "fp32", "samples": 900, "traits": {"reduce_bucket_size": 200_000_000}})

    def test_ms_swift_evaluates_whenever_it_saves(self) -> None:
        command = ("swift sft --model Qwen/Qwen3-0.6B --dataset org/data#1000 --split_dataset_ratio 0.1 "
                   "--per_device_eval_batch_size 8")
        self.assertIn("logits take up to", self.script(command).stderr)
        self.assert_fields(self.script(command + " --save_strategy no"), {"samples": 1000})

    def test_ms_swift_pads_the_sequences_that_it_splits(self) -> None:
        # The next multiple of 2 pieces on each of 4 ranks is 1,024.
        run = self.script("NPROC_PER_NODE=4 swift sft --model Qwen/Qwen3-0.6B --max_length 1023 "
                          "--sequence_parallel_size 4")
        self.assert_fields(run, {"cp": 4, "seq_len": 1024})
        self.assertIn("padded to 1024 tokens", run.stderr)
        run = self.script("NPROC_PER_NODE=4 swift sft --model Qwen/Qwen3-0.6B --sequence_parallel_size 4",
                          f"--lengths {self.write('len.json', '[101, 1023]')}")
        self.assert_fields(run, {"cp": 4, "seq_len": 1024})

    def test_the_longest_sample_is_not_the_length_of_a_packed_sequence(self) -> None:
        command = "swift sft --model Qwen/Qwen3-0.6B --packing true"
        self.assert_rejected(self.script(command, f"--lengths {self.write('len.json', '[101, 333]')}"), 2, "--seq-len")
        self.assertIn("left out: max_length", self.script(command + " --max_length 512 --packing_length 4096").stderr)

    def test_dpo_may_add_the_loss_of_sft(self) -> None:
        self.assert_fields(self.script("swift rlhf --model Qwen/Qwen3-0.6B --loss_type sigmoid bco_pair sft"),
                           {"objective": "dpo"})

    def test_options_may_precede_the_file_of_axolotl(self) -> None:
        self.write("axolotl.yml", AXOLOTL)
        for command in ("axolotl train --micro-batch-size 4 --gradient-checkpointing axolotl.yml",
                        "accelerate launch -m axolotl.cli.train --micro_batch_size=4 axolotl.yml"):
            self.assert_fields(self.script(command), {"micro_batch_size": 4, "seq_len": 256})

    def test_argument_replaces_a_section_of_the_file(self) -> None:
        self.write("sft.yaml", "model_name_or_path: Qwen/Qwen3-0.6B\ndeepspeed: {zero_optimization: {stage: 3}}\n")
        for value, stage in ("zero2.json", 2), ("None", 0):
            self.assert_fields(self.script(f"trl sft --config sft.yaml --deepspeed {value}"), {"zero_stage": stage})

    def test_program_without_autocast_computes_in_the_dtype_that_it_loads(self) -> None:
        # A dtype that the program computes usually follows --bf16 and --fp16.
        for dtype, precision in (("", "bf16"), (", dtype=torch.float16", "fp16"),
                                 (", dtype=torch.float16 if args.fp16 else None", "fp32")):
            self.write("train.py", f"model = AutoModelForCausalLM.from_pretrained(name{dtype})\n")
            run = self.script("python train.py --model_name_or_path Qwen/Qwen3-0.6B --per_device_train_batch_size 2")
            self.assert_fields(run, {"precision": precision})

    def test_removed_arguments_show_the_defaults_of_transformers_4(self) -> None:
        self.write("train.py", "model = AutoModelForCausalLM.from_pretrained(name)\n")
        for sharding in ("", " --fsdp full_shard"):
            command = f"torchrun --nproc_per_node 2 train.py{self.ARGUMENTS}{sharding}"
            self.assert_fields(self.script(command), {"master_weights": False})
            self.assert_fields(self.script(command + " --evaluation_strategy no"), {"master_weights": True})

    def test_frozen_weights_are_in_fp32_only_if_trl_loads_them_without_deepspeed(self) -> None:
        command = f"torchrun --nproc_per_node 2 sft.py{self.ARGUMENTS} --use_peft"
        self.assert_fields(self.script(command), {"upcast_frozen": True})
        self.assert_fields(self.script(command + " --deepspeed zero2.json"), {"upcast_frozen": None})
        self.write("sft.py", "from trl import SFTConfig\nSFTTrainer(load_model())\n")
        self.assert_fields(self.script(command), {"upcast_frozen": None})

    def test_saved_adapters_are_not_taken_for_full_training(self) -> None:
        self.assert_rejected(self.script(f"python dpo.py{self.ARGUMENTS} --adapter_path out"), 3, "use_peft=true")

    def test_unknown_values_matter_only_where_they_change_the_run(self) -> None:
        command = f"torchrun --nproc_per_node 2 train.py{self.ARGUMENTS} --learning_rate $LR --output_dir $OUT"
        self.assert_fields(self.script(command), {"num_gpus": 2})
        command += " --gradient_accumulation_steps $STEPS"
        self.assert_rejected(self.script(command), 3, "--set STEPS=")
        for setting in ("STEPS=3", "gradient_accumulation_steps=3"):
            self.assert_fields(self.script(command, "--set " + setting), {"global_batch_size": 12})
        self.assert_rejected(self.script(f"python train.py{self.ARGUMENTS} --new_method"), 6, "--accept new_method")
        self.assert_rejected(self.script(f"python train.py{self.ARGUMENTS}\n --fsdp full_shard"), 3, "backslash")

    def launch(self, flags: str = "", code: str = "", program: str = "own.py") -> Run:
        self.write(program, code)
        return self.run_import(self.write("own.sh", f"torchrun {program} --model_name_or_path gpt2 --do_train {flags}"))

    def test_code_and_arguments_combine_as_in_python(self) -> None:
        self.assert_fields(self.launch("", "DPOTrainer(m)", "align_sft_model.py"), {"objective": "dpo"})
        self.assert_fields(self.launch("", "trainer = Trainer(m)", "sft_for_dpo.py"), {"objective": "next_token"})
        self.assert_fields(self.launch("--use_lora --width 32", "LoraConfig(lora_alpha=args.width, r=args.width)"),
                           {"rank": 32, "alpha": 32})
        self.assert_fields(self.launch("--gradient_checkpointing False", "m.gradient_checkpointing_enable()"),
                           {"recompute": "full"})
        self.assert_fields(self.launch("--bf16 --use_lora --load_in_8bit", "if a:\n    f(load_in_4bit=True)"),
                           {"base_weights": "int8"})

    def test_words_count_only_where_they_configure_the_run(self) -> None:
        self.assert_fields(self.launch("", "SFTTrainer(m)", "sft_for_dpo.py"), {"objective": "next_token"})
        self.assert_fields(self.launch("--bf16", "torch.zeros(1, dtype=torch.float32)"), {"master_weights": False})
        self.assert_fields(self.launch("--bf16 t --output_dir out/controlnet", "UnslothSFTConfig(max_length=96)"),
                           {"precision": "bf16", "seq_len": 96})
        code = "class MySFTConfig(SFTConfig): pass\nMySFTConfig(per_device_train_batch_size=2)"
        self.assert_fields(self.launch("--lora_path ''", code), {"micro_batch_size": 2})
        for command in ("swift sft --output_dir out/quantize --device_map cuda:0", "torchrun /rlhf/swift/cli/sft.py"):
            script = self.write("swift.sh", command + " --model gpt2 --per_device_train_batch_size 1")
            self.assert_fields(self.run_import(script), {"objective": "next_token"})

    def test_settings_of_a_program_are_not_dropped(self) -> None:
        run = self.launch("""--gradient_checkpointing --gradient_checkpointing_kwargs '{"every_n_layers": 2}'""")
        self.assert_fields(run, {"recompute": "every 2"})
        self.assert_fields(self.launch("--lora_target_modules attn.c_proj"), {"targets": ["o_proj"]})
        self.assertIn("--set max_length=N", self.launch("", "SFTConfig(max_length=LIMIT)").stderr)
        run = self.launch("--bf16", 'AutoModelForCausalLM.from_pretrained(m, attn_implementation="eager")')
        self.assert_fields(run, {"attention": "unfused"})
        run = self.launch("", 'SFTConfig(packing=True, packing_strategy="wrapped", loss_type="nll")')
        self.assert_fields(run, {"batching": "concatenated", "loss": "plain"})
        self.assert_fields(self.launch("", "DPOTrainer(DPOConfig(precompute_ref_log_probs=True))"),
                           {"reference": "precomputed"})
        self.assert_rejected(self.launch("", "SimPOTrainer(m)"), 6, "simpo")
        self.assert_rejected(self.launch("", "get_peft_model(m, LoraConfig(use_dora=True))"), 6, "DoRA")

    def test_several_runs_are_named_and_selected(self) -> None:
        command = f"python train.py{self.ARGUMENTS} --max_length $n --lr $lr"
        text = f"for n in 64 128; do for lr in 1 2; do {command}; done; done"
        self.assertIn("of the 2 different runs", self.script(text).stderr)
        self.assert_fields(self.script(text, "--set command=2"), {"seq_len": 128})
        self.assert_rejected(self.script(text, "--set command=3"), 2, "from 1 to 2")


class TrainerOutput(Importing):
    ADAPTERS = {"peft_type": "LORA", "base_model_name_or_path": "Qwen/Qwen3-0.6B", "r": 4, "target_modules": ["q_proj"]}

    def test_state_gives_the_batch_the_data_set_and_the_time(self) -> None:
        # 50 steps of 8 samples are 0.4 epochs of 1,000 samples.
        self.write("out/adapter_config.json", self.ADAPTERS)
        state = self.write("out/trainer_state.json", json.dumps({
            "epoch": 0.4, "global_step": 50, "max_steps": 50, "num_train_epochs": 1, "train_batch_size": 2,
            "log_history": [{"epoch": 0.1, "grad_norm": float("nan")},
                            {"train_runtime": 125.0, "train_samples_per_second": 3.2}]}, indent=2, sort_keys=True))
        for path in (state, state.parent):
            run = self.run_import(path, "--gpus 2 --seq-len 64")
            self.assert_fields(run, {"rank": 4, "micro_batch_size": 2, "global_batch_size": 8, "samples": 1000,
                                     "epochs": 0.4})
            self.assertEqual(json.loads(run.stdout)["measured"]["step_time"], "2.5 s")
        self.assert_rejected(self.run_import(self.folder), 3, "is a folder without")
        self.write("out/checkpoint-50/training_args.bin", "data.pkl")
        self.assert_rejected(self.run_import(state), 3, "does not hold TrainingArguments")

    def test_saved_arguments_keep_their_nested_settings(self) -> None:
        def saved(**settings: object) -> Run:
            settings |= {"_name_or_path": "meta-llama/Llama-3.2-1B", "per_device_train_batch_size": 2, "bf16": True}
            self.write("config.yaml", json.dumps({key: {"value": value} for key, value in settings.items()}))
            return self.run_import(self.write("wandb-metadata.json", '{"gpu_count": 8}'), "--seq-len 512")
        run = saved(deepspeed={"zero_optimization": {"stage": 3}}, accelerator_config={"split_batches": False},
                    parallelism_config={"tp_size": 1}, train_sampling_strategy="group_by_length")
        self.assert_fields(run, {"zero_stage": 3})
        self.assertIn("train_sampling_strategy", run.stdout + run.stderr)
        self.assert_fields(saved(use_liger_kernel=True, label_smoothing_factor=0.1, gradient_checkpointing=True,
                                 gradient_checkpointing_kwargs={"every_n_layers": 2}),
                           {"loss": "plain", "recompute": "every 2"})
        run = saved(torch_compile=True, torch_compile_backend="eager", peft_config={"default": {"lora_bias": True}})
        self.assert_fields(run, {"compile": None})
        self.assertIn("lora_bias: training the biases", run.stderr)
        self.assert_rejected(saved(parallelism_config={"tp_size": 2}), 6, "tp_size")
        self.assert_rejected(saved(beta=0.1, generate_during_eval=False), 6, "orpo")
        self.assert_rejected(saved(accelerator_config={"split_batches": True}), 6, "split_batches")
        run = saved(ddp_bucket_cap_mb=1, fp8=True, pad_to_multiple_of=512)
        self.assert_fields(run, {"bucket_size": f"{2 ** 20} B", "precision": "fp8"})
        self.assertIn("left out: pad_to_multiple_of", run.stderr)
        self.assert_rejected(saved(precompute_ref_log_probs=False, reference_free=True), 6, "reference_free")

    def test_a_run_has_the_gpus_that_wandb_recorded(self) -> None:
        metadata = self.write("wandb-metadata.json", {"gpu_count": 4, "args": [
            "--model_name_or_path", "gpt2", "--per_device_train_batch_size", "2"]})
        self.assert_fields(self.run_import(metadata), {"num_gpus": 4})
        self.write("config.yaml", {"_name_or_path": {"value": "gpt2"}, "per_device_train_batch_size": {"value": 2}})
        self.assert_fields(self.run_import(metadata), {"num_gpus": 4})

    def test_log_gives_the_size_of_the_data_set(self) -> None:
        log = self.write("train.log", "***** Running training *****\n  Num examples = 1,000\n  Num Epochs = 2\n"
                         "  Instantaneous batch size per device = 2\n"
                         "  Total train batch size (w. parallel, distributed & accumulation) = 4\n"
                         "  Gradient Accumulation steps = 2\n  Total optimization steps = 500\n{'loss': 1.5}\n"
                         "***** Running Evaluation *****\n  Num examples = 30\n")
        run = self.run_import(self.write("adapter_config.json", self.ADAPTERS), f"--log {log} --seq-len 64")
        self.assert_fields(run, {"samples": 1000, "epochs": 2})

    def import_logged(self, name: str, *rows: str) -> Run:
        rows = ("bf16=True", "gradient_checkpointing=True", "per_device_train_batch_size=2", *rows)
        log = self.write("train.log", f"Training/evaluation parameters {name}(\n" + ",\n".join(rows) + ",\n)\n")
        return self.run_import(log, "--model gpt2 --seq-len 64 --gpus 1")

    def test_logged_arguments_count_like_saved_ones(self) -> None:
        self.assert_fields(self.import_logged("SFTConfig", "loss_type=chunked_nll", "packing_strategy=bfd"),
                           {"loss": "chunked_nll"})
        # TRL had no packing_strategy while it concatenated the samples.
        for rows, batching in ((["packing_strategy=ffd"], "packed"), (["packing_strategy=wrapped"], "concatenated"),
                               ([], "concatenated")):
            self.assert_fields(self.import_logged("SFTConfig", "packing=True", *rows), {"batching": batching})
        self.assert_fields(self.import_logged("SFTConfig", "gradient_checkpointing_kwargs={'every_n_layers': 2}",
                                              "parallelism_config={'tp_size': 1, 'cp_size': 1}"),
                           {"recompute": "every 2"})
        self.assert_rejected(self.import_logged("SFTConfig", "parallelism_config={'cp_size': 4}"), 6, "cp_size")

    def test_the_class_of_logged_arguments_states_the_method(self) -> None:
        self.assert_fields(self.import_logged("DPOConfig", "precompute_ref_log_probs=True"),
                           {"objective": "dpo", "reference": "precomputed"})
        for method in ("CPO", "GKD"):
            self.assert_rejected(self.import_logged(method + "Config"), 6, method.lower())

    def test_each_message_of_torchtitan_counts(self) -> None:
        def log(message: str) -> pathlib.Path:
            return self.write("titan.log", "".join(f"[titan] - INFO - {line}\n" for line in (
                "Building 1-D device mesh with ['dp_shard'], [8]", "Building llama3 8B", message, message,
                "Trainer is initialized with local batch size 1, global batch size 8, sequence length 512, total")))
        self.assert_fields(self.stepcast("import", "auto", log("Converted Linear layers to MXFP8Linear"),
                                         "--topology", "b200"), {"precision": "mxfp8"})
        self.assert_rejected(self.run_import(log("Converted Linear layers to NVFP4Linear")), 6, "nvfp4")
        toml = self.write("run.toml", '[model]\nname = "llama3"\nflavor = "8B"\n'
                                      '[training]\nlocal_batch_size = 1\nseq_len = 512\n')
        self.assert_rejected(self.run_import(toml, f"--log {log('Swapped to MXLinear layers')}"), 3, "fp8 in the log")
        toml.write_text(toml.read_text() + '[activation_checkpoint]\nmode = "full"\n')
        file = log("Applied selective activation checkpointing to the model")
        file.write_text(file.read_text() + "".join(
            f"[titan] - INFO - step: {step} loss: 6.3 memory: 40.00GiB(50.00%) tps: 1,000\n" for step in range(1, 30)))
        self.assertIn("only with selective_ac_option = 1", self.run_import(toml, f"--log {file}").stderr)

    def test_memory_tracker_casts_doubt_on_the_step_time(self) -> None:
        for metric, has_note in (("", False), (", 'before_init_mem_cpu': 1000", True)):
            log = self.write("train.log", f"{{'train_runtime': 10.0, 'train_steps_per_second': 0.5{metric}}}\n")
            run = self.run_import(self.write("adapter_config.json", self.ADAPTERS), f"--log {log} --seq-len 64")
            self.assertIn("a step takes", run.stderr)
            self.assertEqual("memory tracker" in run.stderr, has_note)


if __name__ == "__main__":
    unittest.main()
