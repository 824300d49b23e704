"""Makes fake tensors behave as plain ones where PyTorch treats a subclass differently, or bypasses the dispatcher."""
from __future__ import annotations

import contextlib
import copy
import copyreg
import sys
from collections.abc import Callable, Iterator
from types import ModuleType
from typing import Any

import torch
from torch._subclasses.fake_tensor import FakeTensor
from torch.nn.parameter import UninitializedTensorMixin, is_lazy
from torch.optim import optimizer
from torch.utils import _foreach_utils

from stepcast_capture import sanity_checks, typed_tensors
from stepcast_capture.call_site import source_line
from stepcast_capture.dispatch import FakeGpu
from stepcast_capture.guesses import guessed_float_type
from stepcast_capture.patching import Call, after_import, replace, replaces
from stepcast_capture.recorder import Recorder
from stepcast_capture.settings import UNSUPPORTED, fail
from stepcast_capture.values import is_fake

Tensor = Any
LAZY_TARGET = "_stepcast_target"  # the attribute with the device and dtype to which a lazy parameter was moved
HOOKS = ("_backward_hooks", "_post_accumulate_grad_hooks")


def install_for_any_device(recorder: Recorder) -> None:
    device_of_storages = "meta" if isinstance(recorder, FakeGpu) else "cpu"

    @replaces(torch.UntypedStorage, "resize_")
    def recorded_resize(call: Call) -> Any:
        """Records the resizing of a storage, by which FSDP frees and allocates its gathered weights."""
        call()
        storage = call.args[0]
        if storage.device.type == device_of_storages:
            recorder.values.forget(storage._cdata)
            if allocation := recorder.log.track(storage, recorder.sites.here(), "unsharded parameters"):
                allocation.category = "communication"
        return storage


def install(gpu: FakeGpu) -> None:
    for module in (optimizer, _foreach_utils):
        module._foreach_supported_types.append(FakeTensor)
    _move_in_place()
    _read_through_the_mode(gpu)
    typed_tensors.install()


def _swap(a: Tensor, b: Tensor) -> None:
    """Exchanges the contents of two tensors. PyTorch's own function refuses tensors with weak references."""
    slots = getattr(copyreg, "_slotnames")(type(a))
    a.__class__, b.__class__ = b.__class__, a.__class__
    a.__dict__, b.__dict__ = b.__dict__, a.__dict__
    for slot in slots:
        mine, theirs = getattr(a, slot), getattr(b, slot)
        setattr(a, slot, theirs)
        setattr(b, slot, mine)
    torch._C._swap_tensor_impl(a, b)


def _own_attributes(tensor: Tensor) -> dict[str, Any]:
    """Returns the attributes that the script has set on `tensor`, without those of a FakeTensor itself."""
    internal = {*vars(tensor.detach()), "_is_param"}
    return {name: member for name, member in vars(tensor).items() if name not in internal}


def _in_copied_storage(tensor: Tensor, memo: dict[Any, Any]) -> Tensor:
    """Copies each storage once for all tensors in `memo`, so that tied weights in a state dict stay tied."""
    if tensor.is_sparse:
        return tensor.clone()
    storage = tensor.untyped_storage()
    if (key := (storage._cdata, tensor.dtype)) not in memo:
        memo[key] = tensor.as_strided([storage.nbytes() // tensor.element_size()], [1], 0).clone()
    return memo[key].as_strided(tensor.shape, tensor.stride(), tensor.storage_offset()).detach()


@contextlib.contextmanager
def _without_swapping() -> Iterator[None]:
    """Restores PyTorch's default, under which a module does not swap its parameters to convert them."""
    swaps = torch.__future__.get_swap_module_params_on_conversion()
    torch.__future__.set_swap_module_params_on_conversion(False)
    try:
        yield
    finally:
        torch.__future__.set_swap_module_params_on_conversion(swaps)


def _move_in_place() -> None:
    """Makes a parameter keep its identity when it moves to the fake GPU, as on a real one. Tied weights and optimizers
    rely on that."""
    assign = torch._C.TensorBase.data.__set__

    def set_data(tensor: Tensor, value: Tensor) -> None:
        if is_fake(value) == is_fake(tensor) or type(tensor) not in (torch.Tensor, torch.nn.Parameter, FakeTensor):
            assign(tensor, value)
            return
        is_parameter = isinstance(tensor, torch.nn.Parameter)
        moved = torch.nn.Parameter(value, tensor.requires_grad) if is_parameter else \
            value.detach().requires_grad_(tensor.requires_grad)
        own = _own_attributes(tensor)
        own.update({name: hooks for name in HOOKS if (hooks := getattr(tensor, name))})
        _swap(tensor, moved)
        for name, member in own.items():
            setattr(tensor, name, member)

    @replaces(torch.utils, "swap_tensors")
    def swap_unless_unmoved(call: Call, t1: Tensor, t2: Tensor) -> None:
        """Replaces swap_tensors(), which Module.to() uses to move parameters. If a parameter is already on the GPU,
        only its .data is replaced, since swapping the tensors would detach DDP's hooks."""
        old, new = t1, t2
        if is_lazy(old):  # A lazy parameter has no data yet. Remember the target, and move it when it is materialized.
            old.__dict__[LAZY_TARGET] = new.device, new.dtype
        elif is_fake(old) and is_fake(new):
            held = old.data
            assign(old, new)
            if not sys._getframe(2).f_globals["__name__"].startswith("torch."):  # PyTorch discards `new`.
                assign(new, held)
        elif isinstance(old, torch.nn.Parameter) and {type(old), type(new)} <= {torch.nn.Parameter, FakeTensor} and \
                not old.is_meta and not new.is_meta:
            set_data(old, new.detach())
        else:
            _swap(old, new)

    @replaces(torch.nn.Module, "to_empty")
    def leave_meta_device(call: Call, self: Any, recurse: bool) -> Any:
        """Parameters on the meta device are replaced, as on a real GPU, which unties tied weights."""
        is_meta = all(weight.is_meta for weight in self.parameters(recurse))
        with _without_swapping() if is_meta else contextlib.nullcontext():
            return call()

    @replaces(UninitializedTensorMixin, "materialize")
    def materialize_and_move(call: Call, self: Tensor) -> None:
        call()
        if target := self.__dict__.pop(LAZY_TARGET, None):
            set_data(self, self.data.to(*target))

    @replaces(torch.jit.RecursiveScriptModule, "_apply")
    def apply_and_store(call: Call) -> Any:
        """Writes the moved weights back into a TorchScript module. It stores its weights in C++, so swapping the Python
        tensors does not update them."""
        module = call.args[0]
        weights = list(module._parameters.items())
        call()
        for name, weight in weights:
            module._parameters[name] = weight
        return module

    replace(torch.Tensor, data=property(torch._C.TensorBase.data.__get__, set_data))
    torch.__future__.set_swap_module_params_on_conversion(True)
    after_import("torch.distributed.fsdp._fully_shard._fsdp_param", _accept_replaced_shards)
    after_import("torch.distributed.fsdp.fully_sharded_data_parallel", _refuse_fsdp1_offload)


def _refuse_fsdp1_offload(fsdp: ModuleType) -> None:
    """FSDP1's offload moves a parameter between devices in every pass, which detaches a fake tensor from autograd."""
    @replaces(fsdp.FullyShardedDataParallel, "__init__")
    def without_offload(call: Call, cpu_offload: Any) -> None:
        if cpu_offload and cpu_offload.offload_params:
            fail(f"{source_line()}: capture does not support FSDP1's cpu_offload; turn it off, use FSDP2, or describe "
                 "the job with `stepcast import`", UNSUPPORTED)
        call()


def _accept_replaced_shards(fsdp: ModuleType) -> None:
    """Lets a script replace a parameter after fully_shard(), as torchtitan does to tie weights. FSDP2 accepts that only
    under PyTorch's default of not swapping parameters."""
    @replaces(fsdp.FSDPParam, "reset_sharded_param")
    def reset_without_swapping(call: Call) -> None:
        with _without_swapping():
            call()


def _read_through_the_mode(gpu: FakeGpu) -> None:
    guess = guessed_float_type(gpu.findings)

    def item(tensor: Tensor) -> Any:
        value = torch._C.TensorBase.item(tensor)
        return guess(value) if isinstance(value, float) and not gpu.values.knows([tensor]) else value

    def truth(tensor: Tensor) -> bool:
        passing = None if gpu.values.knows([tensor]) else sanity_checks.passing_value(sys._getframe(2))
        if passing is None:
            return bool(item(tensor))
        with gpu.findings.without_guesses():
            item(tensor)  # Discard the value, but read it to record the GPU synchronization of a real run.
        return passing

    def printed(tensor: Tensor, *, tensor_contents: Any = None) -> str:
        gpu.log.add("sync", gpu.log.stream)
        return str(torch.Tensor.__repr__(tensor, tensor_contents=tensor_contents))

    def to_numpy(tensor: Tensor, *, force: bool = False) -> Any:
        return torch.Tensor.numpy(tensor.detach().cpu() if force else tensor)

    def as_subclass(tensor: Tensor, cls: type) -> Tensor:
        """Replaces Tensor.as_subclass(), since a fake tensor cannot become a subclass such as torchvision's Image."""
        if issubclass(cls, UninitializedTensorMixin):
            lazy = cls(requires_grad=tensor.requires_grad, device="cpu", dtype=tensor.dtype)
            lazy.__dict__[LAZY_TARGET] = tensor.device, tensor.dtype
            return lazy
        if cls is not torch.Tensor:
            gpu.findings.warn("tensor_subclass",
                              f"a tensor of class {cls.__name__} is captured as a plain tensor on the GPU, without the "
                              "methods of that class")
        return tensor.view_as(tensor)

    def deep_copy(tensor: Tensor, memo: dict[int, Any]) -> Tensor:
        if isinstance(tensor, torch.nn.Parameter):  # A parameter's copy has neither its gradient nor its attributes.
            return memo.setdefault(id(tensor), torch.nn.Parameter(tensor.detach().clone(), tensor.requires_grad))
        clone = memo[id(tensor)] = _in_copied_storage(tensor.detach(), memo).requires_grad_(tensor.requires_grad)
        vars(clone).update(copy.deepcopy(_own_attributes(tensor), memo))
        clone.grad = copy.deepcopy(tensor.grad, memo) if tensor.is_leaf else None
        return clone

    def address(tensor: Tensor) -> int:
        return int((tensor.untyped_storage()._cdata << 9) + tensor.storage_offset() * tensor.element_size())

    def address_of_storage(storage: Any) -> int:
        """Returns a distinct dummy data_ptr() for each fake storage. By default they all report 0, which breaks the
        address comparisons in FSDP1 and Transformers."""
        return int(storage._cdata << 9 if gpu.log.is_allocated(storage) else torch._C.StorageBase.data_ptr(storage))

    def refuse_nested(tensor: Tensor, **options: Any) -> None:
        fail(f"{source_line()}: capture does not support nested tensors; pad the sequences, or pack them", UNSUPPORTED)

    def only_for_ours(name: str, ours: Callable[..., Any]) -> Callable[..., Any]:
        """Returns a replacement for the FakeTensor method `name`. It calls `ours` for the recorder's fake tensors, and
        the original method for the fake tensors that torch.compile creates."""
        theirs = getattr(FakeTensor, name)
        return lambda self, *args, **kwargs: (ours if self.fake_mode is gpu.fake else theirs)(self, *args, **kwargs)

    methods: dict[str, Callable[..., Any]] = {
        "item": item, "__bool__": truth, "__deepcopy__": deep_copy, "data_ptr": address,
        "numpy": to_numpy, "as_subclass": as_subclass, "share_memory_": lambda tensor: tensor,
        "tolist": lambda tensor: tensor.detach().cpu().tolist(), "__repr__": printed,
        "__int__": lambda tensor: int(item(tensor)), "to": _to_the_only_gpu,
        "cuda": lambda tensor, device=None, *args, **kwargs: torch._C.TensorBase.cuda(tensor, None, *args, **kwargs),
        "__format__": lambda tensor, format_spec: format(tensor.detach().cpu(), format_spec)}
    if hasattr(FakeTensor, "get_nested_int"):  # It creates the symbolic size of a jagged dimension.
        methods["get_nested_int"] = refuse_nested
    replace(FakeTensor, **{name: only_for_ours(name, method) for name, method in methods.items()})
    replace(torch.UntypedStorage, data_ptr=address_of_storage)
    replace(FakeTensor, __float__=only_for_ours("__float__", lambda tensor: float(_scalar_of(gpu, tensor))),
            __index__=only_for_ours("__index__", lambda tensor: _scalar_of(gpu, tensor).__index__()))


def _to_the_only_gpu(tensor: Tensor, *args: Any, **kwargs: Any) -> Tensor:
    """Replaces Tensor.to(), and maps every "cuda:N" to the single fake GPU. Otherwise, a tensor that was already moved
    to "cuda:3" would be copied again by a second .to("cuda:3")."""
    def own(value: Any) -> Any:
        is_named = isinstance(value, (str, torch.device)) and str(value).startswith("cuda:")
        return "cuda" if is_named or type(value) is int else value

    return torch._C.TensorBase.to(tensor, *map(own, args), **{key: own(value) for key, value in kwargs.items()})


def _scalar_of(gpu: FakeGpu, tensor: Tensor) -> Tensor:
    """Returns the value for Tensor.__float__() and __index__(), which wait for the GPU. torch.tensor() calls them on a
    list of GPU scalars with all dispatch modes off, so the recorder's mode cannot supply the value."""
    if tensor.numel() == 1:
        gpu.log.add("sync", gpu.log.stream)
    gpu.values.resolve([tensor])
    if not tensor.is_floating_point() and not gpu.values.knows([tensor]):
        gpu.findings.guessed("was read as a count or an index")
    elif not gpu.values.knows([tensor]):
        gpu.findings.read_unknown_scalar()
    return gpu.values.read(tensor)
