"""Fine-tuning configurations come out of `stepcast import` as their frameworks would run them.

The manifest is like that of public_configurations_test.py, but names a shipped model instead of sizes. Its expected
values are model-labelled, from the frameworks' source code. STEPCAST_BINARY is the program under test.
"""
import json
import unittest
from typing import Any

from importing import AXOLOTL, DEFAULTS, PUBLIC, TINY_LLAMA, Importing, Run

MANIFEST = json.loads((PUBLIC / "manifest.json").read_text())
LORA = "adapter: lora\nlora_r: 8\n"
MEGATRON = ("train --num-layers 2 --hidden-size 64 --num-attention-heads 4 --seq-length 64 --vocab-size 128 "
            "--micro-batch-size 1 --global-batch-size 8 --bf16 ")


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
            for key in ("precision", "trainable_parameters", "peak_memory_bytes", "simulated"):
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


if __name__ == "__main__":
    unittest.main()
