RUN="pretrain_gpt.py --num-layers 40 --hidden-size 6144 --num-attention-heads 48 \
  --seq-length 8192 --max-position-embeddings 8192 --micro-batch-size 1 --global-batch-size 512 \
  --tensor-model-parallel-size 4 --pipeline-model-parallel-size 4 --sequence-parallel \
  --attention-head-type multiquery --bf16 --use-flash-attn --fim-rate 0.5 \
  --use-distributed-optimizer --tokenizer-type TokenizerFromFile"
export RUN
echo $RUN
srun bash -c "torchrun --nproc_per_node 8 --nnodes $SLURM_NNODES $RUN"
