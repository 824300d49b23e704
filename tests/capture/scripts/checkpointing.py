"""Resumes from out/, and saves and rotates checkpoints in every step. Usage: checkpointing.py LIBRARY LAST_STEP"""
import glob
import os
import shutil
import sys

from safetensors.torch import load_file, save_file  # This import brings in PyTorch.
import torch

LAST_STEP = int(sys.argv[2])
DEVICE = "cuda" if torch.cuda.is_available() else "cpu"


def new_model(width: int = 256) -> torch.nn.Module:
    return torch.nn.Sequential(torch.nn.Linear(64, width), torch.nn.Linear(width, width), torch.nn.Linear(width, 1))


def update(model: torch.nn.Module, optimizer: torch.optim.Optimizer) -> None:
    model(torch.randn(8, 64, device=DEVICE)).sum().backward()
    optimizer.step()
    optimizer.zero_grad()


def trainer() -> None:
    import transformers
    config = transformers.GPT2Config(vocab_size=1024, n_positions=16, n_embd=64, n_layer=1, n_head=2)
    data = [{"input_ids": torch.arange(16), "labels": torch.arange(16)}] * 512
    found = glob.glob("out/checkpoint-*")
    print("resumed from", found[0].rpartition("-")[2] if found else 0)
    arguments = transformers.TrainingArguments("out", max_steps=LAST_STEP, save_steps=1, save_total_limit=1,
                                               report_to=[], disable_tqdm=True)
    transformers.Trainer(transformers.GPT2LMHeadModel(config), arguments, train_dataset=data).train(bool(found))


def lightning() -> None:
    import lightning

    class Module(lightning.LightningModule):
        def __init__(self) -> None:
            super().__init__()
            self.model = new_model()

        def on_train_start(self) -> None:
            print("resumed from", self.global_step)

        def training_step(self, batch: torch.Tensor) -> torch.Tensor:
            return self.model(batch).sum()

        def configure_optimizers(self) -> torch.optim.Optimizer:
            return torch.optim.AdamW(self.parameters())

    saver = lightning.pytorch.callbacks.ModelCheckpoint("out", save_last=True, every_n_train_steps=1)
    lightning.Trainer(max_steps=LAST_STEP, devices=1, enable_progress_bar=False, callbacks=[saver]).fit(
        Module(), torch.utils.data.DataLoader(torch.randn(512, 64), batch_size=8),
        ckpt_path="out/last.ckpt" if os.path.exists("out/last.ckpt") else None)


def accelerate() -> None:
    import accelerate
    project = accelerate.utils.ProjectConfiguration("out", automatic_checkpoint_naming=True, total_limit=1)
    accelerator, model = accelerate.Accelerator(project_config=project), new_model()
    model, optimizer = accelerator.prepare(model, torch.optim.AdamW(model.parameters()))
    if found := glob.glob("out/checkpoints/*"):
        accelerator.load_state()
        project.iteration = int(found[0].rpartition("_")[2]) + 1
    print("resumed from", project.iteration)
    for _ in range(project.iteration, LAST_STEP):
        update(model, optimizer)
        accelerator.save_state()
    accelerator.load_state()


def distributed() -> None:
    import torch.distributed.checkpoint as dcp
    from torch.distributed.checkpoint.state_dict import get_model_state_dict
    model = new_model().to(DEVICE)
    if "RANK" in os.environ:
        torch.distributed.init_process_group()
        torch.distributed.fsdp.fully_shard(model)
    optimizer, state = torch.optim.AdamW(model.parameters()), {"model": get_model_state_dict(model), "step": 0}
    if os.path.exists("out/latest"):
        dcp.load(state, checkpoint_id="out/latest")
    print("resumed from", state["step"])
    for step in range(state["step"] + 1, LAST_STEP + 1):
        update(model, optimizer)
        if step % 2:
            dcp.save({**state, "step": step}, checkpoint_id="out/new")
        else:
            dcp.async_save({**state, "step": step}, checkpoint_id="out/new").result()
        shutil.rmtree("out/latest", ignore_errors=True)
        os.rename("out/new", "out/latest")
        dcp.load(state, checkpoint_id="out/latest")
        assert state["step"] == step


def by_hand(width: int = 256) -> None:
    with torch.device(DEVICE):
        model = new_model(width)
    optimizer, ids = torch.optim.AdamW(model.parameters()), torch.arange(4, device=DEVICE)
    torch.save(obj=model, f="best.pt")
    assert next(torch.load(f="best.pt", weights_only=False).parameters()).device.type == DEVICE
    for _ in range(LAST_STEP):
        update(model, optimizer)
        on_cpu = {name: value.cpu() for name, value in model.state_dict().items()}
        with open("last.tmp", "wb") as file:
            torch.save({"model": on_cpu, "optimizer": optimizer.state_dict(), "ids": ids}, file)
        os.replace("last.tmp", "last.pt")
        save_file({**model.state_dict(), "ids": ids}, "last.safetensors")
        print("bytes on disk", sum(512 * os.stat(file).st_blocks for file in glob.glob("last.*")))
        for loaded in torch.load("last.pt", map_location="cpu"), load_file("last.safetensors"):
            assert loaded["ids"].tolist() == [0, 1, 2, 3] and loaded["ids"].is_cpu
        assert loaded["1.weight"].shape == (width, width)


def large() -> None:
    by_hand(1 << 15)


globals()[sys.argv[1]]()
