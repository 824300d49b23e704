trainer:
  num_nodes: 16
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 2048
  tensor_model_parallel_size: 4
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 32768
  max_position_embeddings: 32768
  num_layers: 32
  hidden_size: 4096
  ffn_hidden_size: 11008
  num_attention_heads: 32
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: null
  activations_checkpoint_method: block
  activations_checkpoint_num_layers: 0
  megatron_amp_O2: true
  num_query_groups: 32
  mcore_gpt: true
  fp8: false
  fp8_hybrid: false
  normalization: rmsnorm
  bias: false
  activation: fast-swiglu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 1.0
  attention_type: multihead
  share_embeddings_and_output_weights: false
  qkv_bias: true
  override_vocab_size: 151936
  tokenizer:
    library: huggingface
    type: Qwen/Qwen1.5-7B
  optim:
    name: mcore_distributed_optim
    bucket_cap_mb: 125
    overlap_grad_sync: true
    overlap_param_sync: true
