#!/usr/bin/env python3
"""Runs a fit that writes whole files, and copies only its fitted values into the files of this checkout.

The shipped files also have values from other fits, assumptions and sources, which the fit's own output lacks.
sim/apps/fit/refitting.md describes the steps.
"""
import argparse
import json
import math
import pathlib
import re
import tempfile
from typing import Any

from refit import BUILT, ROOT, run_stepcast

Keys = tuple[str, ...]  # the keys and indices that lead to a value in a JSON document
Values = dict[Keys, Any]

# Maps each network profile to the name suffixes of the fitted parameters that apply to it, such as "ib" in
# "inter_efficiency ib" (sim/apps/fit/calibration/collective_parameters.cpp).
NETWORK_GROUPS = {"nccl-ib": ["ib", "infiniband"], "nccl-roce": ["ib"], "nccl-efa": ["efa", "plugin"],
                  "nccl-slingshot": ["slingshot", "plugin"], "nccl-tcpx": ["tcpx", "plugin"], "rccl": ["rccl"]}


def flattened(value: Any, keys: Keys = ()) -> Values:
    """Flattens a JSON value into a dict that maps the path of each leaf to the leaf, a scalar or a list of scalars."""
    if isinstance(value, list) and value and isinstance(value[0], dict):
        value = dict(enumerate(value))
    if not isinstance(value, dict):
        return {keys: value}
    return {path: leaf for key, inner in value.items() for path, leaf in flattened(inner, (*keys, str(key))).items()}


def values_of(file: pathlib.Path) -> Values:
    return flattened(json.loads(file.read_text()))


def is_close(old: Any, new: Any) -> bool:
    """Returns whether two values are equal, apart from the rounding to four digits in stepcast's data files."""
    if isinstance(old, list):
        return len(old) == len(new) and all(map(is_close, old, new))
    return math.isclose(old, new, rel_tol=5e-4) if isinstance(old, (int, float)) else old == new


def update(file: pathlib.Path, values: Values, write: bool) -> None:
    """Prints how `values` differ from those in `file`. With `write`, replaces them and keeps the file's layout."""
    shipped, rest, text = values_of(file), file.read_text(), ""
    for keys, old in shipped.items():  # `shipped` is in file order, so one forward scan of the text finds every key.
        before, key, rest = re.split(rf'("{re.escape(keys[-1])}":\s*)', rest, maxsplit=1)
        end = json.JSONDecoder().raw_decode(rest)[1]
        value, rest = rest[:end], rest[end:]
        if keys in values and not is_close(old, values[keys]):
            value = json.dumps(values[keys])
            print(f"{file.name}: {'.'.join(keys)}: {old} -> {values[keys]}")
        text += before + key + value
    for keys in sorted(values.keys() - shipped.keys()):
        print(f"{file.name} lacks {'.'.join(keys)}; add it with the value {values[keys]}")
    if write and text + rest != file.read_text():
        file.write_text(text + rest)
        print(f"wrote {file}")


def transfer_profiles(arguments: argparse.Namespace, scratch: pathlib.Path) -> None:
    for file in sorted((ROOT / "topologies/calibrations").glob("*.json")):
        shipped = values_of(file)
        if origin := shipped.get(("provenance", "transferred_from")):
            run_stepcast(BUILT, "profile", "--transfer-from", origin.split()[0], "--to", shipped["device",],
                         "-o", scratch / file.name)
            # Do not overwrite the kernel models that have a "fit" key; `stepcast fit --kernels` maintains those.
            fitted = {keys[:keys.index("fit")] for keys in shipped if "fit" in keys}
            update(file, {keys: value for keys, value in values_of(scratch / file.name).items()
                          if keys[:-1] not in fitted}, arguments.write)


def parameter_names(keys: Keys, groups: list[str]) -> list[str]:
    """Returns the possible names of the fitted parameter for a field of a network profile, the most specific first."""
    if keys[0] == "protocols":
        return [f"{keys[1]}.{keys[2]}"]
    if keys[0] == "generations":
        return [f"{keys[2]} {keys[1]}"]
    return [*(f"{keys[0]} {group}" for group in groups), keys[0]]


def fit_networks(arguments: argparse.Namespace, scratch: pathlib.Path) -> None:
    result = json.loads(run_stepcast(BUILT, "calibrate-network", arguments.table, "--leave-out", "system", "--json",
                                     "-o", scratch, hide=f"network profile: {scratch}"))
    # A parameter that still equals its prior was not constrained by any timing, so its value is not copied.
    is_measured = {one["name"]: not math.isclose(one["value"], one["prior"]) for one in result["parameters"]}
    for network, groups in NETWORK_GROUPS.items():
        if not is_measured[f"inter_efficiency {groups[0]}"]:
            print(f"{network}.json is unchanged: the table has no timings between its nodes")
            continue
        values = {}
        for keys, value in values_of(scratch / f"{network}.json").items():
            names = [name for name in parameter_names(keys, groups) if name in is_measured]
            if keys[0] == "sigmas" or (names and is_measured[names[0]]):
                values[keys] = value
        update(ROOT / f"topologies/networks/{network}.json", values, arguments.write)
    for group in result["groups"]:
        if group["by"] == "all":
            print(f"held-out median error, {group['size']}: {100 * group['left_out']['median_abs']:.1f} %")


def stack_fingerprint(stack: Values, section: Keys) -> str:
    """Returns the hash of the traits and costs in a section of a stack file, which is stored as `fitted_figures`. Must
    match figures_print() in sim/scenario/stack_reader.cpp."""
    text = ""
    for part in ("traits", "costs"):
        for key, value in sorted((keys[-1], value) for keys, value in stack.items() if keys[:-1] == (*section, part)):
            if not re.fullmatch("name|grade|source|comment|fitted_.*|.*_sigma", key):
                text += f"{key}={value if isinstance(value, str) else json.dumps(value).removesuffix('.0')}\n"
    digest = 0xcbf29ce484222325  # FNV-1a
    for byte in text.encode():
        digest = (digest ^ byte) * 0x100000001b3 % 2**64
    return f"{digest:016x}"


def fit_stack(arguments: argparse.Namespace, scratch: pathlib.Path) -> None:
    print(run_stepcast(BUILT, "fit", arguments.table, "--stack", arguments.name, "--parameters", arguments.parameters,
                       "--framework", arguments.framework or arguments.name, "-o", scratch / "fitted.json",
                       *(word for condition in arguments.where for word in ("--where", condition))), end="")
    file = ROOT / f"scenarios/stacks/{arguments.name}.json"
    shipped, fitted = values_of(file), values_of(scratch / "fitted.json")
    values = {}
    for generation in fitted["costs", "fitted_generations"]:
        for key in arguments.parameters.split(","):
            specific = ("on", generation, "costs", key)
            value = fitted.get(specific, fitted["costs", key])
            place = specific if specific in shipped else ("costs", key)
            values[place] = value if isinstance(value, str) else round(value, 3)
    # Update the fingerprint of each changed section. Otherwise, predictions would report that the stack was edited
    # after its fit.
    changed = {keys: new for keys, new in values.items() if keys in shipped and not is_close(shipped[keys], new)}
    for keys in shipped:
        if keys[-1] == "fitted_figures" and any(place[:-1] == keys[:-1] for place in changed):
            values[keys] = stack_fingerprint({**shipped, **changed}, keys[:-2])
    update(file, values, arguments.write)


def main() -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    steps = parser.add_subparsers(required=True, metavar="STEP")
    transfers = steps.add_parser("transfers", help="derive the profiles of GPUs without timings from those of others")
    networks = steps.add_parser("networks", help="fit the network profiles to a table of collectives")
    networks.add_argument("table")
    stack = steps.add_parser("stack", help="fit costs of one stack to a table of step times")
    stack.add_argument("name")
    stack.add_argument("table")
    stack.add_argument("--parameters", default="gemm_efficiency", help="keys of its costs (default: %(default)s)")
    stack.add_argument("--framework", help="as for stepcast fit")
    stack.add_argument("--where", action="append", default=[], help="as for stepcast fit")
    for step, run in ((transfers, transfer_profiles), (networks, fit_networks), (stack, fit_stack)):
        step.add_argument("--write", action="store_true", help="change the files, instead of only listing the changes")
        step.set_defaults(run=run)
    arguments = parser.parse_args()
    with tempfile.TemporaryDirectory() as scratch:
        arguments.run(arguments, pathlib.Path(scratch))


if __name__ == "__main__":
    main()
