RUN="pretrain_gpt.py --num-layers 70 --hidden-size 14336 --num-attention-heads 112 \
  --seq-length 2048 --max-position-embeddings 2048 --micro-batch-size 2 --global-batch-size 2048 \
  --tensor-model-parallel-size 4 --pipeline-model-parallel-size 12 --checkpoint-activations \
  --deepspeed --deepspeed-activation-checkpointing --optimizer adam --zero-stage 0 \
  --pp-partition-method 'type:transformer|embedding' --rampup-batch-size 192 16 9_765_625 \
  --tokenizer-type PretrainedFromHF --embed-layernorm --bf16 --position-embedding-type alibi \
  --pad-vocab-size-to 250880"
export RUN
echo $RUN
srun bash -c "torchrun --nproc_per_node 8 --nnodes $SLURM_NNODES $RUN"
