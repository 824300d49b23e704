"""Sections of the exported Trainer program that prepare its data.

trainer_data.cpp and trainer_images.cpp select the sections, and write the statements between them.
Lines outside the sections (sim/base/text/script_template.h) are not exported. They declare the placeholders, and the
names that the rest of the program defines.
"""
# mypy: allow-untyped-defs
import json
import math
from pathlib import Path
from typing import Any

import torch
import transformers

__IMAGES__ = __IMAGE_TOKENS__ = __MULTIPLE__ = __WIDTH__ = SEQ_LEN = 0
__OPTIONS__ = CHECKPOINT = DATASET = ""
__IMAGE_INPUTS__: dict[str, torch.Tensor] = {}
config: Any = None
sequences: list[list[torch.Tensor]]
free: Any

#: tokenizing
tokenizer = transformers.AutoTokenizer.from_pretrained(CHECKPOINT)
CHATS = ("messages", "conversations", "conversation", "dialog", "dialogue", "chat")
ANSWERS = ("output", "completion", "response", "solution", "answer", "target", "assistant")
ROLES = {"human": "user", **dict.fromkeys(("gpt", "chatgpt", "bot", "model", "ai", "function_call"), "assistant"),
         **dict.fromkeys(("observation", "tool_response", "function_response"), "tool")}


def read_rows():
    if Path(DATASET).suffix not in (".json", ".jsonl"):
        import datasets
        if Path(DATASET).is_file():
            kind = [part for part in DATASET.split(".") if part not in ("gz", "bz2", "xz", "zst", "zip")][-1]
            builder = {"txt": "text", "jsonl": "json", "ndjson": "json", "tsv": "csv"}.get(kind, kind)
            options = {"sep": "\t"} if kind == "tsv" else {}
            return datasets.load_dataset(builder, data_files=DATASET, split="train", **options)
        return datasets.load_dataset(DATASET, split="train")
    text = Path(DATASET).read_text(encoding="utf-8-sig")
    rows = decoded(text)
    return rows if isinstance(rows, list) else [json.loads(line) for line in text.split("\n") if line.strip()]


def decoded(value):
    """Returns the list that a text holds as JSON, and any other value unchanged."""
    try:
        return json.loads(value) if isinstance(value, str) and value.lstrip().startswith("[") else value
    except ValueError:
        return value


def as_record(row) -> dict:
    """Returns a row with lowercase keys, and with texts in place of numbers."""
    if isinstance(row, list) and row and isinstance(row[0], int):
        return {"input_ids": row}
    if not isinstance(row, dict):
        return {"text" if isinstance(row, str) else "messages": row}
    record = {key.lower(): str(value) if isinstance(value, (int, float)) else value for key, value in row.items()}
    return record | {key: decoded(record[key]) for key in (*CHATS, "input_ids") if key in record}


def as_messages(value, role: str) -> list[dict]:
    """Converts a text, a message or a conversation, also in ShareGPT's form."""
    if isinstance(value, str):
        return [{"role": role, "content": value}] if value else []
    if isinstance(value, list):
        messages: list[dict] = []
        for turn in value:  # Turns without a role alternate.
            messages += as_messages(turn, role)
            role = "user" if messages and messages[-1]["role"] == "assistant" else "assistant"
        return messages
    turn = as_record(value)
    speaker = turn.get("role") or turn.get("from") or turn.get("speaker")
    content: Any = next(filter(None, map(turn.get, ("content", "value", "text", "parts"))), "")
    if not speaker and not content:  # The object holds a prompt and its answer.
        exchange = as_messages([prompt_of(turn).strip(), column(turn, *ANSWERS)], "user")
        return as_messages(turn.get("system") or "", "system") + exchange
    if content is turn.get("parts") and isinstance(content, list):
        content = "\n".join(part if isinstance(part, str) else column(part, "text") for part in content)
    role = (speaker or role).lower()
    return [{**turn, "role": ROLES.get(role, role), "content": content}]


def tokenized(prompt, answer, row: dict) -> torch.Tensor:
    """Returns a sample. `row` may add a system prompt, earlier turns and tools."""
    earlier = as_messages(row.get("system") or row.get("system_prompt") or "", "system")
    history = row.get("history") or []
    for turn in history if isinstance(history, list) else [history]:
        for value, role in zip(turn if isinstance(turn, list) else [turn], ("user", "assistant")):
            earlier += as_messages(value, role)
    tools = row.get("tools") or row.get("functions") or None
    if isinstance(tools, str):
        try:
            tools = json.loads(tools) or None
        except ValueError:  # The tools are described in prose.
            system = f"{row.get('system') or row.get('system_prompt') or ''}\n{tools}"
            return tokenized(prompt, answer, {"history": history, "system": system})
    if isinstance(prompt, str) and isinstance(answer, str) and not tools:
        prompt = "".join(message["content"] + "\n\n" for message in earlier) + prompt
        start = tokenizer(prompt)["input_ids"] if prompt else []
        ids = tokenizer(prompt + answer)["input_ids"] + [tokenizer.eos_token_id]
    else:
        prompt, answer = as_messages(prompt, "user"), as_messages(answer, "assistant")
        prompt = [] if answer[:len(prompt)] == prompt or answer[0]["role"] != "assistant" else prompt
        earlier = [] if (prompt + answer)[0]["role"] == "system" else earlier
        chat, tools = tokenizer.apply_chat_template, [tools] if isinstance(tools, dict) else tools
        start = chat(earlier + prompt, tools=tools, add_generation_prompt=True)["input_ids"] if prompt else []
        ids = chat(earlier + prompt + answer, tools=tools)["input_ids"]
    sample = torch.tensor(ids).repeat(2, 1)
    sample[1, :len(start)] = -100  # The prompt has no loss.
    return sample


def column(row: dict, *names: str):
    for name in names:
        if row.get(name) is not None:
            return row[name]
    raise SystemExit(f"{DATASET}: a row has the keys {list(row)}, but needs one of {list(names)}")


def side_names(side: str) -> list[str]:
    return [side, f"response_{side}", f"{side}_response", f"{side}_messages"]


def prompt_of(row: dict):
    keys = [key for key in ("instruction", "prompt", "question", "query", "problem", "human") if row.get(key)][:1]
    if not keys and isinstance(row.get("user"), str) and not row.get("text") and not any(map(row.get, CHATS)):
        keys = ["user"]
    keys += [key for key in ("input", "context") if row.get(key) and (not keys or isinstance(row[key], str))]
    if keys and (keys == ["prompt"] or not isinstance(row[keys[0]], str)):
        return row[keys[0]]
    return "".join(row[key] + "\n\n" for key in keys)


#: tokenized_samples
def sample_of(row: dict) -> torch.Tensor:
    if "input_ids" in row:
        return torch.tensor([row["input_ids"], row.get("labels") or row["input_ids"]])
    chat, reasoning, answer = (next(filter(None, map(row.get, keys)), "") for keys in (CHATS, REASONING, ANSWERS))
    chat = as_messages(chat, "user") if isinstance(chat, list) else chat
    if chat and (not answer or as_messages(chat, "assistant")[-1]["role"] == "assistant"):
        return tokenized(prompt_of(row), chat, row)
    prompt = chat or prompt_of(row)
    if not answer and not row.get("text") and any(map(row.get, side_names("chosen"))):
        return tokenized(prompt, column(row, *side_names("chosen")), row)
    if row.get("text") and not (prompt and answer):
        return tokenized("", row["text"], {})
    if reasoning and isinstance(reasoning, str) and isinstance(answer, str):
        answer = reasoning + "\n" + answer
    return tokenized(prompt, answer or column(row, *ANSWERS, *CHATS, "text", "content"), row)


REASONING = "reasoning_content reasoning thinking thought rationale chain_of_thought complex_cot cot".split()
examples = [[sample_of(as_record(row))] for row in read_rows()]
#: tokenized_pairs


def pair_of(row: dict) -> list[torch.Tensor]:
    chat = as_messages(next(filter(None, map(row.get, CHATS)), ""), "user")
    if chat and chat[-1]["role"] == "assistant":  # ms-swift ends the conversation with the chosen answer.
        row = {**row, "output": [chat.pop()]}
    chosen, rejected = column(row, *side_names("chosen"), *ANSWERS), column(row, *side_names("rejected"))
    return [tokenized(prompt_of(row) or chat or "", answer, row) for answer in (chosen, rejected)]


examples = [pair_of(as_record(row)) for row in read_rows()]
#: packing
sequences = []
for first in range(0, len(examples), 1000):  # best-fit decreasing, as with TRL's packing=True
    free = {}  # by index in `sequences`
    for [sample] in sorted(examples[first:first + 1000], key=lambda example: -example[0].shape[1]):
        best = min((i for i in free if free[i] >= sample.shape[1]), key=free.get, default=len(sequences))
        if best not in free:
            free[best] = SEQ_LEN
            sequences.append([])
        free[best] -= sample.shape[1]
        sequences[best].append(sample)
#: images
IMAGES, IMAGE_TOKENS = __IMAGES__, __IMAGE_TOKENS__
placeholders = torch.tensor((([config.image_token_id] * IMAGE_TOKENS + [0]) * IMAGES)[:-1]).expand(2, -1)
examples = [[torch.cat([placeholders, sample], 1)[:, :SEQ_LEN] for sample in example] for example in examples]


def image_inputs(ids: torch.Tensor) -> dict[str, torch.Tensor]:
    tower, count, is_image = config.vision_config, len(ids) * IMAGES, (ids == config.image_token_id).long()
#: fixed_size_images
    return {"pixel_values": torch.randn(count, 3, tower.image_size, tower.image_size), "token_type_ids": is_image}
#: gridded_images
    rows = max(n for n in range(1, math.isqrt(IMAGE_TOKENS) + 1) if IMAGE_TOKENS % n == 0)
    grid = [1, rows * tower.spatial_merge_size, IMAGE_TOKENS // rows * tower.spatial_merge_size]
    pixels = torch.randn(count * math.prod(grid), 3 * tower.temporal_patch_size * tower.patch_size ** 2)
    return {"pixel_values": pixels, "image_grid_thw": torch.tensor([grid] * count), "mm_token_type_ids": is_image}
#:


def collate(samples: list[Any]) -> dict[str, torch.Tensor]:
    """Holds the two endings of the function that collate_function() writes."""
#: flattened_batch
    flatten = transformers.DataCollatorWithFlattening(__OPTIONS__)
    return flatten([{"input_ids": ids.tolist(), "labels": labels.tolist()} for ids, labels in samples])
#: padded_batch
    width = __WIDTH__
    ids, labels = torch.stack([torch.nn.functional.pad(s, (0, width - s.shape[1]), value=-100) for s in samples], 1)
    return {"input_ids": ids.clamp(min=0), "attention_mask": (ids >= 0).long(), "labels": labels, **__IMAGE_INPUTS__}
#: context_parallel_batch


def collate_for_cp(batch: list[list[torch.Tensor]]) -> dict[str, torch.Tensor]:
    """Pads a batch so that context parallelism can split it, and gives each token its position."""
    inputs = collate(batch)
    rows, width = inputs["input_ids"].shape
    padding = -width % __MULTIPLE__
    ids = torch.nn.functional.pad(inputs["input_ids"], (0, padding))
    positions = inputs.get("position_ids", torch.arange(width).expand(rows, -1))
    # Causal attention needs no mask for padding at the end. Without a mask, though, Transformers would take the
    # positions of a shard for packed samples, and build a dense one.
    return {"input_ids": ids, "attention_mask": torch.ones_like(ids),
            "labels": torch.nn.functional.pad(inputs["labels"], (0, padding), value=-100),
            "position_ids": torch.cat([positions, positions[:, -1:] + 1 + torch.arange(padding)], 1)}
