"""Trains the cases of a JSON file in DeepSpeed under `stepcast capture`, for deepspeed_oracle.py.

Each case runs in a forked process, which shares the imports, and prints the figures of its second step.
"""
import collections
import gc
import json
import multiprocessing
import pathlib
import sys
from typing import Any

import deepspeed
import torch
import transformers
from stepcast_capture import stand_in
from stepcast_capture.log import Allocation

Json = dict[str, Any]


def build_model(scenario: Json) -> Any:
    """Builds the Transformers model for a scenario's inline model: Llama, Qwen3-MoE or DeepSeek-V3."""
    model = scenario["model"]
    renamed = {"num_layers": "num_hidden_layers", "num_heads": "num_attention_heads",
               "num_kv_heads": "num_key_value_heads", "ffn_hidden_size": "intermediate_size",
               "tied_embeddings": "tie_word_embeddings", "moe_ffn_hidden_size": "moe_intermediate_size"}
    settings = {renamed.get(key, key): value for key, value in model.items()}
    kind = "qwen3_moe" if "num_experts" in model else "llama"
    if "kv_lora_rank" in model:
        kind, settings["first_k_dense_replace"] = "deepseek_v3", model["num_layers"]
    config = transformers.AutoConfig.for_model(kind, use_cache=False, **settings)
    with torch.device("cuda"):
        module = transformers.AutoModelForCausalLM.from_config(config, dtype=torch.bfloat16)
    if scenario["plan"].get("recompute") == "full":
        module.gradient_checkpointing_enable()
    return module.train()


def train_step(engine: Any, tokens: Any) -> dict[str, slice]:
    """Runs one optimizer step, and returns the range of the recorder's entries for each pass and the update."""
    entries, phases = stand_in.gpu.log.entries, {}
    for microbatch in range(engine.gradient_accumulation_steps()):
        begin = len(entries)
        loss = engine(input_ids=tokens, labels=tokens).loss
        middle = len(entries)
        engine.backward(loss)
        del loss
        end = len(entries)
        engine.step()
        phases[f"forward {microbatch}"], phases[f"backward {microbatch}"] = slice(begin, middle), slice(middle, end)
    return {**phases, "update": slice(end, len(entries))}


def live_tensors(entries: list[Any]) -> tuple[list[int], list[Allocation]]:
    """Returns the live bytes after each entry, and the tensors alive at the end. Kernel workspaces are omitted."""
    live, totals, total = {}, [], 0
    for entry in entries:
        if isinstance(entry, Allocation) and not entry.operator.endswith("_workspace"):
            live[entry.number] = entry
            total += entry.size
        elif isinstance(entry, tuple) and entry[0] == "free" and entry[1] in live:
            total -= live.pop(entry[1]).size
        totals.append(total)
    return totals, list(live.values())


def largest_tensors(entries: list[Any]) -> list[tuple[str, int]]:
    origins: collections.Counter[str] = collections.Counter()
    for tensor in live_tensors(entries)[1]:
        origins[f"{tensor.operator} {tensor.site.source}"] += tensor.size
    return origins.most_common(14)


def collective_bytes(entries: list[Any], key: str) -> dict[str, int]:
    """Sums the collectives' full buffers by `key`, a format string with the fields `kind` and `ranks`."""
    groups = list(stand_in.gpu.run_collective.__self__.groups.values())
    sums: collections.Counter[str] = collections.Counter()
    for entry in entries:
        if isinstance(entry, tuple) and entry[0] == "collective" and len(groups[entry[3]].ranks) > 1:
            sums[key.format(kind=entry[2], ranks=len(groups[entry[3]].ranks))] += entry[4]
    return sums


def record(case: Json) -> None:
    scenario = case["scenario"]
    deepspeed.comm.get_rank = lambda group=None: case["rank"]  # DeepSpeed chooses its shard by this.
    engine = deepspeed.initialize(model=build_model(scenario), config=case["deepspeed"])[0]
    shape = scenario["plan"]["micro_batch_size"], scenario["training"]["seq_len"]
    tokens = torch.ones(shape, dtype=torch.long).cuda()
    begin = train_step(engine, tokens)["update"].stop
    phases = train_step(engine, tokens)
    entries = list(stand_in.gpu.log.entries)
    totals = live_tensors(entries)[0]
    peak = max(totals[begin:])
    print("\nfigures:", json.dumps({
        "name": case["name"],
        "rank": case["rank"],
        "versions": {library.__name__: library.__version__ for library in (torch, transformers, deepspeed)},
        "recorded": {"peak_bytes": peak, "collectives": collective_bytes(entries[begin:], "{kind}")},
        "between_steps_bytes": totals[-1],
        "phases": {name: {"peak_bytes": max(totals[span]), **collective_bytes(entries[span], "{kind}/{ranks}")}
                   for name, span in phases.items()},
        "largest": largest_tensors(entries[:totals.index(peak, begin) + 1])}), flush=True)


def main() -> None:
    # Transformers imports lazily, which every forked process would repeat.
    _ = transformers.LlamaForCausalLM, transformers.AutoModelForCausalLM
    gc.freeze()  # DeepSpeed collects garbage often, which would scan all imported objects.
    for case in json.loads(pathlib.Path(sys.argv[1]).read_text()):
        process = multiprocessing.get_context("fork").Process(target=record, args=(case,))
        process.start()
        process.join()


if __name__ == "__main__":
    main()
