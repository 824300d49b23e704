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
import threading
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
EXCUSES = ("the isolation is not available",)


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
    for file in (program, program.with_name("libstepcast_preload.so"), FOLDER / "scripts/file_operations.py",
                 FOLDER / "scripts/ordinary_operations.py"):
        shutil.copy(file, PREFIX)
    for folder in "topologies", "models", "scenarios", "tools/python":
        shutil.copytree(FOLDER.parents[1] / folder, PREFIX / folder)
    subprocess.run(["chmod", "-R", "a+rX", PREFIX], check=True)
    (PREFIX / "caches").mkdir()
    (PREFIX / "caches").chmod(0o1777)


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
    groups: tuple[int, ...] = ()
    keeps_cache = False  # Whether the recorder's bytecode outlasts a project, which saves time.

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

    def start(self, *words: Any, captured: bool = True, flags: tuple[str, ...] = (),
              caller: tuple[str, ...] = (), opts_in: bool = True) -> subprocess.Popen[str]:
        """Starts a command, with or without stepcast. `caller` is a command that runs its further arguments."""
        if self.user == NOBODY and not CAN_BE_NOBODY:
            self.skipTest("the user nobody cannot run programs here")
        if opts_in and self.mechanism == "library":
            flags += ("--weak-isolation",)
        capture = [PREFIX / "stepcast", "capture", "--topology", "h100", "-o", self.home / "results/run.json", *flags]
        variables = {"PATH": "/usr/bin:/bin", "HOME": self.home, "TMPDIR": self.temporary, "STEPCAST_HOME": PREFIX,
                     "STEPCAST_ISOLATION": self.mechanism}
        if self.keeps_cache:
            variables["XDG_CACHE_HOME"] = PREFIX / f"caches/{self.user}"
        user: Any = {"user": self.user, "group": self.user, "extra_groups": self.groups} if os.geteuid() == 0 else {}
        if caller[:1] == ("unshare",):  # Only root can mount, so the caller changes the user afterwards.
            caller, user = (*caller, "setpriv", f"--reuid={self.user}", f"--regid={self.user}", "--clear-groups"), {}
        return subprocess.Popen([*caller, *([*capture, "--"] if captured else []), *words], cwd=self.project,
                                env=variables, stdin=subprocess.DEVNULL, stdout=subprocess.PIPE,
                                stderr=subprocess.STDOUT, text=True, **user)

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
                        time.sleep(0.05)  # The supervisor and the cleaner are still at work.
                    self.assert_untouched(before)

    def test_nothing_is_left_if_stepcast_is_killed_after_its_command(self) -> None:
        self.make_project(0)
        process = self.start("sh", "-c", "echo BEGIN; sleep 2")
        self.wait_for(process, "BEGIN")
        process.send_signal(signal.SIGSTOP)
        time.sleep(3)  # The command and its supervisor end.
        process.kill()
        process.communicate()
        self.assertEqual(list(self.temporary.iterdir()), [])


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

    def test_the_working_folder_follows_its_rename(self) -> None:
        for setting in self.settings(("library",)):
            with setting:
                self.make_project()
                (self.project / "a/note").write_text("mine")
                self.hand_over()
                output = self.output("bash", "-c", "exec 7<last.pt; mv last.pt old.pt; echo x >/dev/fd/7; cd a; "
                                     "mkdir ../x; mv ../a ../x/y; mv ../../x ../../z; echo $(cat note; /bin/pwd)")
                self.assertIn(f"mine{self.project}/z/y\n", output)
                self.assertIn("/dev/fd/7: Stale file handle", output)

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
        source = ('#include <stdio.h>\n#include <unistd.h>\nint main() { truncate("last.pt", 0); '
                  'return fopen("last.pt", "w") ? 0 : (perror("last.pt"), 1); }')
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
        self.assertRegex(output, r"(?s)do not support the access to \S*/last.pt, .* starts again.*weights2")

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
            {PREFIX}/stepcast capture --topology h100 -o ~/results/run.json --weak-isolation -- \
                sh -c 'head -c 2M /dev/zero > last.pt'
            echo code $? $(ls -A $TMPDIR)."""
        for self.mechanism in MECHANISMS:
            self.make_project()
            output = self.output("unshare", "--mount", "sh", "-c", script, captured=False, code=0)
            self.assertRegex(output, r"(?s)/tmp: no space left on the device.*set TMPDIR.*code 5 \.\n")


class ComparedWithARealRun(Isolated):
    keeps_cache = True

    def setUp(self) -> None:
        super().setUp()
        self.real_outputs: dict[tuple[int, str], str] = {}

    def assert_as_real(self, script: str, starts: int = 1, **options: Any) -> str:
        """Checks that a shell script prints the same with and without stepcast, and that stepcast starts it `starts`
        times. Returns the output of stepcast. The real run comes last, since it changes the files."""
        words = "bash", "-c", f"echo BEGIN; {script}; echo END"
        output = self.output(*words, **options)
        if (key := (self.user, script)) not in self.real_outputs:
            self.real_outputs[key] = self.start(*words, captured=False, **options).communicate()[0]
        self.assertIn(self.real_outputs[key], output[output.rfind("BEGIN\n"):], output)
        self.assertEqual(output.count("really runs"), starts, output)
        return output

    def assert_operations(self, *names: str, **options: Any) -> None:
        output = self.assert_as_real(f"{PYTHON} {PREFIX}/ordinary_operations.py {' '.join(names)}", **options)
        self.assertIn(f"\n{names[-1]}: ", output)


class Endpoints(ComparedWithARealRun):
    """The servers of these tests reply with their request in upper case."""

    def assert_untouched(self, before: Any) -> None:
        after = tree_of(self.home / "work")
        for name in "requests", "replies":  # A write to a FIFO advances its times, so only its mode is compared.
            self.assertEqual(after.pop(path := str(self.project / name))[0], before.pop(path)[0])
        self.assertEqual((after, processes_in(self.home), [*self.temporary.iterdir()]), (before, [], []))

    def start(self, *words: Any, **options: Any) -> subprocess.Popen[str]:
        return super().start(*words, flags=("--allow-network",), **options)

    def serve(self, path: str, kind: int) -> None:
        def answer() -> None:
            with server, contextlib.suppress(OSError):
                while kind == socket.SOCK_STREAM:
                    with server.accept()[0] as client:
                        client.send(client.recv(99).upper())
                while (request := server.recvfrom(99))[0]:
                    server.sendto(request[0].upper(), request[1])

        server = socket.socket(socket.AF_UNIX, kind)
        server.bind(str(self.project / path))
        if kind == socket.SOCK_STREAM:
            server.listen()
        self.addCleanup(server.shutdown, socket.SHUT_RDWR)
        threading.Thread(target=answer, daemon=True).start()

    def make_servers(self) -> None:
        self.make_project()
        (self.project / "run").mkdir()
        for path in "echo.sock", "run/echo.sock":
            self.serve(path, socket.SOCK_STREAM)
        self.serve("echo.dgram", socket.SOCK_DGRAM)
        with socket.socket(socket.AF_UNIX) as stale:
            stale.bind(str(self.project / "stale.sock"))
        for name in "requests", "replies", "unused":
            os.mkfifo(self.project / name)
        self.hand_over()
        # The server pauses after each reply, so that the next request has to wait for a reader.
        loop = ("import pathlib, time\nwhile True:\n"
                " pathlib.Path('replies').write_text(pathlib.Path('requests').read_text().upper()); time.sleep(0.03)")
        server = self.enterContext(subprocess.Popen([PYTHON, "-Sc", loop], cwd=self.project,
                                                    stderr=subprocess.DEVNULL))
        self.addCleanup(server.kill)

    def test_existing_sockets_and_fifos_reach_their_servers(self) -> None:
        for setting in self.settings():
            with setting:
                self.make_servers()
                self.assert_operations("existing_socket", "existing_datagram_socket", "existing_fifos",
                                       "fifo_without_reader", "replaced_endpoints")

    def test_what_an_overlay_cannot_reach_starts_the_fallback(self) -> None:
        self.mechanism = "overlay"
        cases = {"reply_by_path": USERS[-1], "renamed_fifo": USERS[-1], "socket_in_renamed_folder": USERS[0]}
        for name, self.user in cases.items():
            with self.subTest(name):
                self.make_servers()
                self.assert_operations(name, starts=2)

    def test_a_static_program_does_not_wait_in_vain(self) -> None:
        source = '#include <stdio.h>\nint main() { return putchar(getc(fopen("replies", "r"))) < 0; }'
        subprocess.run(["cc", "-static", "-xc", "-", "-o", PREFIX / "reader"], input=source, text=True, check=True)
        (PREFIX / "reader").chmod(0o755)
        self.user, self.mechanism = USERS[-1], "overlay"
        self.make_servers()
        (self.project / "requests").write_text("x")
        self.assertRegex(self.output("timeout", "60", PREFIX / "reader"), r"(?s)access to \S*/replies, .*\nX\n")


class OrdinaryScripts(ComparedWithARealRun):
    def make_files(self) -> None:
        self.make_project()
        (self.project / "job.lock").touch()
        (self.project / "step.pt").write_text("step")
        os.link(self.project / "step.pt", self.project / "best.pt")
        self.hand_over()

    def test_own_sockets_and_earlier_readers_work(self) -> None:
        for setting in self.settings():
            with setting:
                self.make_files()
                self.assert_operations("fork_server", "own_stream_socket", "own_datagram_sockets", "earlier_readers",
                                       "earlier_database_reader", "earlier_lock", "one_hard_link", "trailing_slashes",
                                       "new_interpreter")

    def test_a_changed_or_renamed_script_keeps_its_name(self) -> None:
        self.mechanism = "library"
        self.make_project()
        for name in "changed.sh", "renamed.sh":
            (self.project / name).write_text("#!/bin/sh -e\necho $0 $1\n")
        (self.project / "renamed.sh").chmod(0o755)
        self.assert_as_real("chmod +x changed.sh; ./changed.sh 1; mv renamed.sh a/new.sh; PATH=a:$PATH env new.sh 2")

    def test_named_semaphores_are_shared_and_removed(self) -> None:
        # A captured script is killed after its last step, before it can remove its semaphores.
        name = f"semaphore-{os.getpid()}"
        script = (f"import ctypes, os; c = ctypes.CDLL(None); name = b'/{name}'; "
                  "print('opened', c.sem_open(name, os.O_CREAT, 0o600, 1) != 0, c.sem_open(name, 0) != 0)")
        for setting in self.settings():
            with setting:
                self.make_project()
                self.assertIn("opened True True", self.output(PYTHON, "-c", script))
                self.assertEqual(list(pathlib.Path("/dev/shm").glob(f"*{name}")), [])

    def test_the_loader_finds_new_libraries(self) -> None:
        self.user, self.mechanism = USERS[-1], "library"
        self.make_project()
        (self.project / "lib").mkdir()
        subprocess.run(["cc", "-shared", "-xc", "-", "-o", self.project / "lib/libbase.so"], check=True, text=True,
                       input="int base() { return 20; }")
        self.hand_over()
        self.assert_operations("linked_libraries")

    def test_a_long_temporary_folder_does_not_limit_sockets(self) -> None:
        self.temporary, self.mechanism = self.home / ("long" * 30), "library"
        self.make_project()
        self.assert_operations("own_stream_socket", "own_datagram_sockets")

    def test_hard_links_stay_one_file(self) -> None:
        for setting in self.settings(("overlay", "landlock")):
            with setting:
                self.make_files()
                self.assert_operations("both_hard_links", starts=2 if self.mechanism == "overlay" else 1)

    @unittest.skipIf(os.geteuid() != 0, "only root can give a user more groups")
    def test_a_file_is_given_to_a_supplementary_group(self) -> None:
        self.user, self.groups = NOBODY, (4001, 4002)
        for self.mechanism in MECHANISMS:
            with self.subTest(self.mechanism):
                self.make_project()
                self.assert_operations("supplementary_group")


class InheritedDescriptors(ComparedWithARealRun):
    def assert_inherited(self, opening: str, script: str, **options: Any) -> None:
        """Runs `script` with the descriptors that the shell command `opening` opens, which must change no file."""
        self.assert_as_real(script, caller=("bash", "-c", f'{opening}; exec "$@"', "bash"), **options)

    def make_files(self) -> None:
        self.make_project()
        for name in "job.log", "state", "list", "job.lock", "a/kept":
            (self.project / name).write_text("one\ntwo\nthree\n")
        self.hand_over()

    def test_writes_are_seen_but_discarded(self) -> None:
        opening = "exec 3>>job.log 4<>state 5>&4 6<list 7<a 8<job.lock 9< <(echo piped); read <&6; flock 8"
        script = f"""echo four >&3; echo five >> /dev/fd/3; cat job.log; printf 1 >&4; printf 2 >&5; cat state
            cat <&6; echo gone > /dev/fd/6; cat list; flock -n 8 && echo held; flock -n job.lock true || echo busy
            {PYTHON} -Sc 'import os; os.fchmod(6, 0o600); os.unlink("kept", dir_fd=7); os.ftruncate(3, 2)'
            stat -c '%a %s' list job.log; ls a; cat /dev/fd/9"""
        for setting in self.settings():
            with setting:
                self.make_files()
                self.assert_inherited(opening, script)

    def test_a_file_that_cannot_be_opened_again_is_protected_too(self) -> None:
        for setting in self.settings(("overlay", "library")):
            with setting:
                self.make_files()
                with open(self.project / "huge.log", "wb") as file:
                    file.truncate(1 << 30)
                self.hand_over()
                # The name by which descriptor 4 was opened is gone, but the file is still the user's under another.
                first = self.home / "first"
                os.link(self.project / "state", first)
                caller = "bash", "-c", f'exec 3>>huge.log 4<>{first}; rm {first}; "$@"; echo after; cat state', "bash"
                before = tree_of(self.project)[f"{self.project}/huge.log"]
                output = self.start("sh", "-ec", "echo x >&3; printf ONE >&4; stat -Lc %s /dev/fd/3; cat /dev/fd/4",
                                    caller=caller).communicate()[0]
                self.skip_if_unavailable(output)
                self.assertRegex(output, rf"(?s)\n{(1 << 30) + 2}\nONE\ntwo\n.*after\none\ntwo\n")
                self.assertEqual(tree_of(self.project)[f"{self.project}/huge.log"], before)

    def test_a_second_start_reads_the_same_input(self) -> None:
        self.mechanism = "overlay"
        self.make_files()
        os.link(self.project / "state", self.project / "twin")
        self.assert_inherited("exec 3<list 4< <(echo piped); wait $!", "cat <&3; cat <&4; echo >> state; cat twin",
                              starts=2)


@unittest.skipUnless(CAN_MOUNT, "it needs root and a mount namespace")
class Mounts(ComparedWithARealRun):
    keeps_cache = False

    def test_a_mount_below_a_folder_that_scripts_write_to_needs_no_second_start(self) -> None:
        for setting in self.settings(("overlay",)):
            for folder in self.temporary, self.home, self.project:
                with self.subTest(user=self.user, folder=folder):
                    self.make_project()
                    source, point = self.home / "work/source", folder / "mounted data"
                    for path in source, point:
                        path.mkdir()
                    (source / "data").write_text("old\n")
                    self.hand_over()
                    caller = "unshare", "--mount", "sh", "-c", f'mount --bind {source} "$0"; exec "$@"', str(point)
                    output = self.assert_as_real(f"mktemp > /dev/null; mkdir ~/new; mv ~/new .; cd '{point}'; "
                                                 "echo new >> data; mv data moved; cat moved; ls", caller=caller)
                    if self.user == 0:
                        self.assertIn("(isolation: overlay)", output)
                    else:
                        self.assertIn(f"overlays are not used, because {point} is mounted below /", output)

    def assert_untouched(self, before: Any) -> None:
        self.assertEqual(tree_of(self.home / "work"), before)
        self.assertEqual([path.name for path in self.temporary.iterdir() if path.name != "mounted data"], [])

    def test_a_mounted_file_is_named(self) -> None:
        self.mechanism = "overlay"
        self.make_project()
        (point := self.home / "settings").touch()
        caller = "unshare", "--mount", "sh", "-c", 'mount --bind last.pt "$0"; exec "$@"', str(point)
        self.assertIn(f"because {point} is mounted below", self.assert_as_real("echo 2 >> ~/settings; cat ~/settings",
                                                                               caller=caller))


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

    def test_the_path_of_a_program_may_have_an_equals_sign(self) -> None:
        self.make_project()
        (self.project / "lr=3").symlink_to("/bin")
        self.assertIn("\nstarted\n", self.output("./lr=3/echo", "started"))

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


if __name__ == "__main__":
    unittest.main()
