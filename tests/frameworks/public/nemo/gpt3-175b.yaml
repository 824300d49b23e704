trainer:
  num_nodes: 128
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 2048
  tensor_model_parallel_size: 4
  pipeline_model_parallel_size: 8
  virtual_pipeline_model_parallel_size: 12
  encoder_seq_length: 2048
  max_position_embeddings: 2048
  num_layers: 96
  hidden_size: 12288
  ffn_hidden_size: ${multiply:4, ${.hidden_size}}
  num_attention_heads: 96
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: null
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: true
  num_query_groups: null
  mcore_gpt: true
  fp8: false
  fp8_hybrid: true
  context_parallel_size: 1
  fsdp: false
  fsdp_sharding_strategy: full
  ub_tp_comm_overlap: false
  tokenizer:
    library: megatron
    type: GPT2BPETokenizer
  optim:
    name: distributed_fused_adam
    bucket_cap_mb: 220
    overlap_grad_sync: true
    overlap_param_sync: true
