"""Stand-ins for a GPU, its process groups and compiled packages, on which a framework can start."""
import abc
import collections
import importlib.machinery
import mmap
import os
import sys
import types
import weakref
from typing import Any

import torch
import torch.distributed as dist
from torch.distributed.tensor import DeviceMesh, DTensor
from torch.testing._internal.distributed.fake_pg import FakeStore
from torch.utils._python_dispatch import TorchDispatchMode

import megatron_on_cpu
from megatron_on_cpu import Idle, is_cheap, returning, tensors_in

# A GPU is the CPU with an index. Operators receive the index, although tensors do not keep it.
GPU = torch.device("cpu", 0)
CAPABILITIES = {"pascal": 60, "volta": 70, "turing": 75, "ampere": 80, "ada": 89, "hopper": 90, "blackwell": 100,
                "cdna3": 94, "cdna4": 95}
MAP_NORESERVE = 0x4000
ON_GPU: weakref.WeakSet[Any] = weakref.WeakSet()
NODE = types.SimpleNamespace(name="H100", major=9, minor=0, total_memory=80 << 30, multi_processor_count=132,
                             gcnArchName="", has_multicast=True, host_memory=0, backend="")


def new_attribute(owner: Any, name: str) -> Any:
    if name.startswith("__"):
        raise AttributeError(name)
    setattr(owner, name, Placeholder(name, (Idle,), {"is_placeholder": True, "__module__": owner.__name__}))
    return getattr(owner, name)


class Placeholder(abc.ABCMeta):
    """A name of an absent package. It serves as a class, function, decorator or enumerator."""

    def __getattr__(cls, name: str) -> Any:
        return new_attribute(cls, name) if "is_placeholder" in vars(cls) else type.__getattribute__(cls, name)

    def __call__(cls, *args: Any, **kwargs: Any) -> Any:
        return cls if "is_placeholder" in vars(cls) else super().__call__(*args, **kwargs)

    def __getitem__(cls, _: Any) -> Any:
        return cls

    def __iter__(cls) -> Any:
        return iter(())

    def __int__(cls) -> int:
        return 0


class Packages:
    """Imports placeholders for the modules in `absent`, and gives `versions` to packages that are not installed."""

    def __init__(self, absent: str, **versions: str) -> None:
        self.absent, self.versions = absent.split(), versions
        sys.meta_path.insert(0, self)

    def find_spec(self, name: str, *_: Any, **__: Any) -> Any:
        if any(f"{name}.".startswith(f"{package}.") for package in self.absent):
            return importlib.machinery.ModuleSpec(name, self, is_package=True)  # type: ignore[arg-type]
        return None

    def create_module(self, _: Any) -> None:
        return None

    def exec_module(self, module: Any) -> None:
        module.__getattr__ = lambda name: new_attribute(module, name)
        module.__version__ = self.versions.get(module.__name__, "0")

    def find_distributions(self, context: Any) -> list[Any]:
        version = self.versions.get((context.name or "").replace("-", "_"))
        return [types.SimpleNamespace(version=version, metadata={"Version": version})] if version else []


def unbacked(like: Any) -> Any:
    """Returns a tensor of zeros that takes no memory until it is written."""
    if like.numel() <= megatron_on_cpu.SMALL:
        return torch.zeros_like(like, device="cpu")
    pages = mmap.mmap(-1, like.untyped_storage().nbytes(), mmap.MAP_PRIVATE | MAP_NORESERVE)
    return torch.frombuffer(pages, dtype=like.dtype).as_strided(like.shape, like.stride())


class SkippedKernels(TorchDispatchMode):  # type: ignore[misc]
    """Skips large floating-point kernels and collectives, and notes which storages are on the GPU."""

    def __torch_dispatch__(self, op: Any, classes: Any, args: Any = (), kwargs: Any = None) -> Any:
        kwargs = kwargs or {}
        if DTensor in classes:
            return NotImplemented
        if op.is_view or classes:
            return op(*args, **kwargs)
        inputs = tensors_in(args)
        device = kwargs.get("device") or (inputs[0].device if inputs else torch.device("cpu"))
        if op.namespace == "c10d" and not is_cheap(inputs):
            return megatron_on_cpu.RECORDER.collective(op, args, kwargs)
        if op._schema.is_mutable:
            return megatron_on_cpu.run_or_skip(op, args, kwargs)
        if device.type == "meta" or (inputs and (is_cheap(inputs) and "device" not in kwargs or
                                                 inputs[0].is_meta and op._opname == "_to_copy")):
            return op(*args, **kwargs)
        kwargs.pop("pin_memory", None)
        if op._opname in ("empty", "zeros") and torch.Size(args[0]).numel() > 2**28:
            result = unbacked(torch.empty(args[0], dtype=kwargs.get("dtype"), device="meta"))
        else:
            result = megatron_on_cpu.run_or_skip(op, args, kwargs)
        if device == GPU or inputs and inputs[0].untyped_storage() in ON_GPU:
            ON_GPU.update(tensor.untyped_storage() for tensor in tensors_in(result))
        return result


def fake_process_groups() -> None:
    c10d = dist.distributed_c10d
    initialize, new_group = c10d.init_process_group, c10d._new_process_group_helper

    def init_process_group(backend: Any = None, *_: Any, **__: Any) -> None:
        NODE.backend = backend or "nccl"
        initialize("fake", store=FakeStore(), rank=int(os.environ["RANK"]), world_size=int(os.environ["WORLD_SIZE"]))

    def all_gather_object(results: list[Any], value: Any, *_: Any, **__: Any) -> None:
        results[:] = [value] * len(results)

    c10d._new_process_group_helper = lambda size, rank, ranks, _, *args, **options: new_group(
        size, rank, ranks, "fake", *args, **{**options, "backend_options": None, "device_id": None})
    dist.init_process_group, dist.all_gather_object, dist.barrier = init_process_group, all_gather_object, Idle
    dist.is_backend_available, dist.ProcessGroupNCCL = returning(True), new_attribute(dist, "ProcessGroupNCCL")
    # Only rank 0 runs FSDP, and making the shards of all other ranks would take most of the time.
    vars(importlib.import_module("torch.distributed.fsdp._fully_shard._fsdp_param"))["_chunk_with_empty"] = (
        lambda tensor, ranks, dim: [tensor.narrow(dim, 0, -(-tensor.size(dim) // ranks))])
    new_mesh = DeviceMesh.__init__
    DeviceMesh.__init__ = lambda mesh, device_type, *args, **kwargs: new_mesh(mesh, "cpu", *args, **kwargs)


def fake_gpu() -> None:
    """Makes PyTorch report the GPU in NODE. Weights are not initialized, and nothing is compiled."""
    importlib.import_module("torch._dynamo")
    # `with torch.device(...)` must list the factory functions before they are wrapped.
    importlib.import_module("torch.utils._device")._device_constructors()
    megatron_on_cpu.replace_cuda()
    torch.UntypedStorage.resize_ = megatron_on_cpu.RESIZE_STORAGE
    torch.compile = lambda function=None, **_: function if function is not None else lambda decorated: decorated
    vars(torch.cuda).update(
        is_available=lambda: not sys._getframe(1).f_globals["__name__"].startswith("torch."),
        device_count=lambda: int(os.environ.get("LOCAL_WORLD_SIZE", 1)), get_device_properties=returning(NODE),
        get_device_capability=lambda *_, **__: (NODE.major, NODE.minor), get_device_name=lambda *_: NODE.name,
        is_bf16_supported=lambda *_, **__: NODE.major >= 8, memory_stats=returning(collections.Counter()),
        set_device=Idle, set_stream=Idle, reset_peak_memory_stats=Idle, init=Idle, device=Idle,
        default_generators=collections.defaultdict(Idle))
    new_tensor = torch.tensor
    torch.tensor = lambda *args, pin_memory=False, **kwargs: new_tensor(*args, **kwargs)
    torch.Tensor.pin_memory = lambda tensor, *_, **__: tensor
    for name in ("normal_", "trunc_normal_", "kaiming_uniform_"):
        setattr(torch.nn.init, name, lambda tensor, *_, **__: tensor)
    fake_process_groups()


def describe_node(topology: dict[str, Any]) -> None:
    device, node = topology["device"], topology["node"]
    NODE.name = device["name"]
    NODE.major, NODE.minor = divmod(device.get("compute_capability", CAPABILITIES[device["generation"]]), 10)
    NODE.has_multicast = NODE.major >= 9 and node.get("intra") == "nvswitch"
    size, unit = node.get("host_memory", "inf GB").split()
    NODE.host_memory = float(size) * {"GB": 1e9, "TB": 1e12, "GiB": 2**30, "TiB": 2**40}[unit]
    torch.version.cuda = "13.0"


def fake_deep_ep() -> None:
    """Leaves DeepEP's tables of group sizes, and replaces its buffers."""
    deep_ep: Any = importlib.import_module("deep_ep")
    deep_ep.Config.get_nvl_buffer_size_hint = deep_ep.Config.get_rdma_buffer_size_hint = returning(0)
    deep_ep.Buffer.__init__ = returning(None)
    for name in ("HybridEPBuffer", "ElasticBuffer"):
        new_attribute(deep_ep, name)
