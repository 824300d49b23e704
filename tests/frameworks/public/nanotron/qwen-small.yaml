model:
  ddp_bucket_cap_mb: 25
  dtype: bfloat16
  make_vocab_size_divisible_by: 1
  model_config:
    hidden_act: silu
    hidden_size: 256
    intermediate_size: 768
    is_qwen2_config: true
    max_position_embeddings: 256
    num_attention_heads: 4
    num_hidden_layers: 12
    num_key_value_heads: 4
    pad_token_id: null
    pretraining_tp: 1
    tie_word_embeddings: true
    vocab_size: 49152
    _attn_implementation: flex_attention
    attention_bias: false
    moe_config: null
    sliding_window_size: 20
optimizer:
  accumulate_grad_in_fp32: true
  zero_stage: 0
  optimizer_factory:
    name: adamW
parallelism:
  dp: 1
  pp: 1
  pp_engine: 1f1b
  tp: 2
  tp_linear_async_communication: true
  tp_mode: REDUCE_SCATTER
  expert_parallel_size: 1
  context_parallel_size: 1
  recompute_layer: false
tokens:
  batch_accumulation_per_replica: 1
  micro_batch_size: 3
  sequence_length: 8192
