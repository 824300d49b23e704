torchrun --nproc_per_node 8 --nnodes 1 pretrain_gpt.py --num-layers 32 --hidden-size 4096 \
  --num-attention-heads 32 --seq-length 8192 --max-position-embeddings 8192 --micro-batch-size 1 \
  --global-batch-size 128 --use-mcore-models --position-embedding-type rope \
  --normalization RMSNorm --untie-embeddings-and-output-weights --disable-bias-linear --bf16 \
  --sequence-parallel --use-distributed-optimizer --group-query-attention --num-query-groups 8 \
  --overlap-grad-reduce --overlap-param-gather --ffn-hidden-size 14336 --kv-channels 128 --swiglu \
  --apply-layernorm-1p --grad-reduce-in-bf16 --tensor-model-parallel-size 1 --fp8-format hybrid \
  --fp8-amax-history-len 1024 --fp8-param-gather --context-parallel-size 1 \
  --tokenizer-type HuggingFaceTokenizer --vocab-size 128256
