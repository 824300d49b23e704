trainer:
  num_nodes: 16
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 2048
  tensor_model_parallel_size: 2
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 8192
  max_position_embeddings: 8192
  num_layers: 28
  hidden_size: 4096
  ffn_hidden_size: 13696
  num_attention_heads: 32
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: false
  activations_checkpoint_granularity: null
  activations_checkpoint_method: block
  activations_checkpoint_num_layers: 0
  megatron_amp_O2: true
  num_query_groups: 2
  mcore_gpt: true
  fp8: false
  fp8_hybrid: false
  normalization: rmsnorm
  bias: false
  activation: fast-swiglu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 0.5
  attention_type: multihead
  share_embeddings_and_output_weights: false
  qkv_bias: true
  override_vocab_size: 65024
  tokenizer:
    library: huggingface
    type: THUDM/chatglm3-6b
  optim:
    name: mcore_distributed_optim
    bucket_cap_mb: 125
    overlap_grad_sync: true
    overlap_param_sync: true
