"""A captured command changes no file and leaves no process, under each mechanism. These tests need no PyTorch.

As root, they also run as the user nobody. STEPCAST_SEEDS sets the number of random sequences.
"""
import contextlib
import os
import pathlib
import random
import shutil
import signal
import socket
import sqlite3
import subprocess
import tempfile
import time
import unittest
from collections.abc import Iterator
from typing import Any

from captures import FOLDER, tree_of

MECHANISMS = ("overlay", "read-only", "landlock", "library")
NOBODY = 65534
USERS = (0, NOBODY) if os.geteuid() == 0 else (os.geteuid(),)
SEEDS = int(os.environ.get("STEPCAST_SEEDS", 2))
PYTHON = "/usr/bin/python3"
EXCUSES = ("the isolation is not available", "needs namespaces")


def succeeds(*words: str, **options: Any) -> bool:
    try:
        return subprocess.run(words, capture_output=True, **options).returncode == 0
    except OSError:
        return False


# In a chroot or a container, even root may be unable to do these.
CAN_BE_NOBODY = succeeds("/bin/true", user=NOBODY)
CAN_MOUNT = succeeds("unshare", "--mount", "true")


def setUpModule() -> None:
    """Another user may not be able to read the build, so the tests use a copy."""
    global PREFIX
    PREFIX = pathlib.Path(tempfile.mkdtemp())
    unittest.addModuleCleanup(shutil.rmtree, PREFIX)
    program = pathlib.Path(os.environ["STEPCAST_BINARY"])
    for file in program, program.with_name("libstepcast_preload.so"), FOLDER / "scripts/file_operations.py":
        shutil.copy(file, PREFIX)
    for folder in "topologies", "models", "scenarios", "tools/python":
        shutil.copytree(FOLDER.parents[1] / folder, PREFIX / folder)
    subprocess.run(["chmod", "-R", "a+rX", PREFIX], check=True)


def processes_in(folder: pathlib.Path) -> list[str]:
    """Returns the processes whose environment names `folder`."""
    found = []
    for process in pathlib.Path("/proc").glob("[0-9]*"):
        with contextlib.suppress(OSError):
            if bytes(folder) in (process / "environ").read_bytes():
                found.append((process / "cmdline").read_text())
    return found


class Isolated(unittest.TestCase):
    user, mechanism = USERS[0], ""

    def setUp(self) -> None:
        self.home = pathlib.Path(tempfile.mkdtemp()).resolve()
        self.addCleanup(shutil.rmtree, self.home)
        self.project, self.temporary = self.home / "work/project", self.home / "tmp"

    def settings(self, mechanisms: tuple[str, ...] = MECHANISMS) -> Iterator[Any]:
        for self.user in USERS:
            for self.mechanism in mechanisms:
                yield self.subTest(user=self.user, mechanism=self.mechanism)

    def make_project(self, seed: int = 0) -> None:
        for child in self.home.iterdir():
            shutil.rmtree(child)
        for folder in self.project, self.temporary, self.home / "results":
            folder.mkdir(parents=True)
        chance = random.Random(seed)

        def fill(folder: pathlib.Path, depth: int) -> None:
            for name in "abcd":
                kind = "folder" if depth == 0 and name < "c" else chance.choice(["file", "file", "folder", "link", ""])
                if kind == "folder" and depth < 3:
                    (folder / name).mkdir()
                    fill(folder / name, depth + 1)
                elif kind == "link":
                    (folder / name).symlink_to(chance.choice([self.project / "a", "b", "c"]))
                elif kind:
                    (folder / name).write_text(f"{folder} {chance.random()}")

        fill(self.project, 0)
        with contextlib.closing(sqlite3.connect(self.project / "runs.db")) as database:
            database.execute("create table runs (loss)")
        (self.project / "last.pt").write_text("weights")
        self.hand_over()

    def hand_over(self) -> None:
        if os.geteuid() == 0:
            subprocess.run(["chown", "-hR", f"{self.user}:{self.user}", self.home], check=True)

    def start(self, *words: Any, captured: bool = True, flags: tuple[str, ...] = ()) -> subprocess.Popen[str]:
        if self.user == NOBODY and not CAN_BE_NOBODY:
            self.skipTest("the user nobody cannot run programs here")
        capture = [PREFIX / "stepcast", "capture", "--topology", "h100", "-o", self.home / "results/run.json", *flags]
        variables = {"PATH": "/usr/bin:/bin", "HOME": self.home, "TMPDIR": self.temporary, "STEPCAST_HOME": PREFIX,
                     "STEPCAST_ISOLATION": self.mechanism}
        user: Any = {"user": self.user, "group": self.user, "extra_groups": []} if os.geteuid() == 0 else {}
        return subprocess.Popen([*capture, "--", *words] if captured else words, cwd=self.project, env=variables,
                                stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True,
                                **user)

    def skip_if_unavailable(self, output: str) -> None:
        if any(excuse in output for excuse in EXCUSES):
            self.skipTest(output)

    def output(self, *words: Any, code: int = 3, **options: Any) -> str:
        """Runs a command that does not train, and checks that it leaves nothing behind."""
        before = tree_of(self.home / "work")
        process = self.start(*words, **options)
        output = process.communicate()[0]
        self.skip_if_unavailable(output)
        self.assertEqual(process.returncode, code, output)
        self.assert_untouched(before)
        return output

    def assert_untouched(self, before: Any) -> None:
        self.assertEqual(tree_of(self.home / "work"), before)
        self.assertEqual(processes_in(self.home), [])
        self.assertEqual([*self.temporary.iterdir(), *(self.home / "results").iterdir()], [])

    def wait_for(self, process: subprocess.Popen[str], text: str) -> None:
        assert process.stdout
        output = ""
        for line in process.stdout:
            output += line
            if line.startswith(text):
                return
        self.skip_if_unavailable(output)
        self.fail(output)


class RandomOperations(Isolated):
    def test_the_command_sees_what_the_kernel_would_show_it(self) -> None:
        for setting in self.settings():
            for seed in range(SEEDS):
                with self.subTest(user=self.user, mechanism=self.mechanism, seed=seed):
                    self.make_project(seed)
                    words = PYTHON, PREFIX / "file_operations.py", str(seed), "400"
                    outputs = self.output(*words), self.start(*words, captured=False).communicate()[0]
                    isolated, real = (text.rpartition("BEGIN\n")[2].partition("END\n") for text in outputs)
                    self.assertEqual((isolated[1], real[1]), ("END\n", "END\n"), outputs)
                    for line, expected in zip(isolated[0].splitlines(), real[0].splitlines(), strict=True):
                        self.assertEqual(line, expected)

    def test_nothing_changes_however_it_ends(self) -> None:
        chance = random.Random(1)
        for setting in self.settings():
            with setting:
                for _ in range(SEEDS):
                    self.make_project(seed := chance.randrange(1000))
                    before = tree_of(self.home / "work")
                    # The preloaded library cannot intercept every system call, so that mechanism skips the bypass
                    # cases.
                    bypass = "bypass" if self.mechanism != "library" else ""
                    line = f"{PYTHON} {PREFIX}/file_operations.py"
                    process = self.start("sh", "-c", f"setsid {line} {seed} 5000 {bypass} > /dev/null & "
                                                     f"while :; do {line} {seed + 1} 5000 {bypass}; done")
                    self.wait_for(process, "BEGIN")
                    with contextlib.suppress(subprocess.TimeoutExpired):
                        process.communicate(timeout=chance.random() / 2)
                    process.send_signal(number := chance.choice([signal.SIGINT, signal.SIGTERM, signal.SIGKILL]))
                    process.communicate()
                    self.assertEqual(process.returncode, -number if number == signal.SIGKILL else 5)
                    deadline = time.monotonic() + 60
                    while number == signal.SIGKILL and processes_in(self.home) and time.monotonic() < deadline:
                        time.sleep(0.05)  # The supervisor cleans up.
                    self.assert_untouched(before)


class Files(Isolated):
    def test_the_first_line_names_the_mechanism(self) -> None:
        for setting in self.settings():
            with setting:
                self.make_project()
                line = self.output("echo", "hello").splitlines()[0]
                self.assertIn(f"(isolation: {self.mechanism})", line)
                self.assertIn("is weaker" if self.mechanism == "library" else "the kernel protects", line)

    def test_the_output_does_not_replace_a_file_of_the_command(self) -> None:
        self.make_project()
        (self.home / "results/run.json").write_text("{}")
        process = self.start("cat", "../../results/run.json")
        self.assertIn("would overwrite a file that the command reads", process.communicate()[0])
        self.assertEqual(process.returncode, 2)

    def test_a_folder_of_root_above_the_project_needs_no_second_start(self) -> None:
        self.user, self.mechanism = USERS[-1], "overlay"
        self.make_project()
        if os.geteuid() == 0:
            os.chown(self.home / "work", 0, 0)
        self.assertNotIn("starts again", self.output("touch", "new"))

    def test_a_folder_and_a_huge_checkpoint_are_renamed_and_extended(self) -> None:
        for setting in self.settings():
            with setting:
                self.make_project()
                (self.project / "latest").mkdir()
                with open(self.project / "latest/huge.pt", "wb") as file:
                    file.truncate(50 << 30)
                self.hand_over()
                output = self.output(PYTHON, "-c", "import os; os.rename('latest', 'old'); "
                                     "open('old/huge.pt', 'ab').write(b'x'); "
                                     "print(os.path.exists('latest'), os.path.getsize('old/huge.pt'))")
                self.assertIn(f"False {(50 << 30) + 1}\n", output)

    def test_the_home_and_shared_memory_are_protected_too(self) -> None:
        for setting in self.settings():
            with setting, tempfile.TemporaryDirectory(dir="/dev/shm") as memory:
                self.make_project()
                pathlib.Path(memory, "data").write_text("samples\n")
                for path in memory, f"{memory}/data":
                    os.chown(path, self.user, self.user if os.geteuid() == 0 else -1)
                before = tree_of(pathlib.Path(memory))
                output = self.output("sh", "-ec", f"mv {memory} ~/moved; mkdir {memory}; cp last.pt {memory}; "
                                                  f"cat ~/moved/data {memory}/*")
                self.assertIn("samples\nweights", output)
                self.assertEqual(tree_of(pathlib.Path(memory)), before)
                self.assertFalse((self.home / "moved").exists())

    def test_new_programs_libraries_and_sockets_work(self) -> None:
        script = """mkdir built; cd built
            echo 'int answer(void) { return 42; }' > a.c; cc -shared -fPIC a.c -o liba.so
            echo 'int main(void) { return 0; }' > b.c; cc b.c -o new-program; PATH=$PWD:$PATH env new-program
            python3 -c "import ctypes, multiprocessing as m; shared = m.Manager().dict(a=1); m.Lock()
print(ctypes.CDLL('./liba.so').answer() + shared['a'])"; /bin/pwd"""
        for setting in self.settings():
            with setting:
                self.make_project()
                self.assertIn(f"43\n{self.project}/built\n", self.output("sh", "-ec", script))

    def test_a_static_program_is_redirected_or_denied(self) -> None:
        source = '#include <stdio.h>\nint main() { return fopen("last.pt", "w") ? 0 : (perror("last.pt"), 1); }'
        subprocess.run(["cc", "-static", "-xc", "-", "-o", PREFIX / "static"], input=source, text=True, check=True)
        (PREFIX / "static").chmod(0o755)
        for setting in self.settings(MECHANISMS[:3]):
            with setting:
                self.make_project()
                self.assertRegex(self.output(PREFIX / "static"), "ended with the code 0" if self.mechanism == "overlay"
                                 else r"(?s)last.pt: (Read-only|Permission).*The kernel denies a write")

    @unittest.skipIf(os.geteuid() != 0, "only root can give files to another group")
    def test_a_file_of_another_group_needs_the_library(self) -> None:
        self.user, self.mechanism = NOBODY, "overlay"
        self.make_project()
        os.chown(self.project / "last.pt", NOBODY, 12345)
        output = self.output("sh", "-c", "echo 2 >> last.pt; cat last.pt")
        self.assertRegex(output, r"(?s)do not support the change to \S*/last.pt, .* starts again.*weights2")

    @unittest.skipUnless(CAN_MOUNT, "it needs root and a mount namespace")
    def test_a_mount_below_the_project_is_read_and_protected(self) -> None:
        self.make_project()
        script = f"""mount -t tmpfs data a; echo old > a/data
            {PREFIX}/stepcast capture --topology h100 -o ~/results/run.json -- sh -c 'echo new >> a/data; cat a/data'
            echo after $(cat a/data)"""
        output = self.output("unshare", "--mount", "sh", "-c", script, captured=False, code=0)
        self.assertRegex(output, r"(?s)old\nnew\n.*after old\n")

    @unittest.skipUnless(CAN_MOUNT, "it needs root and a mount namespace")
    def test_a_full_scratch_folder_is_named(self) -> None:
        script = f"""mount -t tmpfs -o size=1M small $TMPDIR
            {PREFIX}/stepcast capture --topology h100 -o ~/results/run.json -- sh -c 'head -c 2M /dev/zero > last.pt'
            echo code $? $(ls -A $TMPDIR)."""
        for self.mechanism in MECHANISMS:
            self.make_project()
            output = self.output("unshare", "--mount", "sh", "-c", script, captured=False, code=0)
            self.assertRegex(output, r"(?s)/tmp: no space left on the device.*set TMPDIR.*code 5 \.\n")


class Processes(Isolated):
    def test_a_signal_ends_processes_of_other_groups_and_sessions(self) -> None:
        for number in signal.SIGINT, signal.SIGTERM, signal.SIGHUP:
            self.make_project()
            before = tree_of(self.home / "work")
            process = self.start("bash", "-c", "trap '' INT TERM; (setsid sleep 600 &); "
                                               "timeout 10m sh -c 'echo started; sleep 600'; touch finished")
            self.wait_for(process, "started")
            process.send_signal(number)
            self.assertEqual((process.communicate()[0], process.returncode), ("interrupted\n", 5))
            self.assert_untouched(before)

    def test_the_background_is_awaited_but_a_daemon_is_not(self) -> None:
        self.make_project()
        self.assertIn("late\n", self.output("sh", "-c", "setsid sleep 600 & (sleep 0.5; echo late) &"))

    def test_python_runs_its_programs_as_usual(self) -> None:
        self.make_project()
        (self.project / "show.py").write_text(show := "import sys; print(__name__, sys.argv[1:], sys.path[0])")
        script = f"""python3 -c "{show}" a; python3 -Buc"{show}" -m; python3 -B -W ignore -um show b
            python3 -BX utf8 -mshow; python3 -- show.py c; echo "{show}" | python3 - d; echo "{show}" | python3
            echo e | python3 -c 'print(input())'; python3 -c 'import absent' 2> /dev/null || echo $?
            python3 -c 'exit(9)' || echo $?; python3 -V; python3 -Ic 'import sys; print(sys.path[0])'"""
        isolated = self.output("sh", "-c", script).splitlines()[1:-1]
        self.assertEqual(isolated, self.start("sh", "-c", script, captured=False).communicate()[0].splitlines())

    def test_no_network_closes_it(self) -> None:
        with socket.create_server(("127.0.0.1", 0)) as server:
            connect = f"import socket; print('error', socket.socket().connect_ex({server.getsockname()}) != 0)"
            for setting in self.settings(MECHANISMS[:2]):
                with setting:
                    self.make_project()
                    self.assertRegex(self.output(PYTHON, "-c", connect, "s3://bucket"),
                                     r"(?s)names an s3:// address.*Remote storage is not protected.*error False")
                    self.assertRegex(self.output(PYTHON, "-c", connect, flags=("--no-network",)),
                                     r"The network is closed.\nerror True")


if __name__ == "__main__":
    unittest.main()
