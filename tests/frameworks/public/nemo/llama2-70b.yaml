trainer:
  num_nodes: 128
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 2048
  tensor_model_parallel_size: 4
  pipeline_model_parallel_size: 4
  virtual_pipeline_model_parallel_size: 20
  encoder_seq_length: 4096
  max_position_embeddings: 4096
  num_layers: 80
  hidden_size: 8192
  ffn_hidden_size: 28672
  num_attention_heads: 64
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: null
  activations_checkpoint_method: block
  activations_checkpoint_num_layers: 0
  megatron_amp_O2: true
  num_query_groups: 8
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
  num_micro_batches_with_partial_activation_checkpoints: 0
  tokenizer:
    library: sentencepiece
    type: null
  optim:
    name: distributed_fused_adam
    bucket_cap_mb: 125
    overlap_grad_sync: true
    overlap_param_sync: true
