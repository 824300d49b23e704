dataset: null
ddp: null
mixed_precision: null
train: null
model:
  _target_: megatron.bridge.models.gpt_provider.GPTModelProvider
  attention_output_gate: false
  cuda_graph_impl: none
  cuda_graph_scope: []
  ffn_hidden_size: 17408
  hidden_size: 5120
  kv_channels: 128
  max_position_embeddings: 40960
  num_attention_heads: 40
  num_layers: 40
  qk_layernorm: true
  seq_length: 40960
  share_embeddings_and_output_weights: false
  vocab_size: <<<VOCAB_SIZE>>>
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
  bf16: false
  use_distributed_optimizer: false
tokenizer:
  tokenizer_type: HuggingFaceTokenizer
