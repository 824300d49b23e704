"""`live` works where the system calls for pidfds are missing, as under gVisor and before Linux 5.3."""
import ctypes
import errno
import json
import os
import pathlib
import shutil
import signal
import struct
import subprocess
import sys
import time
import unittest

LIVE = [os.environ["STEPCAST_BINARY"], "live", "live-tiny-dp2", "--json"]
PIDFD_SEND_SIGNAL, PIDFD_OPEN = 424, 434  # on x86-64 and AArch64


def deny_pidfds() -> None:
    """Installs a seccomp filter in the calling process, which makes both calls fail with ENOSYS."""
    load_number, jump_if_equal, give = 0x20, 0x15, 0x06
    allow, fail_with = 0x7FFF0000, 0x00050000
    instructions = [(load_number, 0, 0, 0), (jump_if_equal, 2, 0, PIDFD_OPEN), (jump_if_equal, 1, 0, PIDFD_SEND_SIGNAL),
                    (give, 0, 0, allow), (give, 0, 0, fail_with | errno.ENOSYS)]
    code = ctypes.create_string_buffer(b"".join(struct.pack("HBBI", *fields) for fields in instructions))
    program = struct.pack("HP", len(instructions), ctypes.addressof(code))
    set_seccomp, set_no_new_privileges, filter_mode = 22, 38, 2
    prctl = ctypes.CDLL(None, use_errno=True).prctl
    prctl.argtypes = [ctypes.c_int, ctypes.c_ulong, ctypes.c_char_p, ctypes.c_ulong, ctypes.c_ulong]
    if prctl(set_no_new_privileges, 1, None, 0, 0) or prctl(set_seccomp, filter_mode, program, 0, 0):
        raise OSError(ctypes.get_errno(), "the seccomp filter cannot be installed")


def start(*command: str) -> "subprocess.Popen[str]":
    return subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True, preexec_fn=deny_pidfds)


def wait_for_ranks(parent: "subprocess.Popen[str]", count: int) -> list[int]:
    children = pathlib.Path(f"/proc/{parent.pid}/task/{parent.pid}/children")
    while parent.poll() is None and len(ranks := children.read_text().split()) < count:
        time.sleep(0.05)
    return [int(rank) for rank in ranks]


class WithoutPidfds(unittest.TestCase):
    def check_trains(self, *launcher: str) -> None:
        run = start(*launcher, *LIVE, "--steps", "3")
        out, errors = run.communicate()
        self.assertEqual(run.returncode, 0, errors)
        self.assertEqual(len(json.loads(out)["losses"]), 3)

    def test_the_filter_denies_the_call(self) -> None:
        run = start(sys.executable, "-c", "import os; os.pidfd_open(os.getpid())")
        self.assertIn(f"[Errno {errno.ENOSYS}]", run.communicate()[1])

    def test_ranks_train(self) -> None:
        self.check_trains()

    @unittest.skipUnless(shutil.which("mpirun"), "mpirun is not installed")
    def test_ranks_train_under_mpirun(self) -> None:
        self.check_trains("mpirun", "--allow-run-as-root", "--oversubscribe", "--mca", "btl", "self,vader", "-n", "2")

    def test_a_killed_or_stopped_rank_ends_the_run(self) -> None:
        for sent, said in ((signal.SIGKILL, "was killed by SIGKILL"), (signal.SIGSTOP, "was stopped")):
            with self.subTest(sent.name):
                run = start(*LIVE, "--steps", "1000000", "--stand-still", "2")
                self.addCleanup(run.kill)
                ranks = wait_for_ranks(run, 2)
                os.kill(ranks[1], sent)
                errors = run.communicate()[1]
                self.assertEqual(run.returncode, 7, errors)
                self.assertIn(f"(process {ranks[1]}) {said}", errors)
                self.assertEqual([rank for rank in ranks if pathlib.Path(f"/proc/{rank}").exists()], [])


if __name__ == "__main__":
    unittest.main()
