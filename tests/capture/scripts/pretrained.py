"""Loads small models of Transformers with the arguments that the first argument names."""
import sys

import torch
import transformers

transformers.LlamaConfig(hidden_size=64, intermediate_size=256, num_hidden_layers=1, num_attention_heads=4,
                         vocab_size=512, tie_word_embeddings=True).save_pretrained("llama")
if sys.argv[1] == "spread":
    transformers.BertConfig(hidden_size=8, num_hidden_layers=1, num_attention_heads=1).save_pretrained("bert")
    bert, info = transformers.BertModel.from_pretrained("bert", add_pooling_layer=False, num_hidden_layers=2,
                                                        device_map={"": "cpu"}, output_loading_info=True)
    assert bert.pooler is None and len(bert.encoder.layer) == 2 and bert.device.type == "cpu"
    assert not info["missing_keys"]
    tower = {"hidden_size": 8, "num_hidden_layers": 1, "num_attention_heads": 1}
    config = transformers.CLIPConfig(text_config=tower, vision_config=tower)
    config.text_config.torch_dtype = torch.bfloat16  # The model's own configuration states no dtype.
    config.save_pretrained("clip")
    assert transformers.CLIPModel.from_pretrained("clip", torch_dtype="auto").text_projection.weight.element_size() == 2
    try:
        transformers.AutoModel.from_pretrained("bert", misspelled=True)
    except TypeError as error:
        print(error)
    transformers.AutoModel.from_pretrained("bert", device_map="auto")  # spread

torch.distributed.init_process_group("nccl")
mesh = torch.distributed.device_mesh.init_device_mesh("cuda", (2, 2), mesh_dim_names=("dp", "tp"))
model = transformers.AutoModelForCausalLM.from_pretrained("llama", tp_plan="auto", device_mesh=mesh).train()
torch.distributed.fsdp.fully_shard(model, mesh=mesh["dp"])
optimizer = torch.optim.SGD(model.parameters(), foreach=False)
for _ in range(6):
    tokens = torch.randint(512, (2, 64), device="cuda")
    model(input_ids=tokens, labels=tokens).loss.backward()
    optimizer.step()
    optimizer.zero_grad()
