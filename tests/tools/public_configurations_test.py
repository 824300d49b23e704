"""Public configurations come out of `stepcast import` with the right parameter count and plan.

Each file in tests/frameworks/public keeps only the settings that determine the model and plan, or could be mistaken
for them. Launch scripts are reduced to their flags, plus lines written for this test that reproduce printed commands,
`bash -c` and disabled flags. Runs are placed on dgx-h100 and need not fit in memory. manifest.json has a row per file:

  repository, path, commit  the source on GitHub (possibly a branch, pull request or fork); `note` has remarks
  options                   import options, chosen for the test, for what the source leaves open
  sizes, parameters         the model by the framework's rules or published sizes, counted without stepcast;
                            vocabulary padding counts only if the source states it
  expected                  plan and batch by the framework's rules; DEFAULTS are always compared
  refused                   the expected error text; these rows do not count toward the required 40

STEPCAST_BINARY is the program under test.
"""
import json
import os
import pathlib
import subprocess
import tempfile
import unittest

ROOT = pathlib.Path(__file__).resolve().parents[2]
PUBLIC = ROOT / "tests" / "frameworks" / "public"
STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
# These fields are compared for every run. A scenario and the manifest both omit these values.
DEFAULTS = {"tp": 1, "pp": 1, "dp": 1, "cp": 1, "ep": 1, "virtual_stages": 1, "micro_batch_size": 1,
            "zero_stage": 0, "sequence_parallel": False, "schedule": "one_f_one_b", "recompute": "none",
            "offload": "none", "precision": "bf16"}


def count(kind, layers, hidden, heads, kv_heads, ffn, vocab, *, head_dim=0, tied=False, positions=0, bias=None,
          qkv_bias=False, qk_norm=None, sinks=False, latent=None, experts=None, embedding_norm=False, bert=None):
    """Counts parameters without stepcast.

    Kind "gpt" has layer norms, biases and two MLP matrices; "llama" has RMS norms, no biases and three.
    """
    bias = kind == "gpt" if bias is None else bias
    norm, up = (2 * hidden, 1) if kind == "gpt" else (hidden, 2)
    head_dim = head_dim or hidden // heads

    def mlp(width):
        return (up + 1) * hidden * width + bias * (up * width + hidden)

    qkv = (heads + 2 * kv_heads) * head_dim
    attention = (hidden + (bias or qkv_bias)) * qkv + (heads * head_dim + bias) * hidden + sinks * heads
    attention += {None: 0, "per_head": 2 * head_dim, "all_heads": (heads + kv_heads) * head_dim}[qk_norm]
    if latent:
        q_rank, kv_rank, still, rotary, value = latent
        queries = heads * (still + rotary)
        attention = q_rank * (hidden + 1 + queries) if q_rank else hidden * queries
        attention += kv_rank * (hidden + 1 + heads * (still + value)) + hidden * (rotary + heads * value)
    total = layers * (attention + 2 * norm + mlp(ffn))
    if experts:
        routed = experts["count"] * (mlp(experts["ffn"]) + hidden + experts.get("router_bias", 0))
        total += experts["layers"] * (routed + experts.get("shared", 0) * mlp(experts["ffn"]) - mlp(ffn))
    if bert:
        total += (hidden + 1) * hidden + norm + vocab
    if bert == "mlm+nsp":
        total += 2 * hidden + (hidden + 1) * (hidden + 2)
    return total + ((1 if tied else 2) * vocab + positions) * hidden + (1 + embedding_norm) * norm


def stepcast(*words):
    return subprocess.run([STEPCAST, *map(str, words)], capture_output=True, text=True, timeout=60)


def check(file):
    return json.loads(stepcast("check", file, "--json").stdout)["files"][0]


class Importing(unittest.TestCase):
    def setUp(self):
        folder = tempfile.TemporaryDirectory()
        self.addCleanup(folder.cleanup)
        self.folder = pathlib.Path(folder.name)
        self.output = self.folder / "imported.json"
        self.manifest = json.loads((PUBLIC / "manifest.json").read_text())

    def run_import(self, file, options=""):
        cluster = [] if file.parent.name == "huggingface-config" else ["--topology", "dgx-h100"]
        return stepcast("import", "auto", file, *cluster, *options.split(), "-o", self.output)

    def fields(self, run):
        """Returns the fields of the imported model, plan and training as one dictionary."""
        self.assertEqual(run.returncode, 0, run.stderr)
        written = json.loads(self.output.read_text())
        model = written["model"] if isinstance(written.get("model"), dict) else written
        model["windows"] = [kind.get("sliding_window", 0) for kind in model.get("layers", [])
                            for _ in range(kind.get("count", 1))]
        return {**DEFAULTS, **written, **model, **written.get("plan", {}), **written.get("training", {})}

    def parameters(self):
        """Checks the model alone, because `check` omits the count of a scenario with problems."""
        written = json.loads(self.output.read_text())
        model = written.get("model", written)
        if isinstance(model, str):
            return check(ROOT / "models" / (model + ".json"))["parameters"]
        file = self.folder / "model.json"
        file.write_text(json.dumps(model))
        return check(file)["parameters"]

    def assert_fields(self, run, expected):
        fields = self.fields(run)
        self.assertEqual({key: fields.get(key) for key in expected}, expected)

    def assert_refused(self, run, words):
        self.assertGreater(run.returncode, 0)
        self.assertIn(words, run.stderr)


class PublicConfigurations(Importing):
    def test_manifest_names_the_source_of_every_file(self):
        self.assertCountEqual([PUBLIC / row["file"] for row in self.manifest], PUBLIC.glob("*/*"))
        self.assertGreaterEqual(sum("parameters" in row for row in self.manifest), 40)
        for row in self.manifest:
            self.assertTrue(row["repository"] and row["path"])
            self.assertRegex(row["commit"], "^[0-9a-f]{40}$")

    def test_parameters_and_plans_are_right(self):
        for row in (row for row in self.manifest if "parameters" in row):
            with self.subTest(row["file"]):
                self.assertEqual(count(**row["sizes"]), row["parameters"])
                file = PUBLIC / row["file"]
                run = self.run_import(file, row["options"])
                self.assert_fields(run, {**DEFAULTS, **row["expected"]})
                self.assertIn("read as: " + file.parent.name, run.stderr)
                self.assertEqual(self.parameters(), row["parameters"])
                # The sources were written for other GPUs, so their runs need not fit in memory.
                problems = [problem["message"] for problem in check(self.output)["problems"]
                            if not problem["message"].startswith("does not fit in memory")]
                self.assertEqual(problems, [])

    def test_what_cannot_be_expressed_is_refused(self):
        for row in (row for row in self.manifest if "refused" in row):
            with self.subTest(row["file"]):
                self.assert_refused(self.run_import(PUBLIC / row["file"], row["options"]), row["refused"])


class Variations(Importing):
    """Covers the same kinds of mistake with settings that none of the public files has."""

    def script(self, before, flags):
        file = self.folder / "run.sh"
        file.write_text(before + "\ntrain --num-layers 14 --hidden-size 64 --num-attention-heads 4 --seq-length 64 "
                        "--vocab-size 128 --global-batch-size 64 " + flags)
        return self.run_import(file, "--gpus 8")

    def changed(self, name, old, new):
        text = (PUBLIC / name).read_text()
        self.assertIn(old, text)
        file = self.folder / name
        file.parent.mkdir(exist_ok=True)
        file.write_text(text.replace(old, new))
        return self.run_import(file, next(row["options"] for row in self.manifest if row["file"] == name))

    def test_comparisons_choose_their_branch(self):
        choice = ("\nif [ $S = a ]; then B=1\nelif [[ $S == b ]]; then\n"
                  "if [ 1 -ne 1 ]; then B=8; else B=2; fi\nelse B=4\nfi")
        for size, batch in (("a", 1), ("b", 2), ("c", 4)):
            self.assert_fields(self.script("S=" + size + choice, "--micro-batch-size $B"), {"micro_batch_size": batch})
        run = self.script("if [[ ab == a* ]]; then B=2; fi", "--micro-batch-size $B")
        self.assert_fields(run, {"micro_batch_size": 2})
        for unknown in ("[ $OPEN = a ]", "[ a = b ] || [ $OPEN = a ]"):
            run = self.script(f"if {unknown}; then B=2; fi", "--micro-batch-size $B")
            self.assert_refused(run, "add --set OPEN=VALUE")

    def test_virtual_stages_follow_from_the_split(self):
        for flags in ("--num-layers-per-virtual-pipeline-stage 2 --account-for-embedding-in-pipeline-split "
                      "--account-for-loss-in-pipeline-split", "--pipeline-model-parallel-layout 'Et|(tt|)*6tL'"):
            self.assert_fields(self.script("", "--pipeline-model-parallel-size 2 " + flags), {"virtual_stages": 4})

    def test_references_are_resolved_or_refused(self):
        self.assert_fields(self.changed("nemo/gpt3-175b.yaml", "multiply:4", "multiply:3"), {"ffn_hidden_size": 36864})
        for reference in ("${oc.env:SP}", "${.sequence_parallel}"):
            run = self.changed("nemo/gpt3-175b.yaml", "sequence_parallel: true", "sequence_parallel: " + reference)
            self.assert_refused(run, "model.sequence_parallel")

    def test_set_turns_a_setting_off(self):
        run = self.run_import(PUBLIC / "nemo/gpt3-175b.yaml", "--set model.sequence_parallel=False")
        self.assert_fields(run, {"sequence_parallel": False})

    def test_layers_with_experts_may_be_a_list(self):
        run = self.changed("megatron-bridge/llama3.2-1b.yaml", "moe_layer_freq: 1\n  num_moe_experts: null",
                           f"moe_layer_freq: {[0] * 3 + [1] * 13}\n  num_moe_experts: 8")
        self.assert_fields(run, {"num_experts": 8, "first_k_dense_replace": 3})

    def test_unknown_choices_are_refused(self):
        self.assert_refused(self.changed("nemo/gemma-7b.yaml", "fast-geglu", "mish"), "model.activation")
        self.assert_refused(self.script("", "--normalization ScaleNorm"), "--normalization")
        self.assert_refused(self.changed("huggingface-config/opt-one-layer.json", 'proj_dim": 2048', 'proj_dim": 512'),
                            "word_embed_proj_dim")

    def test_gemma_has_defaults_of_its_own(self):
        file = self.folder / "config.json"
        file.write_text(json.dumps({"model_type": "gemma3_text", "hidden_size": 2560, "intermediate_size": 10240,
                                    "num_hidden_layers": 34, "sliding_window": 1024}))
        self.assert_fields(stepcast("import", "auto", file, "-o", self.output),
                           {"num_heads": 8, "num_kv_heads": 4, "head_dim": 256, "activation": "gelu"})


if __name__ == "__main__":
    unittest.main()
