torchrun --nproc_per_node 8 --nnodes 1 pretrain_gpt.py --num-layers 24 --hidden-size 1024 \
  --num-attention-heads 16 --seq-length 1024 --max-position-embeddings 1024 --micro-batch-size 4 \
  --global-batch-size 16 --tensor-model-parallel-size 2 --pipeline-model-parallel-size 2 \
  --vocab-file gpt2-vocab.json --merge-file gpt2-merges.txt --checkpoint-activations --fp16
