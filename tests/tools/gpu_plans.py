"""Very small scenarios for gpu_plans_test.py: one for each schedule and technique of live training, and seeded
random mixes of them. Every plan has at most eight ranks."""
import dataclasses
import random
from typing import Any

Json = dict[str, Any]

GPT: Json = {"name": "GPT", "num_layers": 2, "hidden_size": 8, "num_heads": 2, "ffn_hidden_size": 16,
             "vocab_size": 32, "max_positions": 8}
LLAMA: Json = {"name": "Llama", "num_layers": 2, "hidden_size": 8, "num_heads": 2, "ffn_hidden_size": 16,
               "vocab_size": 32, "activation": "swiglu", "norm": "rms_norm", "position_embedding": "rotary",
               "tied_embeddings": False, "linear_bias": False}
MOE: Json = {**LLAMA, "name": "MoE", "num_experts": 4, "num_experts_per_tok": 2, "moe_ffn_hidden_size": 8}
SHARED_EXPERT: Json = {**MOE, "moe_shared_expert_intermediate_size": 8, "moe_shared_expert_gate": True}
GQA: Json = {**LLAMA, "hidden_size": 16, "num_heads": 4, "num_kv_heads": 2, "qk_norm": "per_head"}
MLA: Json = {**LLAMA, "q_lora_rank": 8, "kv_lora_rank": 8, "qk_nope_head_dim": 4, "qk_rope_head_dim": 4,
             "v_head_dim": 4}
WINDOWS: Json = {**LLAMA, "layers": [{"sliding_window": 3}, {"attention_chunk_size": 4}]}
# Heads of 8 elements run on tensor cores in BF16.
WIDE_HEADS: Json = {**LLAMA, "hidden_size": 16}

TRUNK: Json = {"kind": "transformer", "num_layers": 2, "hidden_size": 8, "num_heads": 2, "ffn_hidden_size": 16}
ENCODER: Json = {**TRUNK, "causal": False, "final_norm": True}
EMBEDDING: Json = {"kind": "embedding", "vocab_size": 32, "hidden_size": 8, "max_positions": 8}
CONVOLUTIONS: Json = {"kind": "convolutions", "image": [3, 4, 4], "layers": [
    {"kind": "convolution", "channels": 4, "window": 3}, {"kind": "basic_block", "channels": 4},
    {"kind": "bottleneck", "width": 4, "channels": 8, "stride": 2}]}
RESNET: Json = {"name": "ResNet", "parts": {
    "stages": CONVOLUTIONS, "classes": {"kind": "classifier", "from": "stages", "classes": 5}}}
AUTOENCODER: Json = {"name": "autoencoder", "parts": {
    "stages": CONVOLUTIONS, "code": {"kind": "dense", "from": "stages", "flatten": True, "widths": [8]},
    "pixels": {"kind": "regression", "from": "code", "values": 16}}}
VIT: Json = {"name": "ViT", "parts": {
    "pixels": {"kind": "patches", "image": [3, 4, 4], "patch": 2, "hidden_size": 8},
    "encoder": {**ENCODER, "from": "pixels"}, "classes": {"kind": "classifier", "from": "encoder", "classes": 5}}}
AUDIO: Json = {"name": "audio", "parts": {
    "sound": {"kind": "audio", "sound": [4, 8], "layers": [{"channels": 8}, {"channels": 8, "stride": 2}]},
    "encoder": {**ENCODER, "from": "sound"}, "classes": {"kind": "classifier", "from": "encoder", "classes": 5}}}
TRANSLATOR: Json = {"name": "translator", "parts": {
    "source": EMBEDDING, "encoder": {**ENCODER, "from": "source"}, "target": EMBEDDING,
    "decoder": {**TRUNK, "from": ["target", "encoder"], "cross_attention": True, "key_bias": False},
    "words": {"kind": "lm_head", "from": "decoder"}}}
TWO_TASKS: Json = {"name": "two tasks", "task_seed": 1, "parts": {
    "text": EMBEDDING, "trunk": {**TRUNK, "from": "text"}, "words": {"kind": "lm_head", "from": "trunk"},
    "topic": {"kind": "classifier", "from": "trunk", "classes": 4}}, "tasks": [
    {"name": "words", "loss": "words", "share": 0.5}, {"name": "topics", "loss": "topic", "share": 0.5, "seq_len": 4}]}
MODELS_WITHOUT_TEXT = (RESNET, AUTOENCODER, VIT, AUDIO)

BF16: Json = {"precision": "bf16"}
LORA: Json = {"adapters": {"rank": 2, "alpha": 16, "targets": "all_linear"}}
DPO: Json = {"objective": "dpo"}
PACKED: Json = {"lengths": [2, 3, 5], "batching": "packed"}
BUCKETS: Json = {"overlap_grad_reduce": True, "bucket_size": "2 kB"}
# A user's schedule, with separate passes for the gradients of inputs and of weights.
SCHEDULE_FILE = "passes.csv"
SCHEDULE_ROWS = "0F0,0F1,0F2,0I0,0I1,0W0,0I2,0W1,0W2\n1F0,1I0,1F1,1I1,1W0,1F2,1I2,1W1,1W2\n"


@dataclasses.dataclass
class Case:
    model: Json
    plan: Json
    microbatches: int = 1
    training: Json = dataclasses.field(default_factory=dict)
    traits: Json = dataclasses.field(default_factory=dict)
    teacher: Json | None = None

    @property
    def ranks(self) -> int:
        ranks = 1
        for axis in ("dp", "tp", "cp", "pp"):
            ranks *= self.plan.get(axis, 1)
        return ranks

    def scenario(self) -> Json:
        batch = self.plan.get("dp", 1) * self.plan.get("micro_batch_size", 1) * self.microbatches
        training = {"global_batch_size": batch, "precision": "fp32", **self.training}
        if self.model not in MODELS_WITHOUT_TEXT:
            training["seq_len"] = 8
        return {"model": self.model, "topology": "dgx-h200", "num_gpus": self.ranks, "plan": self.plan,
                "stack": {"like": "stepcast-live-gpu", "traits": {"vocab_divisor": 8, **self.traits}},
                "training": training, **({"teacher": self.teacher} if self.teacher else {})}


def deep(model: Json, layers: int) -> Json:
    return {**model, "num_layers": layers}


def sites(count: int, **between_sites: Any) -> Json:
    return {"dp": count, "sites": count, "between_sites": between_sites}


INTERLEAVED: Json = {"schedule": "interleaved", "virtual_stages": 2}
ZB_V: Json = {"schedule": "zb_v", "virtual_stages": 2}
DUALPIPE_V: Json = {"schedule": "dualpipe_v", "virtual_stages": 2}
SP: Json = {"tp": 2, "sequence_parallel": True}
EXPERTS: Json = {"capacity_factor": 2}

PLANS: dict[str, Case] = {
    "one rank": Case(GPT, {}),
    # Data parallelism
    "DDP with buckets": Case(GPT, {"dp": 2, **BUCKETS}, 2),
    "ZeRO-1 with an overlapped gather": Case(
        LLAMA, {"dp": 2, "zero_stage": 1, "overlap_param_gather": True, **BUCKETS}),
    "ZeRO-2": Case(LLAMA, {"dp": 2, "zero_stage": 2}, 2),
    "ZeRO-2 by all-reduce": Case(GPT, {"dp": 2, "zero_stage": 2, "grad_reduction": "all_reduce"}),
    "FSDP": Case(LLAMA, {"dp": 2, "zero_stage": 3}, 2),
    "FSDP2 with deferred gradients": Case(
        LLAMA, {"dp": 2, "zero_stage": 3, "defer_grad_sync": True, "reshard_after_backward": False}, 2,
        traits={"fsdp2": True}),
    "HSDP": Case(LLAMA, {"dp": 4, "zero_stage": 3, "shard_group": 2, "recompute": "full"}),
    "hpZ": Case(LLAMA, {"dp": 4, "zero_stage": 3, "secondary_group": 2}),
    "offloaded optimizer": Case(GPT, {"dp": 2, "zero_stage": 1, "offload": "optimizer"}),
    "offloaded gradients": Case(GPT, {"dp": 2, "zero_stage": 2, "offload": "gradients"}, 2),
    "offloaded weights": Case(LLAMA, {"dp": 2, "zero_stage": 3, "offload": "weights"}, 2),
    "parameter servers": Case(GPT, {"dp": 2, "servers": {"count": 2}}),
    "asynchronous parameter servers": Case(
        GPT, {"dp": 2, "servers": {"count": 2, "wait": False}}, training={"optimizer": "sgd"}),
    # Tensor and context parallelism
    "TP": Case(GPT, {"tp": 2, "tp_overlap": "bulk"}),
    "SP in a ring": Case(LLAMA, {**SP, "tp_overlap": "ring"}),
    "pipelined SP": Case(LLAMA, {**SP, "tp_overlap": "pipelined"}),
    "CP by all-gather": Case(LLAMA, {"cp": 2}),
    "CP in a ring": Case(LLAMA, {"cp": 2, "cp_exchange": "ring"}),
    "Ulysses": Case(LLAMA, {"cp": 2, "cp_exchange": "ulysses"}),
    "CP on two levels": Case(LLAMA, {"cp": 4, "cp_exchange": "two_level", "cp_heads": 2}),
    # Pipelines
    "1F1B": Case(GPT, {"pp": 2}, 4),
    "1F1B on four stages": Case(deep(LLAMA, 4), {"pp": 4}, 5),
    "1F1B with blocking messages": Case(
        LLAMA, {"pp": 2}, 3, traits={"p2p_overlap": False, "p2p_host_wait": True}),
    "GPipe": Case(LLAMA, {"pp": 2, "schedule": "gpipe"}, 3),
    "interleaved": Case(deep(GPT, 4), {"pp": 2, **INTERLEAVED}, 4),
    "interleaved on three stages with blocking messages": Case(
        deep(LLAMA, 6), {"pp": 3, **INTERLEAVED}, 3, traits={"p2p_overlap": False}),
    "ZB-H1": Case(LLAMA, {"pp": 2, "schedule": "zb_h1"}, 4),
    "ZB-H2": Case(LLAMA, {"pp": 2, "schedule": "zb_h2", "post_validation": True}, 4),
    "ZB-V": Case(deep(LLAMA, 4), {"pp": 2, **ZB_V}, 4),
    "DualPipeV": Case(deep(LLAMA, 4), {"pp": 2, **DUALPIPE_V}, 4),
    "DualPipe": Case(LLAMA, {"pp": 2, "schedule": "dualpipe"}, 4),
    "a schedule from a file": Case(LLAMA, {"pp": 2, "schedule": SCHEDULE_FILE}, 3),
    "a stage without layers": Case(GPT, {"pp": 3, "pipeline_layout": "Et||tL"}, 3),
    "messages in slices": Case(GPT, {"tp": 2, "pp": 2}, 2, traits={"scatter_gather_p2p": True}),
    "a pipeline with FSDP": Case(LLAMA, {"dp": 2, "pp": 2, "zero_stage": 3}, 2),
    "3D": Case(GPT, {"dp": 2, "pp": 2, "zero_stage": 1, **SP, **BUCKETS}, 2),
    # MoE
    "EP": Case(MOE, {"dp": 2, "ep": 2, **EXPERTS}),
    "EP with overlap": Case(MOE, {"dp": 2, "ep": 2, "ep_overlap": True, **EXPERTS}, 2),
    "EP with a shared expert": Case(SHARED_EXPERT, {"dp": 2, "ep": 2, "shared_expert_overlap": True, **EXPERTS}),
    "expert TP": Case(MOE, {**SP, **EXPERTS}),
    "MoE with 1F1B": Case(MOE, {"pp": 2, **EXPERTS}, 4),
    "MoE on four stages": Case(deep(MOE, 4), {"pp": 4, **EXPERTS}, 5),
    "interleaved MoE": Case(deep(MOE, 4), {"pp": 2, **INTERLEAVED, **EXPERTS}, 4),
    # Gradient compression
    "PowerSGD": Case(GPT, {"dp": 2, "gradient_compression": {"method": "power_sgd", "rank": 2}}),
    "top-k gradients": Case(GPT, {"dp": 2, "gradient_compression": {"method": "top_k", "density": 0.25}}),
    "INT8 gradients": Case(LLAMA, {"dp": 2, "gradient_compression": {"method": "int8"}}),
    "sign gradients": Case(LLAMA, {"dp": 2, "gradient_compression": {"method": "sign"}}),
    "1-bit Adam": Case(LLAMA, {"dp": 2, "gradient_compression": {"method": "one_bit_adam", "from_step": 2}}),
    # Sites
    "local SGD": Case(GPT, sites(2, method="local_sgd", period=2)),
    "post-local SGD": Case(GPT, sites(2, method="post_local_sgd", period=2, from_step=2)),
    "DiLoCo": Case(GPT, sites(2, method="diloco", period=2)),
    "delayed DiLoCo in BF16": Case(GPT, sites(2, method="diloco", period=2, delay=1, wire="bf16"), training=BF16),
    "Streaming DiLoCo": Case(GPT, sites(2, method="streaming_diloco", period=2, fragments=2, delay=1, wire="fp32")),
    "gossip with one peer": Case(GPT, sites(4, method="sgp")),
    "overlapped gossip": Case(GPT, sites(3, method="overlap_sgp")),
    "gossip of gradients": Case(GPT, sites(3, method="gossip_grad")),
    "gossip on a ring": Case(GPT, sites(3, method="d_psgd")),
    "gossip on a torus": Case(GPT, sites(4, pattern="gossip", graph="torus")),
    "gossip with all sites": Case(GPT, sites(4, pattern="gossip", graph="complete", delay=1)),
    "exponential gossip": Case(GPT, sites(3, pattern="gossip", graph="exponential", period=2)),
    "gossip there and back": Case(GPT, sites(4, pattern="gossip", graph="there_and_back_exponential")),
    "gossip by given offsets": Case(GPT, sites(3, pattern="gossip", graph=[[1], [1, 2]])),
    "gossip between pipelines": Case(GPT, {**sites(2, method="overlap_sgp"), "pp": 2}, 2),
    # Optimizers and precision
    **{name: Case(LLAMA, {"dp": 2, "zero_stage": stage}, training={"optimizer": name})
       for name, stage in {"adamw": 1, "adam_8bit": 0, "adafactor": 0, "muon": 1, "lamb": 1, "sgd": 2}.items()},
    "BF16": Case(WIDE_HEADS, {"dp": 2, "pp": 2, "zero_stage": 1}, 2, BF16),
    "BF16 gradients": Case(WIDE_HEADS, {"dp": 2, "zero_stage": 3}, training={**BF16, "gradient_dtype": "bf16"}),
    "2:4 sparsity": Case(LLAMA, {"tp": 2}, training={"sparsity": "2:4"}),
    "quantization-aware training": Case(
        LLAMA, {"dp": 2}, training={"fake_quantization": {"weights": "int4", "group": 8, "activations": "int8"}}),
    # Memory
    "selective recomputation": Case(GPT, {"tp": 2, "recompute": "selective"}, traits={"flash_attention": False}),
    "recomputation by operator": Case(LLAMA, {"pp": 2, "recompute": "by_operator"}, 2),
    "a chunked loss": Case(LLAMA, {"dp": 2}, training={"loss": "chunked"}),
    # Fine-tuning and distillation
    "frozen layers": Case(LLAMA, {"pp": 2}, 2, {"frozen": {"embedding": True, "layers": 1}}),
    "LoRA": Case(LLAMA, {"tp": 2, "pp": 2}, 2, LORA),
    "DPO": Case(LLAMA, {"pp": 2}, 2, DPO),
    "DPO with LoRA": Case(LLAMA, {"dp": 2, "zero_stage": 3}, training={**DPO, **LORA}),
    "packed sequences": Case(LLAMA, {"pp": 2}, 2, PACKED),
    "a teacher": Case(LLAMA, {"pp": 2}, 3, teacher={"model": GPT, "temperature": 2}),
    "a teacher of hidden states": Case(LLAMA, {"tp": 2}, teacher={"model": GQA, "hidden_weight": 1}),
    "a teacher on its own ranks": Case(
        LLAMA, {"pp": 2, "pipeline_layout": "E|ttL"}, 2, teacher={"model": GPT, "on": "own_ranks"}),
    # Models
    "GQA": Case(GQA, {"tp": 2}),
    "MLA": Case(MLA, SP),
    "attention windows": Case(WINDOWS, {"tp": 2}),
    "ResNet": Case(RESNET, {"pp": 2, "micro_batch_size": 4}, 2, {"optimizer": "sgd"}),
    "autoencoder": Case(AUTOENCODER, {"dp": 2, "micro_batch_size": 4}, training={"optimizer": "sgd"}),
    "ViT": Case(VIT, {"tp": 2}),
    "audio": Case(AUDIO, {"dp": 2}),
    "encoder and decoder": Case(TRANSLATOR, {"pp": 2, "stage_balance": "balanced"}, 2),
    "two tasks": Case(TWO_TASKS, {"pp": 2}, 4),
    "a task for each site": Case(TWO_TASKS, sites(2, method="local_sgd", period=2, own_tasks=True), 2),
}

# These train on CPUs, but have no GPU kernels.
CPU_ONLY: dict[str, Case] = {
    "squared ReLU": Case({**GPT, "activation": "squared_relu"}, {"dp": 2}),
    "gated attention": Case({**LLAMA, "attention_output_gate": True}, {"dp": 2}),
    "Mamba-2": Case({**LLAMA, "layers": [{"mixer": "mamba2"}], "mamba_num_heads": 2, "mamba_head_dim": 4,
                     "mamba_num_groups": 1, "mamba_state_dim": 4}, {"dp": 2}),
    "wide heads": Case({**LLAMA, "head_dim": 264}, {"dp": 2}),
    "16-bit moments": Case(LLAMA, {"dp": 2}, training={**BF16, "moment_dtype": "bf16"}),
}


# The traits of a stack that change a program's kernels or buffers.
TRAITS = ("attention_dropout", "autograd_accumulation", "contiguous_qkv", "dtensor", "flash_attention",
          "fp32_grad_reduce", "fp32_gradients", "fp32_weights", "fsdp2", "fused_bias_gelu", "gather_buffers_resident",
          "gathered_inputs_kept", "grad_norm_clip", "gradient_bucket_copy", "packed_qkv", "set_grads_to_none")


def pick(draw: random.Random, *choices: Json) -> Json:
    return draw.choice(choices)


def random_pipeline(draw: random.Random, stages: int) -> tuple[Json, int]:
    """Returns the fields of a plan, and a number of microbatches that its schedule accepts."""
    if stages == 1:
        return {}, draw.randint(1, 2)
    schedule = pick(draw, {}, {"schedule": "gpipe"}, {"schedule": "zb_h1"}, {"schedule": "zb_h2"}, INTERLEAVED,
                    {**INTERLEAVED, "virtual_stages": 3}, ZB_V, DUALPIPE_V, {"schedule": "dualpipe"})
    microbatches = {"interleaved": stages * draw.randint(1, 2),
                    "dualpipe_v": 2 * stages + draw.randint(0, 1),
                    "dualpipe": 2 * stages + 2 * draw.randint(0, 1)}.get(schedule.get("schedule", ""))
    return {"pp": stages, **schedule}, microbatches or draw.randint(1, 2 * stages)


def random_replicas(draw: random.Random, replicas: int) -> Json:
    if replicas == 1:
        return {}
    graph = draw.choice(["one_peer_exponential", "there_and_back_exponential", "exponential", "ring", "complete"])
    choices: list[Json] = [
        {}, BUCKETS, {"zero_stage": 1, "overlap_param_gather": True, **BUCKETS}, {"zero_stage": 2}, {"zero_stage": 3},
        {"zero_stage": 3, "prefetch": 2, "offload": "weights"}, {"zero_stage": 1, "offload": "optimizer"},
        {"gradient_compression": {"method": "power_sgd", "rank": 2}}, sites(replicas, method="diloco", period=2),
        sites(replicas, pattern="gossip", graph=graph, delay=draw.randint(0, 1)),
        sites(replicas, pattern="gossip", graph=graph, period=draw.randint(1, 2))]
    return {"dp": replicas, **draw.choice(choices)}


def random_mix(seed: int) -> Case:
    """Returns a mix of techniques. Some mixes are invalid or not supported, on CPUs too."""
    draw = random.Random(seed)
    while True:
        dp, tp, cp, pp = (draw.choice(sizes) for sizes in ((1, 2, 2, 3), (1, 1, 2), (1, 1, 1, 2), (1, 2, 2, 3, 4)))
        if 1 < dp * tp * cp * pp <= 8:
            break
    pipeline, microbatches = random_pipeline(draw, pp)
    plan: Json = {**pipeline, **random_replicas(draw, dp), "recompute": draw.choice(["none", "none", "full", "mlp"])}
    if tp > 1:
        plan |= pick(draw, {"tp": tp}, {**SP, "tp_overlap": draw.choice(["none", "bulk", "ring", "pipelined"])})
    if cp > 1:
        plan |= {"cp": cp, "cp_exchange": draw.choice(["all_gather", "ring", "ulysses"])}
    model = draw.choice([GPT, LLAMA, GQA, MLA, MOE, SHARED_EXPERT])
    if "num_experts" in model:
        plan |= {**EXPERTS, "ep": 2 if dp == 2 and "sites" not in plan else 1, "sequence_parallel": tp > 1}
        plan["ep_overlap"] = plan["ep"] > 1 and draw.random() < 0.5
    layers = max(2, pp * plan.get("virtual_stages", 1))
    training = pick(draw, {}, {}, LORA, DPO, PACKED, {"frozen": {"embedding": True, "layers": 1}},
                    {"loss": "chunked"}, {"optimizer": draw.choice(["sgd", "muon", "lamb", "adafactor"])})
    traits = {name: draw.random() < 0.5 for name in ("p2p_overlap", "p2p_host_wait", "scatter_gather_p2p")}
    traits |= {name: draw.random() < 0.5 for name in draw.sample(TRAITS, 3)}
    if draw.random() < 0.25:
        training = {**training, **BF16}
    teacher = {"model": deep(LLAMA, layers)} if draw.random() < 0.15 else None
    return Case(deep(model, layers), plan, microbatches, training, traits, teacher)
