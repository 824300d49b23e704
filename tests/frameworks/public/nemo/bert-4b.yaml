name: megatron_bert
trainer:
  num_nodes: 16
  devices: 8
  precision: bf16
  accumulate_grad_batches: 1
model:
  micro_batch_size: 8
  global_batch_size: 2048
  tensor_model_parallel_size: 1
  pipeline_model_parallel_size: 1
  virtual_pipeline_model_parallel_size: null
  encoder_seq_length: 512
  max_position_embeddings: ${.encoder_seq_length}
  num_layers: 48
  hidden_size: 2560
  ffn_hidden_size: ${multiply:4, ${.hidden_size}}
  num_attention_heads: 32
  kv_channels: null
  make_vocab_size_divisible_by: 128
  sequence_parallel: false
  activations_checkpoint_granularity: selective
  activations_checkpoint_method: block
  activations_checkpoint_num_layers: 0
  megatron_amp_O2: true
  bert_binary_head: false
  tokenizer:
    library: megatron
    type: BertWordPieceLowerCase
  optim:
    name: distributed_fused_adam
    overlap_grad_sync: false
