model:
  ddp_bucket_cap_mb: 120
  dtype: bfloat16
  make_vocab_size_divisible_by: 1
  model_config:
    hidden_act: silu
    hidden_size: 4096
    intermediate_size: 24576
    is_llama_config: true
    max_position_embeddings: 256
    num_attention_heads: 32
    num_hidden_layers: 6
    num_key_value_heads: 16
    pad_token_id: null
    pretraining_tp: 1
    tie_word_embeddings: true
    vocab_size: 49152
optimizer:
  accumulate_grad_in_fp32: true
  zero_stage: 0
parallelism:
  dp: 8
  pp: 1
  pp_engine: 1f1b
  tp: 2
  tp_linear_async_communication: true
  tp_mode: REDUCE_SCATTER
tokens:
  batch_accumulation_per_replica: 1
  micro_batch_size: 64
  sequence_length: 1024
