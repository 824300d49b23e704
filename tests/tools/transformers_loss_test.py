"""Trains a tiny Llama with `stepcast live` and with Transformers from the same checkpoint, and compares the losses.

Hybrids are compared with Qwen3.5, Kimi Linear and Nemotron-H, LoRA with PEFT, and DPO and packed sequences
with their definitions in PyTorch.
STEPCAST_BINARY is the program under test. Skipped without STEPCAST_PYTHON.
"""
import contextlib
import csv
import json
import os
import pathlib
import random
import subprocess
import sys
import tempfile
import unittest
from typing import Optional

sys.dont_write_bytecode = True
import transformers_python

transformers_python.restart_or_skip()
import peft
import safetensors.torch
import torch
import transformers
import transformers_hybrids

ROOT = pathlib.Path(__file__).resolve().parents[2]
sys.path[:0] = [str(ROOT / "tools"), str(ROOT / "tests" / "oracles")]
from pytorch import pytorch_scenario
import pytorch_transformers

STEPCAST = os.environ.get("STEPCAST_BINARY", str(ROOT / "build" / "stepcast"))
STEPS, BATCH, SEQ_LEN, SEED, LEARNING_RATE = 12, 4, 32, 1, 1e-3
BETAS = (0.9, 0.95)  # those of live runs
TOLERANCE = 2e-6  # four units in the last place of an fp32 loss between 4 and 8
TEXT = " ".join(random.Random(1).choices(["rank", "shard", "bucket", "layer", "token", "stage"], k=500)).encode()
LENGTHS, DPO_BETA = [1, 5, 9, 14, 23], 0.2
LORA = {"adapters": {"rank": 4, "alpha": 12, "targets": "all_linear"}}
PACKED = {"lengths": LENGTHS, "batching": "packed"}
DPO = {"objective": "dpo", "dpo_beta": DPO_BETA, "global_batch_size": BATCH // 2}

# Each tensor of a checkpoint, and the Transformers modules whose weights it concatenates along the rows.
OUTER_MODULES = {"word_embedding": ["model.embed_tokens"], "head.final_norm": ["model.norm"],
                 "head.logits": ["lm_head"]}
LAYER_MODULES = {
    "attention.norm": ["input_layernorm"],
    "attention.qkv": ["self_attn.q_proj", "self_attn.k_proj", "self_attn.v_proj"],
    "attention.projection": ["self_attn.o_proj"],
    "mlp.norm": ["post_attention_layernorm"],
    "mlp.up": ["mlp.gate_proj", "mlp.up_proj"],
    "mlp.down": ["mlp.down_proj"],
}


def hashed_unit(*numbers: int) -> float:
    """Returns the number in [0, 1) that hashed_unit() of kernels/runtime/live/hashed.h returns."""
    state = 0
    for number in numbers:
        state = (state + number + 0x9E3779B97F4A7C15) % 2**64
        for shift, factor in ((30, 0xBF58476D1CE4E5B9), (27, 0x94D049BB133111EB), (31, 1)):
            state = (state ^ (state >> shift)) * factor % 2**64
    return (state >> 11) / 2**53


def batch_of(step: int) -> torch.Tensor:
    """Returns the (BATCH, SEQ_LEN + 1) bytes of TEXT that a live run trains on in a step, counted from 0."""
    sequences = range(step * BATCH, (step + 1) * BATCH)
    starts = [int(hashed_unit(SEED, sequence, 0) * (len(TEXT) - SEQ_LEN)) for sequence in sequences]
    return torch.tensor([list(TEXT[start:start + SEQ_LEN + 1]) for start in starts])


def documents_of(sequence: int) -> list[slice]:
    """Returns the tokens of each document that a live run packs into a sequence."""
    documents: list[slice] = []
    start = 0
    while start < SEQ_LEN:
        length = LENGTHS[int(hashed_unit(0, sequence, len(documents)) * len(LENGTHS))]
        documents.append(slice(start, min(start + length, SEQ_LEN)))
        start += length
    return documents


def weights_of(model: torch.nn.Module) -> dict[str, list[torch.nn.Parameter]]:
    """Returns the name of each tensor of a checkpoint, and the weights that it concatenates."""
    names = dict(OUTER_MODULES)
    for layer in range(model.config.num_hidden_layers):
        for ours, theirs in LAYER_MODULES.items():
            names[f"layer{layer}.{ours}"] = [f"model.layers.{layer}.{name}" for name in theirs]
    weights = {}
    for ours, theirs in names.items():
        weights[f"{ours}.weight"] = [model.get_submodule(name).weight for name in theirs]
        for name in theirs:
            if isinstance(module := model.get_submodule(name), peft.tuners.lora.LoraLayer):
                for matrix in ("lora_A", "lora_B"):
                    weights[f"{ours}.{name.split('.')[-1]}.{matrix}.weight"] = [getattr(module, matrix).default.weight]
    return weights


def load_checkpoint(saved: dict[str, torch.Tensor], model: torch.nn.Module, prefix: str = "") -> torch.optim.Optimizer:
    """Loads the weights that a live run saved after its first step, and returns Adam with that run's moments."""
    optimizer = torch.optim.Adam(model.parameters(), lr=LEARNING_RATE, betas=BETAS)
    for name, weights in weights_of(model).items():
        sizes = [weight.numel() for weight in weights]
        for weight, values in zip(weights, saved[prefix + name].flatten().split(sizes)):
            weight.data.copy_(values.view_as(weight))
        if prefix or not weights[0].requires_grad:
            continue
        moments = [saved[f"optimizer.moment{order}.{name}"].flatten().split(sizes) for order in (1, 2)]
        for weight, first, second in zip(weights, *moments):
            optimizer.state[weight] = {"step": torch.tensor(1.0), "exp_avg": first.view_as(weight).clone(),
                                       "exp_avg_sq": second.view_as(weight).clone()}
    return optimizer


def cross_entropies(model: torch.nn.Module, tokens: torch.Tensor) -> torch.Tensor:
    """Returns the cross entropy of each token but the first of each sequence."""
    logits = model(tokens[:, :-1]).logits
    return torch.nn.functional.cross_entropy(logits.transpose(1, 2), tokens[:, 1:], reduction="none")


def packed_loss(model: torch.nn.Module, step: int) -> torch.Tensor:
    """Runs each document by itself, so that no mask is needed."""
    losses = [cross_entropies(model, tokens[None, document.start:document.stop + 1]).sum()
              for sequence, tokens in enumerate(batch_of(step), step * BATCH) for document in documents_of(sequence)]
    return torch.stack(losses).sum() / (BATCH * SEQ_LEN)


def dpo_loss(model: torch.nn.Module, reference: Optional[torch.nn.Module], step: int) -> torch.Tensor:
    """Returns DPO's loss over the answers. Without `reference`, that is the model with its adapters off."""
    chosen, prompt = batch_of(step)[::2], SEQ_LEN // 2
    tokens = torch.cat([chosen, torch.cat([chosen[:, :prompt], chosen[:, prompt:].flip(1)], dim=1)])
    with torch.no_grad(), contextlib.nullcontext() if reference else model.disable_adapter():
        of_reference = cross_entropies(reference or model, tokens)
    chosen_ratio, rejected_ratio = (of_reference - cross_entropies(model, tokens))[:, prompt - 1:].sum(1).chunk(2)
    return -torch.nn.functional.logsigmoid(DPO_BETA * (chosen_ratio - rejected_ratio)).mean()


def transformers_losses(scenario: pathlib.Path, checkpoint: pathlib.Path, training: dict) -> list[float]:
    """Trains the model of `scenario` with the fine-tuning options in `training`."""
    description, saved = pytorch_scenario.load_step(STEPCAST, str(scenario)), safetensors.torch.load_file(checkpoint)
    model = base = pytorch_transformers.build(description, torch.float32)
    reference = None
    if adapters := training.get("adapters"):
        targets = "all-linear" if adapters["targets"] == "all_linear" else adapters["targets"]
        config = peft.LoraConfig(r=adapters["rank"], lora_alpha=adapters["alpha"], target_modules=targets)
        model = peft.get_peft_model(base, config)
    elif "objective" in training:
        reference = pytorch_transformers.build(description, torch.float32)
        load_checkpoint(saved, reference, "reference.")
    optimizer = load_checkpoint(saved, base)
    losses = []
    for step in range(1, 1 + STEPS):
        if "objective" in training:
            loss = dpo_loss(model, reference, step)
        elif "lengths" in training:
            loss = packed_loss(model, step)
        else:
            loss = cross_entropies(model, batch_of(step)).mean()
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return losses


def hybrid_losses(hybrid: transformers_hybrids.Hybrid, checkpoint: pathlib.Path) -> list[float]:
    """Trains the weights of `checkpoint` through Transformers' model."""
    saved = safetensors.torch.load_file(checkpoint)
    weights = {name: tensor.requires_grad_() for name, tensor in saved.items() if f"optimizer.moment1.{name}" in saved}
    optimizer = torch.optim.Adam(weights.values(), lr=LEARNING_RATE, betas=BETAS)
    for name, weight in weights.items():
        first, second = (saved[f"optimizer.moment{order}.{name}"].view_as(weight) for order in (1, 2))
        optimizer.state[weight] = {"step": torch.tensor(1.0), "exp_avg": first, "exp_avg_sq": second}
    model = transformers.AutoModelForCausalLM.from_config(hybrid.theirs)
    losses = []
    for step in range(1, 1 + STEPS):
        converted, tokens = hybrid.convert(weights), batch_of(step)
        parameters = {name: converted[name].reshape(own.shape) for name, own in model.named_parameters()}
        logits = torch.func.functional_call(model, parameters, tokens[:, :-1]).logits
        loss = torch.nn.functional.cross_entropy(logits.transpose(1, 2), tokens[:, 1:])
        optimizer.zero_grad()
        loss.backward()
        optimizer.step()
        losses.append(loss.item())
    return losses


class LiveLosses(unittest.TestCase):
    def live(self, *arguments: object) -> None:
        command = [STEPCAST, "live", *arguments, "--learning-rate", LEARNING_RATE, "--seed", SEED]
        run = subprocess.run([str(word) for word in command], capture_output=True, text=True)
        self.assertEqual(run.returncode, 0, run.stderr)

    def compare(self, plan: dict, training: dict = {}, least_fall: float = 1,
                hybrid: Optional[transformers_hybrids.Hybrid] = None) -> None:
        folder = pathlib.Path(self.enterContext(tempfile.TemporaryDirectory()))
        scenario, text, checkpoint, log = (folder / name for name in ("s.json", "text", "s.safetensors", "loss.csv"))
        plain = folder / "plain.json"
        common: dict = {
            "model": hybrid.ours if hybrid else "tiny-llama", "topology": "cpu-2", "stack": "stepcast-live",
            "plan": {"micro_batch_size": 1 if "objective" in training else 2, **plan},
            "training": {"global_batch_size": BATCH, "seq_len": SEQ_LEN, "precision": "fp32"}}
        plain.write_text(json.dumps(common))
        scenario.write_text(json.dumps({**common, "training": {**common["training"], **training}}))
        text.write_bytes(TEXT)
        # A live run saves only after a step, so both sides continue from the first one.
        self.live(scenario, "--text", text, "--steps", 1, "--save", checkpoint)
        self.live(scenario, "--text", text, "--steps", STEPS, "--resume", checkpoint, "--loss-csv", log)
        ours = [float(row["loss"]) for row in csv.DictReader(log.read_text().splitlines())]
        theirs = hybrid_losses(hybrid, checkpoint) if hybrid else transformers_losses(plain, checkpoint, training)
        difference = max(abs(left - right) for left, right in zip(ours, theirs, strict=True))
        print(f"{plan} {list(training)}: loss {ours[0]:.3f} to {ours[-1]:.3f}, differs by {difference:.1e}")
        self.assertLess(ours[-1], ours[0] - least_fall)
        self.assertLessEqual(difference, TOLERANCE)

    def test_one_rank_trains_as_transformers_does(self) -> None:
        self.compare({"dp": 1})

    def test_tensor_parallelism_trains_as_transformers_does(self) -> None:
        self.compare({"tp": 2})

    def test_fsdp_trains_as_transformers_does(self) -> None:
        self.compare({"dp": 2, "zero_stage": 3})

    def test_gated_deltanet_and_gated_attention_train_as_qwen_does(self) -> None:
        self.compare({"tp": 2}, least_fall=0.3, hybrid=transformers_hybrids.QWEN)

    def test_kda_trains_as_kimi_linear_does(self) -> None:
        self.compare({"pp": 2}, least_fall=0.3, hybrid=transformers_hybrids.KIMI)

    def test_mamba_trains_as_nemotron_does(self) -> None:
        self.compare({"tp": 2}, least_fall=0.3, hybrid=transformers_hybrids.NEMOTRON)

    def test_lora_trains_as_peft_does(self) -> None:
        self.compare({"tp": 2}, LORA, least_fall=0.3)

    def test_packed_documents_train_as_if_each_ran_by_itself(self) -> None:
        self.compare({"dp": 2}, PACKED)

    def test_dpo_trains_as_its_definition_does(self) -> None:
        self.compare({"dp": 2, "zero_stage": 3}, DPO, least_fall=0.1)

    def test_dpo_switches_adapters_off_as_peft_does(self) -> None:
        self.compare({"pp": 2}, {**DPO, **LORA}, least_fall=0.1)


if __name__ == "__main__":
    unittest.main()
