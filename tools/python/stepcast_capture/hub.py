"""Lets huggingface_hub download while the network is closed.

stepcast's guard (tools/cli/isolation/guard.h) lets a thread connect only while it has the name THREAD_NAME. A thread
has that name only while the library's HTTP client sends a request that reads. The client refuses every other request,
so its open connections cannot write either. The user's endpoint, token, proxy and certificates apply as usual.
"""
from __future__ import annotations

import ctypes
import re
from typing import Any

from stepcast_capture.patching import Call, after_import, replace_if_present, replaces

THREAD_NAME = b"stepcast-hub"
PR_SET_NAME, PR_GET_NAME = 15, 16
# The Hub lists files by a POST to this address.
LISTING = re.compile(r"[^?]*/api/(model|dataset|space)s/[^?]+/paths-info/[^/]+")


def allow_downloads() -> None:
    # Xet and hf_transfer download with separate clients, which the guard blocks.
    after_import("huggingface_hub.constants",
                 lambda module: replace_if_present(module, HF_HUB_DISABLE_XET=True, HF_HUB_ENABLE_HF_TRANSFER=False))
    after_import("huggingface_hub.utils._http", _patch_client)


def _patch_client(module: Any) -> None:
    if hasattr(module, "get_session"):  # Releases before 0.14 have no client, so their downloads are blocked.
        replaces(module, "get_session")(_read_only_client)


def _read_only_client(call: Call) -> Any:
    """Returns the library's requests.Session or httpx.Client. Both pass every request to their method send()."""
    client, prctl = call(), ctypes.CDLL(None).prctl

    def send(request: Any, **options: Any) -> Any:
        if request.method not in ("GET", "HEAD") and not (request.method == "POST" and
                                                          LISTING.fullmatch(str(request.url))):
            raise PermissionError(f"a capture sends no {request.method} request; if the script needs it, use `stepcast "
                                  "capture --allow-network`, under which it can change and delete remote data")
        name = ctypes.create_string_buffer(16)
        prctl(PR_GET_NAME, name)
        prctl(PR_SET_NAME, THREAD_NAME)
        try:
            return type(client).send(client, request, **options)
        finally:
            prctl(PR_SET_NAME, name)

    client.send = send
    return client
