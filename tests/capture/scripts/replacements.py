"""Makes the recorder replace all that it can, and checks that each replacement accepts its original's parameters, and
honors, refuses or declares each of them.

It prints a line for each that does not, and then trains with keyword calls. It runs only under `stepcast capture`.
"""
import importlib
import inspect
import io
import sys
from inspect import Parameter

import torch
from ignored_arguments import undeclared
from stepcast_capture import patching

MODULES = """accelerate.commands.launch huggingface_hub.file_download huggingface_hub.hf_api safetensors.torch
    torch._inductor.async_compile torch._inductor.compile_fx torch.distributed.checkpoint torch.distributed.launcher.api
    transformers.modeling_utils""".split()


def rejected_call(original, replacement) -> str:
    """Tries the calls with the fewest and the most arguments, by position and by keyword."""
    try:
        parameters = list(inspect.signature(original).parameters.values())
        signature = inspect.signature(replacement, follow_wrapped=False)
    except (TypeError, ValueError):  # It is a setting, or a compiled function without a signature.
        return ""
    named = [each for each in parameters if each.kind not in (Parameter.VAR_POSITIONAL, Parameter.VAR_KEYWORD)]
    for given in (named, [each for each in named if each.default is Parameter.empty]):
        for last_positional in (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD):
            args = [each.name for each in given if each.kind <= last_positional or each.name == "self"]
            kwargs = {each.name: None for each in given if each.name not in args}
            try:
                signature.bind(*args, **kwargs)
            except TypeError as error:
                return f"({', '.join([*args, *(key + '=' for key in kwargs)])}): {error}"
    return ""


def with_methods(name, original, replacement):
    yield name, original, replacement
    if inspect.isclass(replacement):
        for key, method in vars(replacement).items():
            if not key.startswith("_") and inspect.isfunction(getattr(original, key, None)):
                yield f"{name}.{key}", getattr(original, key), method


if sys.argv[1] == "missing":
    patching.replace(torch.cuda, renamed=None)
if sys.argv[1] == "parameter":
    patching.replaces(torch, "load")(lambda call, renamed: None)
for module in MODULES:
    importlib.import_module(module)
torch.compile(lambda x: x + 1, backend="eager")(torch.ones(1))  # Dynamo is adapted when it first compiles.
for replaced in patching.REPLACED:
    for name, original, replacement in with_methods(*replaced):
        if error := rejected_call(original, replacement):
            print(f"rejected: {name}{error}")
        if names := undeclared(name, original, replacement):
            print(f"rejected: {name} ignores {', '.join(sorted(names))}; honor, refuse or declare it")
assert undeclared("planted", lambda used, dropped: None, lambda used, dropped: used) == {"dropped"}
print(f"checked {len(patching.REPLACED)} replacements")

device = sys.argv[1]
model = torch.nn.Linear(8, 8).to(device)
file = io.BytesIO()
torch.save(obj=model.state_dict(), f=file)
model.load_state_dict(state_dict=torch.load(f=io.BytesIO(file.getvalue()), map_location=device), strict=True)
optimizer = torch.optim.SGD(params=model.parameters())
for _ in range(6):
    model(input=torch.ones(2, 8, device=device)).sum().backward()
    optimizer.step()
