model:
  ddp_bucket_cap_mb: 25
  dtype: bfloat16
  make_vocab_size_divisible_by: 1
  model_config:
    hidden_act: silu
    hidden_size: 576
    intermediate_size: 1536
    is_llama_config: true
    max_position_embeddings: 2048
    num_attention_heads: 9
    num_hidden_layers: 30
    num_key_value_heads: 3
    pad_token_id: null
    pretraining_tp: 1
    tie_word_embeddings: true
    vocab_size: 49152
optimizer:
  accumulate_grad_in_fp32: true
  zero_stage: 0
  optimizer_factory:
    name: adamW
parallelism:
  dp: 64
  pp: 1
  pp_engine: 1f1b
  tp: 1
  tp_linear_async_communication: true
  tp_mode: REDUCE_SCATTER
  expert_parallel_size: 1
  recompute_layer: false
  tp_recompute_allgather: true
tokens:
  batch_accumulation_per_replica: 1
  micro_batch_size: 8
  sequence_length: 2048
