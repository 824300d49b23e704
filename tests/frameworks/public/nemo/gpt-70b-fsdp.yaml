trainer:
  num_nodes: 128
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 2
  global_batch_size: 128
  tensor_model_parallel_size: 4
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 2048
  max_position_embeddings: 2048
  num_layers: 80
  hidden_size: 8192
  ffn_hidden_size: ${multiply:4, ${.hidden_size}}
  num_attention_heads: 64
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: null
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: false
  num_query_groups: null
  mcore_gpt: false
  fp8: false
  fp8_hybrid: true
  fsdp: true
  fsdp_grad_reduce_dtype: bf16
  tokenizer:
    library: megatron
    type: GPT2BPETokenizer
  optim:
    name: fused_adam
