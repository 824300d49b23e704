"""Stops the captured script from logging to experiment trackers and from writing to the Hugging Face Hub. The capture's
sandbox does not prevent this, because it isolates only file access."""
from __future__ import annotations

import os
from typing import Any

from stepcast_capture.patching import after_import, replace, replace_if_present, returning

CHANGES_TO_THE_HUB = ("upload_file", "upload_folder", "upload_large_folder", "create_commit", "create_branch",
                      "create_tag", "delete_file", "delete_folder", "delete_branch", "delete_tag", "delete_repo")


def turn_off(folder: str) -> None:
    os.environ.update(WANDB_MODE="disabled", COMET_MODE="disabled", COMET_DISABLE_AUTO_LOGGING="1",
                      NEPTUNE_MODE="debug", SWANLAB_MODE="disabled", CLEARML_OFFLINE_MODE="1",
                      MLFLOW_TRACKING_URI=f"file://{folder}/mlflow", HF_HUB_DISABLE_TELEMETRY="1")
    after_import("huggingface_hub.hf_api", _without_uploads)


def _without_uploads(module: Any) -> None:
    def repository(*args: Any, repo_id: str = "capture/none", **kwargs: Any) -> Any:
        return module.RepoUrl(f"https://huggingface.co/{repo_id}")

    for owner in (module.HfApi, module):
        replace(owner, create_repo=repository)
        replace_if_present(owner, **dict.fromkeys(CHANGES_TO_THE_HUB, returning(None)))
