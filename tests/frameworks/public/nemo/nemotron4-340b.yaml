trainer:
  num_nodes: 768
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 2304
  tensor_model_parallel_size: 8
  pipeline_model_parallel_size: 12
  virtual_pipeline_model_parallel_size: 8
  encoder_seq_length: 4096
  max_position_embeddings: 4096
  num_layers: 96
  hidden_size: 18432
  ffn_hidden_size: ${multiply:4, ${.hidden_size}}
  num_attention_heads: 96
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: selective
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: true
  num_query_groups: 8
  mcore_gpt: true
  fp8: false
  fp8_hybrid: true
  normalization: layernorm1p
  bias: false
  activation: squared-relu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 0.5
  attention_type: multihead
  share_embeddings_and_output_weights: false
  fsdp: false
  fsdp_sharding_strategy: full
  tokenizer:
    library: sentencepiece
    type: null
  optim:
    name: mcore_distributed_optim
    bucket_cap_mb: 50
    overlap_grad_sync: true
    overlap_param_sync: true
