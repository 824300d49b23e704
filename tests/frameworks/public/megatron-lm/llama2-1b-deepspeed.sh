activation_checkpoint=false
MORE=
if [ $activation_checkpoint = true ]; then MORE="--recompute-granularity full"; fi
torchrun --nproc_per_node 8 --nnodes 1 pretrain_gpt.py --num-layers 24 --hidden-size 2048 \
  --num-attention-heads 16 --seq-length 2048 --max-position-embeddings 2048 --micro-batch-size 4 \
  --global-batch-size 32 --tensor-model-parallel-size 2 --pipeline-model-parallel-size 2 \
  --ffn-hidden-size 5504 --tokenizer-type GPTSentencePieceTokenizer --bf16 \
  --use-rotary-position-embeddings --untie-embeddings-and-output-weights --swiglu \
  --normalization rmsnorm --disable-bias-linear --num-key-value-heads 4 --zero-stage=0 \
  --deepspeed $MORE
