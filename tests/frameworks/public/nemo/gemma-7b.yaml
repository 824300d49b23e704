trainer:
  num_nodes: 1
  devices: 1
  precision: 32
  accumulate_grad_batches: 1
model:
  micro_batch_size: 4
  global_batch_size: 8
  tensor_model_parallel_size: 1
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 8192
  max_position_embeddings: ${.encoder_seq_length}
  num_layers: 28
  hidden_size: 3072
  ffn_hidden_size: 24576
  num_attention_heads: 16
  kv_channels: 256
  make_vocab_size_divisible_by: 128
  sequence_parallel: false
  activations_checkpoint_granularity: null
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: false
  num_query_groups: 16
  mcore_gpt: true
  fp8: false
  fp8_hybrid: true
  normalization: rmsnorm
  bias: false
  activation: fast-geglu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 1.0
  attention_type: multihead
  share_embeddings_and_output_weights: true
  openai_gelu: true
  tokenizer:
    library: sentencepiece
    type: null
    model: ???
  optim:
    name: fused_adam
