"""Trains a small Llama with the library that the first argument names. None of them is installed."""
import sys

import torch
import transformers

LIBRARY = sys.argv[1]
# Transformers 4.40 keeps an unused rotary table of max_position_embeddings rows in each layer.
transformers.LlamaConfig(hidden_size=256, intermediate_size=1024, num_hidden_layers=2, num_attention_heads=4,
                         vocab_size=8192, max_position_embeddings=1).save_pretrained("llama")
options = {"torch_dtype": torch.bfloat16}
if LIBRARY == "flash_attn":
    options["attn_implementation"] = "flash_attention_2"
if LIBRARY == "bitsandbytes":
    options["quantization_config"] = transformers.BitsAndBytesConfig(
        load_in_4bit=True, bnb_4bit_compute_dtype=torch.bfloat16, bnb_4bit_quant_storage=torch.bfloat16)
if LIBRARY == "int8":
    options["load_in_8bit"] = True
model = transformers.AutoModelForCausalLM.from_pretrained("llama", device_map={"": 0}, **options).train()
assert model.config._attn_implementation == options.get("attn_implementation", "sdpa")
new_optimizer = torch.optim.AdamW
if LIBRARY == "int8":
    import peft
    model = peft.get_peft_model(model, peft.LoraConfig(r=16, target_modules=["q_proj"]))
if LIBRARY == "bitsandbytes":
    import bitsandbytes
    import peft
    layer = peft.prepare_model_for_kbit_training(model.model.layers[0].mlp, False).up_proj
    assert layer.weight.dtype == torch.bfloat16
    assert bitsandbytes.functional.dequantize_4bit(layer.weight.t(), layer.weight.quant_state).shape == (256, 1024)
    model = peft.get_peft_model(model, peft.LoraConfig(r=16, target_modules=["q_proj"]))
    for adapter in (module for name, module in model.named_modules() if "lora_" in name):
        adapter.float()  # Older releases of PEFT give adapters the dtype of their base layer.
    new_optimizer = bitsandbytes.optim.AdamW8bit
if LIBRARY in ("int8", "bitsandbytes"):  # DoRA needs the whole matrix.
    matrix = peft.utils.integrations.dequantize_module_weight(model.model.model.layers[0].mlp.up_proj)
    assert matrix.shape == (1024, 256) and matrix.is_floating_point()
    del matrix
if LIBRARY == "flash_attn":
    from apex.optimizers import FusedAdam as new_optimizer
    from liger_kernel.transformers import AutoLigerKernelForCausalLM, apply_liger_kernel_to_llama
    apply_liger_kernel_to_llama(model=model)
    other = AutoLigerKernelForCausalLM.from_pretrained("llama", rope=False, rms_norm=False)
    assert "forward" in vars(other) and "forward" not in vars(other.model.norm)
optimizer = new_optimizer([weight for weight in model.parameters() if weight.requires_grad])

# Half of the second sample is padding.
mask = (torch.arange(512) < torch.tensor([[512], [256]])).long().cuda()
for step in range(10):
    tokens = torch.randint(8192, (2, 512)).cuda()
    model(input_ids=tokens, attention_mask=mask, labels=tokens).loss.backward()
    optimizer.step()
    optimizer.zero_grad()
