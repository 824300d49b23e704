"""The process of one rank: runs the user's program, and starts the recorder once the program imports PyTorch."""
from __future__ import annotations

import dataclasses
import faulthandler
import io
import multiprocessing.process
import os
import random
import sys
from typing import Any, NoReturn

from stepcast_capture import (bypasses, caches, errors, fast_imports, hub, launchers, native, releases, stand_in,
                              trackers)
from stepcast_capture.command import program_of
from stepcast_capture.patching import Call, after_import, replaces
from stepcast_capture.settings import Settings, fail, say


class Rank:
    def __init__(self, settings: Settings) -> None:
        self._settings = settings
        self._session: Any = None
        self._start = (os.getcwd(), dict(os.environ), dataclasses.replace(settings))

    def _start_session(self, torch: Any) -> None:
        session: Any
        if self._settings.measured_steps:
            from stepcast_capture.real_run import RealRun
            session = RealRun(self._settings)
        else:
            # Check the PyTorch version first, since the import below would fail on an old release.
            warning = releases.warning_about(torch.__version__)
            from stepcast_capture.session import Session
            session = Session(self._settings, warning)
            session.mode.__enter__()
        self._session = session
        torch.manual_seed(0)

    def _restart_with(self, name: str) -> NoReturn:
        folder, variables, settings = self._start
        say(f"the script needs {name}, which is not installed; starting again with its stand-in")
        settings.stand_ins = [*settings.stand_ins, name]
        os.chdir(folder)
        os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], {**variables, **settings.variables()})

    def _on_error(self, error: Exception) -> NoReturn:
        is_real = bool(self._settings.measured_steps)
        if self._settings.file(f"{self._settings.rank}.untraced").exists() and self._session:
            say(errors.message_of(error, "the script failed after its timed steps", ""))
            self._session.end_early()
        if not is_real and (name := stand_in.missed_by(error)):
            self._restart_with(name)
        progress = f" after {self._session.progress()}" if self._session else ""
        fail(errors.message_of(error, f"rank {self._settings.rank} failed{progress}",
                               "" if is_real else stand_in.advice_for(error) or errors.advice_for(error)))

    def _report_cause(self, error: BaseException | None) -> None:
        """Reports an error whose handler has exited, as Hydra's does. Before training, a program's own handler may only
        be testing for a package, so its shell script continues. Click exits by exceptions with an `exit_code`."""
        if isinstance(error, Exception) and not hasattr(error, "exit_code") and self._session and (
                self._session.has_begun or errors.is_caught_by_library(error) or errors.fault_of_recorder(error)):
            self._on_error(error)

    def _report_errors_of_children(self) -> None:
        """Reports the error of a process that the script has started in order to train. Its parent may ignore it."""
        @replaces(multiprocessing.process.BaseProcess, "run")
        def run_and_report(call: Call) -> None:
            is_helper = self._session and self._session.has_begun
            try:
                call()
            except Exception as error:
                if is_helper or not (self._session and self._session.has_begun):
                    raise
                self._on_error(error)

    def run(self) -> None:
        settings, program = self._settings, program_of(sys.argv[1:], self._settings.standard_input)
        settings.standard_input = ""
        # Pass the settings to child processes. standard_input, the file that holds the program of `python -`, was
        # cleared above because a child Python process must read its program from its own stdin.
        os.environ.update(settings.variables())
        faulthandler.enable()
        if isinstance(sys.stdout, io.TextIOWrapper):  # Flush every line, since stepcast reads stdout through a pipe.
            sys.stdout.reconfigure(line_buffering=True)
        random.seed(0)
        self._report_errors_of_children()
        trackers.turn_off(settings.folder)
        if settings.reads_hub:
            hub.allow_downloads()
        bypasses.install(settings.folder)
        # Use an empty cache, so that Inductor generates its kernels again and the recorder can intercept them.
        os.environ["TORCHINDUCTOR_CACHE_DIR"] = f"{settings.folder}/torchinductor"
        after_import("huggingface_hub.file_download", lambda module: caches.keep_downloads(settings.cache, module))
        if settings.on_cpus:  # Each CPU rank represents one core, so limit it to one thread.
            os.environ.update(CUDA_VISIBLE_DEVICES="", OMP_NUM_THREADS="1", MKL_NUM_THREADS="1")
        is_fake = not settings.measured_steps and not settings.on_cpus
        if is_fake:
            native.hide_gpus(settings)
            stand_in.install(settings.stand_ins)
        launchers.install(settings, program)  # It reads CUDA_VISIBLE_DEVICES, which hide_gpus() restores.
        after_import("torch", self._start_session, before=lambda: native.load(settings) if is_fake else None)
        if not settings.measured_steps:
            fast_imports.install()
        try:
            program.run()
        except SystemExit as ended:
            if ended.code:
                self._report_cause(ended.__context__)
                raise
        except Exception as error:
            # Let an error in inline code propagate normally if no training has begun. A shell script may be testing for
            # a package with `python -c`, and continue without it.
            if program.text is not None and not (self._session and self._session.has_begun):
                raise
            self._on_error(error)
        if self._session:
            self._session.end_early()
