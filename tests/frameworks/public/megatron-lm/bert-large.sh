torchrun --nproc_per_node 8 --nnodes 1 pretrain_bert.py --num-layers 24 --hidden-size 1024 \
  --num-attention-heads 16 --seq-length 512 --max-position-embeddings 512 --micro-batch-size 4 \
  --global-batch-size 32 --vocab-file bert-vocab.txt --data-impl mmap --fp16
