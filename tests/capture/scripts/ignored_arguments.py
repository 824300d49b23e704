"""Declares the parameters that the recorder's replacements do not read, and finds those that are not declared.

Each row has a pattern for the names of replaced functions, their parameters or "*" for all, and the reason. Those of
from_pretrained() are in stepcast_capture/pretrained_arguments.py, since a capture checks them too.
"""
import dis
import inspect
import re

from stepcast_capture import pretrained_arguments, queries

CUDA = r"torch\.(cuda|accelerator|_dynamo\.device_interface\.CudaInterface)\.(\w+\.)?"
DISTRIBUTED = r"torch\.distributed\.(\w+\.)?"
REFUSED = [CUDA + f"({'|'.join(queries.REFUSED)})(\\..*)?", DISTRIBUTED + "shrink_group"]
WITHOUT_EFFECT = [
    (CUDA + r".*|.*\.init_gpu_context", "device device_index peer_device check_available", "a rank has one GPU"),
    (CUDA + r"(set_sync_debug_mode|memory_summary|memory_snapshot|_record_memory_history|_dump_snapshot|check_error|"
            r"range_(push|start|end)|mark)", "*", "it only serves debugging or profiling"),
    (CUDA + r"(External)?Stream|" + CUDA + "get_stream_from_external", "priority stream_ptr data_ptr kwargs",
     "the simulation has no priorities of streams, and an external stream is one more stream"),
    (CUDA + r"Event(\.elapsed_time)?", "enable_timing blocking interprocess external end_event",
     "an event orders the same work with any of them, and no time passes"),
    (CUDA + "make_graphed_callables", "*", "the warning cuda_graphs_not_captured says that no graph is made"),
    (CUDA + "use_mem_pool", "pool", "creating a pool is refused"),
    (CUDA + "_compile_kernel", "*", "the kernel is recorded by its name and its tensors, with a warning"),
    (r"torch\.multiprocessing\.(spawn|start_processes)", "daemon start_method",
     "the captured rank runs in this process until the capture ends"),
    (r"torch\.nn\.parallel\.comm\.scatter", "chunk_sizes dim streams out", "any call but one for one GPU is refused"),
    (DISTRIBUTED + "(monitored_barrier|_store_based_barrier|_set_pg_timeout)", "*", "no other rank is waited for"),
    (DISTRIBUTED + "scatter_object_list", "src group_src weights_only",
     "all ranks are taken to hold the same objects, so none is unpickled"),
    (DISTRIBUTED + "init_process_group",
     "init_method timeout store group_name pg_options device_id _ranks enable_reconfigure",
     "it only sets up the connections between ranks"),
    (DISTRIBUTED + r"api\.launch_agent", "health_check_server", "no agent runs whose health could be checked"),
    (r".*\.FakeWork\.(get_future|is_completed)", "work", "a recorded collective has finished"),
    (r"torch\.distributed\.checkpoint\..*\.(_save_state_dict|async_save)", "*",
     "one rank writes a checkpoint without values, which is discarded"),
    (r"torch\.serialization\._get_restore_location", "map_location", "the replacement of torch.load applies it"),
    (r"torch\.hub\.load_state_dict_from_url", "*", "weights have no values"),
    (r"accelerate\.utils\.launch\.is_port_in_use", "port", "no port is opened"),
    (r"huggingface_hub\.hf_api\..*", "*", "nothing is uploaded"),
    (r".*\.AsyncCompile\.(cpp_pybinding|triton)", "argtypes source_code device_str", "no kernel is compiled"),
    (r".*\.autotune_single_field", "fn min_val max_val", "no kernel is benchmarked"),
    (r".*\.cudagraphify", "*", "the warning cuda_graphs_not_captured says that no graph is made"),
    (r".*\.copy_misaligned_inputs", "*", "fake tensors are taken to be aligned"),
    (r"transformers\..*\.is_fake_tensor", "x", "the recorder's tensors must take the path of real ones"),
]


def read_names(function):
    """Returns the names of the variables that `function` or one of its inner functions reads."""
    names = set(function.__code__.co_cellvars)
    for instruction in dis.get_instructions(function):
        if instruction.opname.startswith("LOAD_FAST"):
            names.update(instruction.argval if isinstance(instruction.argval, tuple) else [instruction.argval])
    return names


def forwards(handler):
    """Returns whether a handler of patching.replaces() calls its Call, which passes on every argument."""
    code = list(dis.get_instructions(handler))
    return any(load.opname.startswith("LOAD") and load.argval == handler.__code__.co_varnames[0] and
               after.opname not in ("LOAD_ATTR", "LOAD_METHOD") for load, after in zip(code, code[1:]))


def honored(replacement, parameters):
    function = replacement.__init__ if inspect.isclass(replacement) else getattr(replacement, "__func__", replacement)
    if not inspect.isfunction(function):
        return parameters
    if handler := inspect.getclosurevars(function).nonlocals.get("handler"):
        return parameters if forwards(handler) else read_names(handler)
    names, code = read_names(function), function.__code__
    rest = code.co_varnames[code.co_argcount + code.co_kwonlyargcount + bool(code.co_flags & inspect.CO_VARARGS):]
    return parameters if code.co_flags & inspect.CO_VARKEYWORDS and rest[0] in names else names


def undeclared(name, original, replacement):
    """Returns the parameters of `original` that are neither honored, nor declared without effect, nor refused."""
    if name.endswith(".from_pretrained"):
        table = pretrained_arguments.TRANSFORMERS if name.startswith("transformers") else pretrained_arguments.DIFFUSERS
        parameters = pretrained_arguments.parameters_of(original)
        assert {"device_map", "low_cpu_mem_usage"} <= parameters, "the keywords in **kwargs were not found"
        return parameters - table.names()
    try:
        parameters = inspect.signature(original).parameters.keys() - {"self", "cls"}
    except (TypeError, ValueError):  # It is a setting, or a compiled function without a signature.
        return set()
    declared = " ".join(names for pattern, names, _ in WITHOUT_EFFECT if re.fullmatch(pattern, name)).split()
    if "*" in declared or any(re.fullmatch(pattern, name) for pattern in REFUSED):
        return set()
    return parameters - honored(replacement, parameters) - set(declared)
