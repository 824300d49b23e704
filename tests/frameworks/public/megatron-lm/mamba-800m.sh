torchrun --nproc_per_node 8 pretrain_mamba.py --num-layers 48 --hidden-size 1024 \
  --num-attention-heads 16 --seq-length 4096 --max-position-embeddings 4096 --micro-batch-size 4 \
  --global-batch-size 32 --tensor-model-parallel-size 1 --pipeline-model-parallel-size 1 \
  --use-mcore-models --position-embedding-type none --normalization RMSNorm \
  --untie-embeddings-and-output-weights --disable-bias-linear --bf16 --sequence-parallel \
  --use-distributed-optimizer --group-query-attention --num-query-groups 8 --overlap-grad-reduce \
  --overlap-param-gather --hybrid-attention-ratio 0.08 --hybrid-mlp-ratio 0.5 \
  --tokenizer-type GPTSentencePieceTokenizer \
  --spec megatron.core.models.mamba.mamba_layer_specs mamba_stack_spec
