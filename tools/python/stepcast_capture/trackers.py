"""Turns off experiment trackers and changes to the Hugging Face Hub, so that a script which uses them runs with the
network closed, and logs nothing with it open."""
from __future__ import annotations

import concurrent.futures
import inspect
import os
import re
from typing import Any

from stepcast_capture.patching import after_import, replace, replace_if_present, replaces, returning

# Any other public method of HfApi may change the Hub.
READS_THE_HUB = re.compile(r"^(auth|fetch|get|inspect|list|parse|read|resolve|search|verify)_|download|_info$|_exists$|"
                           r"whoami|run_as_future")


def turn_off(folder: str) -> None:
    os.environ.update(WANDB_MODE="disabled", COMET_MODE="disabled", COMET_DISABLE_AUTO_LOGGING="1",
                      NEPTUNE_MODE="debug", SWANLAB_MODE="disabled", CLEARML_OFFLINE_MODE="1",
                      MLFLOW_TRACKING_URI=f"file://{folder}/mlflow", HF_HUB_DISABLE_TELEMETRY="1")
    after_import("huggingface_hub.hf_api", _without_uploads)
    # A script's own mode or address would take precedence over the variables.
    after_import("wandb.sdk.wandb_init", lambda module: replaces(module, "init")(lambda call: call(mode="disabled")))
    local = returning(os.environ["MLFLOW_TRACKING_URI"])
    after_import("mlflow.tracking._tracking_service.utils",
                 lambda module: replace(module, get_tracking_uri=local, _resolve_tracking_uri=local))
    after_import("mlflow.tracking._model_registry.utils",
                 lambda module: replace(module, get_registry_uri=local, _resolve_registry_uri=local))


def _without_uploads(module: Any) -> None:
    def repository(*args: Any, repo_id: str = "capture/none", **kwargs: Any) -> Any:
        return module.RepoUrl(f"https://huggingface.co/{repo_id}")

    def nothing(*args: Any, run_as_future: bool = False, **kwargs: Any) -> Any:
        finished: concurrent.futures.Future[None] = concurrent.futures.Future()
        finished.set_result(None)
        return finished if run_as_future else None

    changes = [name for name, member in vars(module.HfApi).items()
               if inspect.isfunction(member) and name[0] != "_" and not READS_THE_HUB.search(name)]
    for owner in (module.HfApi, module):
        replace_if_present(owner, **dict.fromkeys(changes, nothing))
        replace(owner, create_repo=repository)
