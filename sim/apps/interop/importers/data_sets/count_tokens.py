"""Counts tokens for data_set.cpp, which runs this text with `python -c` and the path of a tokenizer.json.

Each input line is a JSON list: a sequence's text, a number of tokens to add, and its conversation or null. Each output
line has the sequence's token count, and 1 if the chat template was applied, else 0. Two lines follow: the parts of
conversations that the template omits, and the reason to report if it was not applied.

The template runs in Jinja's sandbox, with the settings of Transformers' apply_chat_template().
"""
import sys
# The working directory may be a downloaded repository, so nothing is imported from it.
sys.path = [folder for folder in sys.path if folder]
import datetime  # noqa: E402
import json  # noqa: E402
import pathlib  # noqa: E402
import re  # noqa: E402
try:
    from tokenizers import Tokenizer
except ImportError:
    sys.exit(3)
tokenizer = Tokenizer.from_file(sys.argv[1])
tokenizer.no_truncation()
tokenizer.no_padding()


def beside(name: str) -> str:
    file = pathlib.Path(sys.argv[1]).with_name(name)
    return file.read_text(encoding="utf-8") if file.is_file() else ""


def reject(message: str) -> None:
    raise ValueError(message)


def load_template() -> tuple:
    config = json.loads(beside("tokenizer_config.json") or "{}")
    source = (beside("chat_template.jinja") or config.get("chat_template")
              or json.loads(beside("chat_template.json") or "{}").get("chat_template"))
    if not source:
        return "", None
    if isinstance(source, list):
        named = {entry["name"]: entry["template"] for entry in source}
        source = named["default"]
        if "tool_use" in named:
            # Jinja drops the newline that ends a template.
            with_tools, plain = (text.removesuffix("\n") for text in (named["tool_use"], source))
            source = "{% if tools %}" + with_tools + "{% else %}" + plain + "{% endif %}"
    from jinja2.sandbox import ImmutableSandboxedEnvironment
    jinja = ImmutableSandboxedEnvironment(trim_blocks=True, lstrip_blocks=True, extensions=["jinja2.ext.loopcontrols"])
    jinja.filters["tojson"] = lambda value, ensure_ascii=False, **options: json.dumps(
        value, ensure_ascii=ensure_ascii, **options)
    jinja.globals.update({key: token["content"] if isinstance(token, dict) else token
                          for key, token in config.items() if key.endswith("_token") and token})
    jinja.globals.update(raise_exception=reject, strftime_now=datetime.date(2026, 1, 1).strftime)
    source = re.sub(r"({%-?\s*)(end)?generation\b", lambda tag: tag[1] + ("endif" if tag[2] else "if true"), source)
    return source, jinja.from_string(source)


def count(text: str) -> int:
    return len(tokenizer.encode(text, add_special_tokens=False))


source, template, failure = "", None, "its folder has no chat template"
try:
    source, template = load_template()
except Exception as error:
    failure = f"the model's template cannot be loaded ({error})"
for line in sys.stdin.buffer:
    text, tokens, chat = json.loads(line)
    printed = None
    try:
        printed = template.render(**chat, add_generation_prompt=False) if template and chat else None
    except Exception as error:
        failure = f"the model's template fails ({error})"
    print(count(printed) if printed else count(text) + tokens, int(bool(printed)))
signs = {"tools": "tools", "tool_calls": "tool_calls", "reasoning": "reasoning_content|thinking"}
print("-", *(part for part, sign in signs.items() if not re.search(sign, source)))
print(re.sub("[^ -~]", " ", failure)[:200])
