trainer:
  num_nodes: 16
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 32
  tensor_model_parallel_size: 1
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 2048
  max_position_embeddings: 2048
  num_layers: 32
  hidden_size: 4544
  ffn_hidden_size: 18176
  num_attention_heads: 71
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: false
  activations_checkpoint_granularity: null
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: true
  num_query_groups: 1
  mcore_gpt: true
  fp8: false
  fp8_hybrid: false
  normalization: layernorm
  bias: false
  activation: gelu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 1.0
  attention_type: multihead
  share_embeddings_and_output_weights: false
  name: megatron_falcon_gpt
  mcore_customization_config:
    new_decoder_architecture: false
    parallel_attention: true
  tokenizer:
    library: huggingface
    type: tiiuae/falcon-7b
  optim:
    name: distributed_fused_adam
