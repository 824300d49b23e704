torchrun --nproc_per_node 8 --nnodes 1 pretrain_gpt.py --num-layers 96 --hidden-size 12288 \
  --num-attention-heads 96 --seq-length 2048 --max-position-embeddings 2048 --micro-batch-size 1 \
  --global-batch-size 1536 --tensor-model-parallel-size 8 --pipeline-model-parallel-size 16 \
  --vocab-file $VOCAB_FILE --merge-file $MERGE_FILE --attention-backend auto \
  --rampup-batch-size 16 16 5859375 --fp16 --split 949,50,1
