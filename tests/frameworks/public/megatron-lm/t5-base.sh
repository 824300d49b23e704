torchrun --nproc_per_node 8 --nnodes 1 pretrain_t5.py --num-layers 12 --hidden-size 768 \
  --num-attention-heads 12 --encoder-seq-length 512 --max-position-embeddings 512 \
  --micro-batch-size 16 --global-batch-size 2048 --decoder-seq-length 128 --kv-channels 64 \
  --ffn-hidden-size 3072 --fp16
