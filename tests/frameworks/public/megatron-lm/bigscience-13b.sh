RUN="pretrain_gpt.py --num-layers 40 --hidden-size 5120 --num-attention-heads 32 \
  --seq-length 1024 --max-position-embeddings 1024 --micro-batch-size 2 --global-batch-size 2048 \
  --tensor-model-parallel-size 4 --pipeline-model-parallel-size 8 --checkpoint-activations \
  --deepspeed --deepspeed-activation-checkpointing --optimizer adam --vocab-file $VOCAB_FILE \
  --merge-file $MERGE_FILE --zero-stage 1 --ffn_hidden_size 20480 \
  --rampup-batch-size 32 32 10_000_000 --fp16"
export RUN
echo $RUN
srun bash -c 'torchrun --nproc_per_node 4 --nnodes 16 $RUN'
