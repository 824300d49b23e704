dataset:
  sequence_length: 1024
ddp:
  bucket_size: 40000000
  data_parallel_sharding_strategy: no_shard
  num_distributed_optimizer_instances: 1
  overlap_grad_reduce: true
  overlap_param_gather: true
  use_distributed_optimizer: true
  use_megatron_fsdp: false
dist:
  use_torch_fsdp2: false
mixed_precision:
  bf16: true
  fp16: false
  fp8: null
  fp8_recipe: tensorwise
model:
  _target_: megatron.bridge.models.llama.llama_provider.Llama31ModelProvider
  cuda_graph_scope: full
  ffn_hidden_size: 8192
  hidden_size: 2048
  kv_channels: 64
  num_attention_heads: 32
  num_layers: 16
  qk_layernorm: false
  seq_length: 131072
  share_embeddings_and_output_weights: true
  vocab_size: 128256
  add_bias_linear: false
  add_qkv_bias: false
  bf16: true
  fp16: false
  fp8: null
  fp4: null
  fp4_recipe: nvfp4
  context_parallel_size: 1
  cpu_offloading: false
  cpu_offloading_activations: true
  enable_cuda_graph: false
  expert_model_parallel_size: 1
  expert_tensor_parallel_size: 1
  gated_linear_unit: true
  is_hybrid_model: false
  mamba_state_dim: 128
  microbatch_group_size_per_vp_stage: 1
  moe_layer_freq: 1
  num_moe_experts: null
  moe_router_topk: 2
  moe_token_dispatcher_type: allgather
  multi_latent_attention: false
  normalization: RMSNorm
  num_query_groups: 8
  pipeline_model_parallel_size: 1
  position_embedding_type: rope
  recompute_granularity: null
  recompute_modules:
  - core_attn
  sequence_parallel: false
  softmax_type: vanilla
  tensor_model_parallel_size: 1
  tp_comm_overlap: false
  window_size: null
  activation_func:
    _call_: false
    _target_: torch.nn.functional.silu
  transformer_layer_spec:
    _target_: megatron.bridge.models.gpt_provider.default_layer_spec
optimizer:
  optimizer: adam
  optimizer_cpu_offload: false
  overlap_param_gather: false
  use_distributed_optimizer: true
tokenizer:
  tokenizer_type: NullTokenizer
  vocab_size: 128256
train:
  global_batch_size: 512
  micro_batch_size: 1
