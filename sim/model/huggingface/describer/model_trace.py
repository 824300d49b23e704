"""Traces the forward pass of a Transformers model on the meta device, once for each kind of layer.

Stand-ins replace the functions for which stepcast has hand-written kernels: attention, scans and routed experts.
"""
import collections
import contextlib
import dataclasses
import sys
import traceback
from typing import Any, Callable, Iterator
from unittest import mock

import torch
from torch.utils._python_dispatch import TorchDispatchMode
from torch.utils._pytree import tree_leaves
from torch.utils.flop_counter import flop_registry
from transformers.modeling_utils import AttentionInterface
from transformers.pytorch_utils import Conv1D

MAX_KERNELS = 3000
READS_VALUES = {"_local_scalar_dense", "equal", "nonzero", "masked_select", "unique", "_unique2", "bincount"}


class Refusal(Exception):
    """Says why a model cannot be described."""


@dataclasses.dataclass(eq=False)
class Step:
    """A linear module, a core or the routed experts. `path` names its module within the layer."""
    kind: str
    path: str
    sizes: dict[str, int]
    rows: float = 1  # per token
    source: int = 0  # identifies the input of a linear module

    @property
    def name(self) -> str:
        return self.path.rpartition(".")[2]

    @property
    def parent(self) -> str:
        return self.path.rpartition(".")[0]


@dataclasses.dataclass
class Trace:
    """What one layer does, or the model outside its layers."""
    steps: list[Step] = dataclasses.field(default_factory=list)
    # The kernels, FLOPs and bytes outside the steps, and the count of each operator, by the innermost module.
    work: dict[str, Any] = dataclasses.field(default_factory=lambda: collections.defaultdict(collections.Counter))
    flops: int = 0  # of all GEMMs and attention in one call
    calls: int = 0
    stream: int = 0  # features of the layer's output
    passes_tensors: bool = False


def storage_of(tensor: Any) -> int:
    return int(tensor.untyped_storage()._cdata)


def tensors_in(value: Any) -> list[Any]:
    return [leaf for leaf in tree_leaves(value) if torch.is_tensor(leaf)]


def linear_sizes(module: Any) -> dict[str, int]:
    """Returns nothing for other modules, and for a router that derives from nn.Linear, which PEFT cannot adapt."""
    if not isinstance(module, (torch.nn.Linear, Conv1D)) or "Router" in type(module).__name__:
        return {}
    is_old = isinstance(module, Conv1D)
    inputs, outputs = (module.nx, module.nf) if is_old else (module.in_features, module.out_features)
    return {"inputs": inputs, "outputs": outputs, "bias": module.bias is not None}


def is_routed(path: str, module: Any) -> bool:
    return (type(module).__name__.endswith("Experts") and "shared" not in path.rpartition(".")[2]
            and not any(map(linear_sizes, module.modules())))


def failing_line(frames: traceback.StackSummary) -> str:
    own = [frame for frame in frames if "transformers" in frame.filename][-1:]
    return "".join(f" ({frame.filename.rpartition('/')[2]}:{frame.lineno}: {frame.line})" for frame in own)


class Tracer(TorchDispatchMode):  # type: ignore[misc]
    """Attributes every operator and saved tensor of one sequence to a step or to the running module."""

    def __init__(self, model: Any, tokens: int) -> None:
        super().__init__()
        self.tokens = tokens
        self.weights = {storage_of(weight): None for weight in model.parameters()} | {
            storage_of(module.weight): module for module in model.modules() if linear_sizes(module)}
        self.paths = {module: path for path, module in model.named_modules()}
        self.trace = self.outside = Trace()
        self.layers: dict[int, Trace] = {}
        self.running = [model]
        self.linears: dict[Any, Step] = {}
        self.saved: dict[int, tuple[Any, Any]] = {}  # The tensor keeps the number of its storage unique.
        self.results: dict[int, Any] = {}

    def work(self) -> Any:
        return self.trace.work[self.paths[self.running[-1]]]

    def save(self, tensor: Any) -> Any:
        if storage_of(tensor) not in self.weights:
            self.saved.setdefault(storage_of(tensor), (tensor, self.work()))
        return tensor

    def own(self, *tensors: Any) -> None:
        """Keeps tensors that a step saves out of the remainder."""
        self.saved.update({storage_of(tensor): (tensor, None) for tensor in tensors})

    def __torch_dispatch__(self, op: Any, types: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs, name = kwargs or {}, op.overloadpacket.__name__
        inputs = tensors_in((args, kwargs))
        if name == "_grouped_mm":
            raise Refusal("it has a grouped GEMM outside a module of experts" + failing_line(traceback.extract_stack()))
        if name == "index" and "indexer" in self.paths[self.running[-1]] and inputs[-1].dtype == torch.bool:
            # An indexer drops only the keys of padding.
            args = args[0], [one if one is None else one.long() for one in args[1]]
        elif name == "index" and self.trace is not self.outside and any(one.dtype == torch.bool for one in inputs[1:]):
            name = "nonzero"
        if name in READS_VALUES and inputs[0].is_meta:
            if self.trace is not self.outside:
                raise Refusal("a layer's work depends on its values" + failing_line(traceback.extract_stack()))
            if name in ("_local_scalar_dense", "equal"):  # Checks of masks and token IDs change no layer.
                return False if name == "equal" or inputs[0].dtype == torch.bool else 0
            if name == "nonzero":
                return inputs[0].new_empty(inputs[0].numel(), inputs[0].dim(), dtype=torch.long)
        result = op(*args, **kwargs)
        if op.is_view or name == "_unsafe_view" or "empty" in name:
            return result
        outputs, held = tensors_in(result), [storage_of(one) for one in inputs if storage_of(one) in self.weights]
        if held and len(held) == len(inputs):  # A cast or a function of weights is a weight.
            self.own(*outputs)
            self.weights.update({storage_of(output): self.weights[held[0]] for output in outputs})
            return result
        flops = flop_registry.get(op.overloadpacket, lambda *_, **__: 0)(*args, **kwargs, out_val=result)
        self.trace.flops += flops
        module = next((self.weights[one] for one in held if self.weights[one] is not None), None)
        if flops and module is not None:
            self.add_linear(module, flops, next(one for one in inputs[-2:] if storage_of(one) not in held))
            return result
        read = [one for one in inputs + outputs if storage_of(one) not in self.weights]
        moved = sum(min(one.numel() * one.element_size(), one.untyped_storage().nbytes()) for one in read)
        self.work().update({"kernels": 1, "flops": flops, "moved_bytes": moved, name: 1})
        if self.work()["kernels"] > MAX_KERNELS:
            raise Refusal("a layer loops over its tokens or experts" + failing_line(traceback.extract_stack()))
        return result

    def add_linear(self, module: Any, flops: int, source: Any) -> None:
        if module not in self.linears:
            self.linears[module] = Step("linear", self.paths[module], linear_sizes(module), 0, storage_of(source))
            self.trace.steps.append(self.linears[module])
        self.linears[module].rows += flops / (2 * module.weight.numel() * self.tokens)
        self.own(source)

    def stand_in(self, kind: str, inputs: Any, shape: Any, flops: int = 0, **sizes: int) -> Any:
        """Records a step, and returns a result of `shape` that needs a gradient."""
        self.trace.steps.append(Step(kind, self.paths[self.running[-1]], sizes))
        self.trace.flops += flops
        result = inputs[0].new_empty(shape).requires_grad_()
        self.own(result, *inputs)
        return result.view(shape)

    def attention(self, module: Any, query: Any, key: Any, value: Any, *_: Any, **options: Any) -> tuple[Any, None]:
        batch, heads, queries, width = query.shape
        if options.get("position_bias") is not None:
            self.save(options["position_bias"])
        if (batch, queries, key.shape[2]) != (1, self.tokens, self.tokens) or not getattr(module, "is_causal", True):
            raise Refusal("its attention is not causal among the tokens of one sequence")
        return self.stand_in("attention", (query, key, value), (1, queries, heads, value.shape[3]),
                             2 * heads * queries**2 * (width + value.shape[3]), num_heads=heads,
                             num_key_heads=key.shape[1], key_head_dim=width, value_head_dim=value.shape[3],
                             sliding_window=options.get("sliding_window") or 0), None

    def sdpa(self, query: Any, key: Any, value: Any, *_: Any, **__: Any) -> Any:
        return self.attention(None, query, key, value)[0].transpose(1, 2)

    def delta_rule(self, query: Any, key: Any, value: Any, g: Any, *_: Any, **__: Any) -> tuple[Any, None]:
        heads = value.shape[2]
        return self.stand_in("kda" if g.dim() == 4 else "gated_deltanet", (value, query, key), value.shape,
                             num_heads=heads, num_key_heads=getattr(self.running[-1], "num_k_heads", heads),
                             key_head_dim=key.shape[3], value_head_dim=value.shape[3]), None

    def mamba2(self, x: Any, dt: Any, A: Any, B: Any, C: Any, *_: Any, **options: Any) -> Any:
        result = self.stand_in("mamba2", (x, B, C), x.shape, num_heads=x.shape[2], num_key_heads=B.shape[2],
                               key_head_dim=B.shape[3], value_head_dim=x.shape[3])
        return (result, None) if options.get("return_final_states") else result

    def mamba1(self, x: Any, dt: Any, A: Any, *_: Any, **options: Any) -> Any:
        result = self.stand_in("mamba1", (x, dt), x.shape, num_heads=x.shape[1], num_key_heads=x.shape[1],
                               key_head_dim=A.shape[1], value_head_dim=1)
        return (result, None) if options.get("return_last_state") else result

    def experts(self, hidden: Any, *others: Any, **options: Any) -> Any:
        indices = [one for one in tensors_in((others, options)) if not one.is_floating_point() and one.dim() > 1]
        if len(indices) != 1:
            raise Refusal(f"{type(self.running[-1]).__name__} is not called with the experts of each token")
        module, top_k = self.running[-1], indices[0].shape[-1]
        count = getattr(module, "num_experts", 0) or len(next(module.parameters()))
        flops = 2 * self.tokens * top_k * sum(weight.numel() for weight in module.parameters()) // count
        return self.stand_in("experts", (hidden,), hidden.shape, flops, count=count, top_k=top_k,
                             width=hidden.shape[-1])

    def watched(self, module: Any, kind: int | None) -> Callable[..., Any]:
        """Returns the forward() of `module` that tells the tracer of it. A layer runs only if its `kind` is new."""
        forward = self.experts if is_routed(self.paths[module], module) else module.forward

        def run(*args: Any, **kwargs: Any) -> Any:
            self.running.append(module)
            result = forward(*args, **kwargs)
            self.running.pop()
            return result

        def run_layer(*args: Any, **kwargs: Any) -> Any:
            assert kind is not None
            if kind not in self.layers:
                self.paths.update({child: path for path, child in module.named_modules()})
                self.trace = self.layers[kind] = Trace()
                self.own(*tensors_in((args, kwargs))[1:])  # All layers share masks, positions and such.
                self.results[kind] = run(*args, **kwargs)
                outputs = tensors_in(self.results[kind])
                inputs = {storage_of(one) for one in tensors_in((args, kwargs)) if one.requires_grad}
                self.trace.stream, self.trace.passes_tensors = outputs[0].numel() // self.tokens, len(inputs) > 1
                self.trace = self.outside
            self.layers[kind].calls += 1
            return self.results[kind]
        return run if kind is None else run_layer

    @contextlib.contextmanager
    def installed(self, model: Any, kinds: dict[Any, int]) -> Iterator[None]:
        functions: dict[str, Any] = {
            "torch_chunk_gated_delta_rule": self.delta_rule, "chunk_kimi_delta_attention": self.delta_rule,
            "mamba2_chunk_scan": self.mamba2, "mamba_selective_scan": self.mamba1,
            # Without a result of these fused functions, the layers call the scans above.
            **dict.fromkeys(["mamba2_split_conv1d_scan_combined", "mamba_inner_fn"], lambda *_, **__: None)}
        with contextlib.ExitStack() as stack:
            for source in {sys.modules[type(module).__module__] for module in model.modules()}:
                stack.enter_context(mock.patch.dict(
                    vars(source), {name: function for name, function in functions.items() if name in vars(source)}))
            stack.enter_context(mock.patch.object(AttentionInterface, "get_interface", lambda *_, **__: self.attention))
            stack.enter_context(mock.patch.object(torch.nn.functional, "scaled_dot_product_attention", self.sdpa))
            for module in model.modules():
                module.forward = self.watched(module, kinds.get(module))
                stack.callback(delattr, module, "forward")
            with torch.autograd.graph.saved_tensors_hooks(self.save, lambda tensor: tensor), self:
                yield


def traced(model: Any, run: Callable[[Any], Any], kinds: dict[Any, int], tokens: int) -> Tracer:
    """Traces `run` on one sequence of token IDs. `kinds` numbers the layers of `model`."""
    tracer = Tracer(model, tokens)
    with tracer.installed(model, kinds):
        run(torch.zeros(1, tokens, dtype=torch.long, device="meta"))
    for tensor, work in tracer.saved.values():
        if work is not None:
            work["saved_bytes"] += tensor.untyped_storage().nbytes()
    return tracer
