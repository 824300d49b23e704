model:
  ddp_bucket_cap_mb: 25
  dtype: bfloat16
  make_vocab_size_divisible_by: 128
  model_config:
    hidden_act: silu
    hidden_size: 3072
    intermediate_size: 8192
    is_llama_config: true
    max_position_embeddings: 8192
    num_attention_heads: 24
    num_hidden_layers: 28
    num_key_value_heads: 8
    pad_token_id: null
    pretraining_tp: 1
    tie_word_embeddings: true
    vocab_size: 128256
optimizer:
  accumulate_grad_in_fp32: true
  zero_stage: 0
  optimizer_factory:
    name: adamW
parallelism:
  dp: 2
  pp: 1
  pp_engine: 1f1b
  tp: 2
  tp_linear_async_communication: false
  tp_mode: ALL_REDUCE
  expert_parallel_size: 1
tokens:
  batch_accumulation_per_replica: 4
  micro_batch_size: 2
  sequence_length: 8192
