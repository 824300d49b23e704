"""Stand-ins for the optimizers of bitsandbytes, with 8-bit or 32-bit state. Paged state is counted as GPU memory."""
from __future__ import annotations

import inspect
import itertools
import types
from typing import Any

import torch

from stepcast_capture.stand_in import launch

SUBMODULES = "adam adamw ademamix lamb lion optimizer rmsprop sgd"
Tensor = Any
STATE_BLOCK = 256  # the number of 8-bit values that share a scale

_REQUIRED = inspect.Parameter.empty
_ADAM = {"lr": 1e-3, "betas": (0.9, 0.999), "eps": 1e-8, "weight_decay": 0, "amsgrad": False}
_BITS = {"optim_bits": 32, "args": None, "min_8bit_size": 4096, "percentile_clipping": 100, "block_wise": True}
# Maps each optimizer family to a pair: how many moments it stores in its "state1" and "state2" tensors, and its
# constructor's parameters with their defaults.
_FAMILIES: dict[str, tuple[tuple[int, ...], dict[str, Any]]] = {
    "Adam": ((1, 1), {**_ADAM, **_BITS, "is_paged": False}),
    "AdamW": ((1, 1), {**_ADAM, "weight_decay": 0.01, **_BITS, "is_paged": False}),
    "AdEMAMix": ((2, 1), {"lr": 1e-3, "betas": (0.9, 0.999, 0.9999), "alpha": 5.0, "t_alpha": None, "t_beta3": None,
                          "eps": 1e-8, "weight_decay": 0.01, "optim_bits": 32, "min_8bit_size": 4096,
                          "is_paged": False}),
    "LAMB": ((1, 1), {"lr": 1e-3, "bias_correction": True, **_ADAM, "adam_w_mode": True, **_BITS, "block_wise": False,
                      "max_unorm": 1.0}),
    "Lion": ((1,), {"lr": 1e-4, "betas": (0.9, 0.99), "weight_decay": 0, **_BITS, "is_paged": False}),
    "RMSprop": ((1,), {"lr": 0.01, "alpha": 0.99, "eps": 1e-8, "weight_decay": 0, "momentum": 0, "centered": False,
                       **_BITS}),
    "SGD": ((1,), {"lr": _REQUIRED, "momentum": 0, "dampening": 0, "weight_decay": 0, "nesterov": False, **_BITS})}


class GlobalOptimManager:
    """Holds per-parameter overrides of optimizer settings, such as fp32 moments for an embedding."""

    def __init__(self) -> None:
        self.pid2config: dict[int, dict[str, Any]] = {}
        self.module_weight_config_triple: list[tuple[Any, str, dict[str, Any]]] = []

    @classmethod
    def get_instance(cls) -> GlobalOptimManager:
        return _MANAGER

    def register_parameters(self, params: Any) -> None:
        """Does nothing, because no registration is needed. Per-parameter settings are keyed by the parameter's id(),
        which does not change when the parameter moves to the fake GPU."""

    def override_config(self, parameters: Any, key: str | None = None, value: Any = None,
                        key_value_dict: dict[str, Any] | None = None) -> None:
        for weight in [parameters] if isinstance(parameters, torch.Tensor) else parameters:
            self.pid2config.setdefault(id(weight), {}).update({key: value} if key else key_value_dict or {})

    def register_module_override(self, module: Any, param_name: str, config: dict[str, Any]) -> None:
        self.module_weight_config_triple.append((module, param_name, config))


_MANAGER = GlobalOptimManager()


class _Optimizer(torch.optim.Optimizer):
    """The base of the stand-in optimizers. step() records one kernel and one device synchronization per weight. Weights
    with fewer than `min_8bit_size` elements keep their state in fp32."""
    _moments: tuple[int, ...]

    def __init__(self, params: Any, options: dict[str, Any]) -> None:
        defaults = {"betas": (0.9, 0.0), "eps": 1e-8, **options}
        super().__init__(params, {key: defaults[key] for key in ("lr", "betas", "eps", "weight_decay")})
        self.args, self.is_paged = options.get("args") or types.SimpleNamespace(**options), options.get("is_paged")
        self.mng = _MANAGER
        # The dequantization table for each state tensor (1 or 2), shared by all weights.
        self._maps: dict[int, Tensor] = {}

    def _settings(self, weight: Tensor) -> dict[str, Any]:
        settings = {**vars(self.args), **self.mng.pid2config.get(id(weight), {})}
        for module, name, config in self.mng.module_weight_config_triple:
            settings.update(config if getattr(module, name) is weight else {})
        return settings

    def _new_state(self, weight: Tensor, settings: dict[str, Any]) -> dict[str, Any]:
        is_quantized = settings["optim_bits"] == 8 and weight.numel() >= settings["min_8bit_size"]
        state: dict[str, Any] = {"step": 0}
        for index, count in enumerate(self._moments, 1):
            stacked = [count] * (count > 1)
            state[f"state{index}"] = weight.new_zeros([*stacked, *weight.shape],
                                                      dtype=torch.uint8 if is_quantized else torch.float32)
            if is_quantized:
                if index not in self._maps:
                    self._maps[index] = weight.new_zeros(256, dtype=torch.float32)
                state[f"qmap{index}"] = self._maps[index]
                name, scales = ("absmax", -(-weight.numel() // STATE_BLOCK)) if settings.get("block_wise", True) else (
                    "max", 1)
                state[f"{name}{index}"] = weight.new_zeros([*stacked, scales], dtype=torch.float32)
        return state

    def step(self, closure: Any = None) -> Any:
        with torch.enable_grad():
            loss = None if closure is None else closure()
        for weight in (weight for group in self.param_groups for weight in group["params"] if weight.grad is not None):
            state, settings = self.state[weight], self._settings(weight)
            if not state:
                state.update(self._new_state(weight, settings))
            state["step"] += 1
            moments = [tensor for key, tensor in state.items() if key.startswith(("state", "absmax"))]
            # The norm of the gradient needs a separate pass, and so does the norm or the maximum of the update.
            if settings.get("percentile_clipping", 100) < 100:
                launch("bitsandbytes.optimizer_update", [weight.grad], [weight.new_empty(1)])
            if settings.get("max_unorm") or "max1" in state:
                launch("bitsandbytes.optimizer_update", [weight.grad, *moments], [weight.new_empty(1)])
            launch("bitsandbytes.optimizer_update", [weight, weight.grad, *moments], [weight, *moments])
            torch.cuda.synchronize()
        return loss


def _variant(family: str, is_paged: bool, bits: int | None) -> type:
    """Creates an optimizer class such as PagedLion8bit. Its constructor omits the options that the class name fixes
    (is_paged, optim_bits). As exceptions, Adam variants accept and ignore both options, and AdamW variants accept and
    ignore optim_bits."""
    moments, defaults = _FAMILIES[family]
    fixed: dict[str, Any] = {**({"is_paged": True} if is_paged else {}), **({"optim_bits": bits} if bits else {})}
    ignored = {"Adam": ("optim_bits", "is_paged"), "AdamW": ("optim_bits",)}.get(family, ())
    signature = inspect.Signature([
        inspect.Parameter(name, inspect.Parameter.POSITIONAL_OR_KEYWORD, default=default)
        for name, default in {"self": _REQUIRED, "params": _REQUIRED, **defaults}.items()
        if name not in fixed or name in ignored])

    def __init__(self: Any, *args: Any, **kwargs: Any) -> None:
        given = signature.bind(self, *args, **kwargs).arguments
        options = {name: given.get(name, default) for name, default in defaults.items()}
        _Optimizer.__init__(self, given["params"], {**options, **fixed})

    setattr(__init__, "__signature__", signature)
    name = ("Paged" if is_paged else "") + family + (f"{bits}bit" if bits else "")
    return type(name, (_Optimizer,), {"_moments": moments, "__init__": __init__, "__module__": __name__})


for _family, (_, _defaults) in _FAMILIES.items():
    for _is_paged, _bits in itertools.product({False, "is_paged" in _defaults}, (None, 8, 32)):
        _class = _variant(_family, _is_paged, _bits)
        globals()[_class.__name__] = _class
