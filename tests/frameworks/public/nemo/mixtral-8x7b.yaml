trainer:
  num_nodes: 8
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 1
  global_batch_size: 256
  tensor_model_parallel_size: 8
  pipeline_model_parallel_size: 4
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 4096
  max_position_embeddings: 32768
  num_layers: 32
  hidden_size: 4096
  ffn_hidden_size: 14336
  num_attention_heads: 32
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: true
  activations_checkpoint_granularity: null
  activations_checkpoint_method: null
  activations_checkpoint_num_layers: null
  megatron_amp_O2: true
  num_query_groups: 8
  mcore_gpt: true
  fp8: false
  fp8_hybrid: true
  normalization: rmsnorm
  bias: false
  activation: fast-swiglu
  transformer_block_type: pre_ln
  position_embedding_type: rope
  rotary_percentage: 1.0
  attention_type: multihead
  share_embeddings_and_output_weights: false
  moe_grouped_gemm: true
  moe_token_dispatcher_type: alltoall
  expert_model_parallel_size: 1
  moe_router_topk: 2
  num_moe_experts: 8
  mcore_customization_config:
    new_decoder_architecture: false
    parallel_attention: false
  tokenizer:
    library: huggingface
    type: mistralai/Mixtral-8x7B-v0.1
  optim:
    name: distributed_fused_adam
