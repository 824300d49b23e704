"""Changes files below the working folder at random, and prints each result and the tree that is left.

Usage: file_operations.py SEED COUNT [bypass]. With `bypass`, it also makes system calls without the C library's
functions, and prints nothing of them.
"""
import ctypes
import errno
import mmap
import os
import platform
import random
import shutil
import sqlite3
import stat
import subprocess
import sys
import zlib

ROOT, NAMES = os.getcwd(), "abcd"
RANDOM = random.Random(int(sys.argv[1]))
LIBC = ctypes.CDLL(None, use_errno=True)
LIBC.fopen.restype = ctypes.c_void_p
UNLINKAT, RENAMEAT, OPENAT = {"x86_64": (263, 264, 257), "aarch64": (35, 38, 56)}[platform.machine()]
AT_FDCWD = -100


def any_path() -> str:
    """Returns a relative or an absolute path, which may pass through links, and usually exists."""
    path = ROOT
    while True:
        path += "/" + RANDOM.choice(NAMES)
        if not os.path.isdir(path) or RANDOM.random() < 0.3:
            break
    detour = RANDOM.choice([path, f"{ROOT}/../{os.path.basename(ROOT)}/.{path[len(ROOT):]}"])
    return RANDOM.choice([detour, os.path.relpath(path), f"/proc/self/cwd/{os.path.relpath(path)}"])


def write(path: str, mode: str) -> None:
    with open(path, mode) as file:
        file.write(str(RANDOM.random()))


def read(path: str) -> int:
    with open(path, "rb") as file:
        return zlib.crc32(file.read())


def write_mapped(path: str) -> None:
    with open(path, "r+b") as file, mmap.mmap(file.fileno(), 0) as memory:
        memory[0] = RANDOM.randrange(256)


def with_descriptor(path: str, change, flags: int = os.O_RDONLY):
    number = os.open(path, flags)
    try:
        return change(number)
    finally:
        os.close(number)


def in_folder(path: str, change):
    return with_descriptor(os.path.dirname(path) or ".", lambda folder: change(os.path.basename(path), dir_fd=folder))


def after_chdir(path: str, other: str):
    os.chdir(path)
    try:
        write("a", "a")
        return os.getcwd(), sorted(os.listdir()), sorted(os.listdir(".."))
    finally:
        os.chdir(ROOT)


def native(result: int) -> None:
    if result == -1:
        raise OSError(ctypes.get_errno(), "")


def write_stream(path: str, mode: bytes) -> None:
    stream = ctypes.c_void_p(LIBC.fopen(path.encode(), mode))
    native(0 if stream else -1)
    LIBC.fputs(b"stdio", stream)
    LIBC.fclose(stream)


def replace_with_temporary(path: str, other: str) -> None:
    name = ctypes.create_string_buffer(f"{ROOT}/XXXXXX".encode())
    os.close(LIBC.mkstemp(name))
    try:
        native(LIBC.rename(name, path.encode()))
    finally:
        LIBC.remove(name)


def insert_row(path: str, other: str):
    database = sqlite3.connect(f"{ROOT}/runs.db")
    with database:
        database.execute("insert into runs values (1)")
    return database.execute("select count(*) from runs").fetchone(), database.close()


def shell(line: str):
    return lambda *paths: subprocess.run(["sh", "-c", line, "sh", *paths], stderr=subprocess.DEVNULL).returncode == 0


OPERATIONS = {
    "write": lambda a, b: write(a, "w"), "append": lambda a, b: write(a, "a"), "update": lambda a, b: write(a, "r+"),
    "create": lambda a, b: write(a, "x"), "read": lambda a, b: read(a), "mmap": lambda a, b: write_mapped(a),
    "remove": lambda a, b: os.remove(a), "mkdir": lambda a, b: os.mkdir(a), "rmdir": lambda a, b: os.rmdir(a),
    "makedirs": lambda a, b: os.makedirs(f"{a}/b/c"), "rmtree": lambda a, b: shutil.rmtree(a),
    "rename": os.rename, "replace": os.replace, "copy": lambda a, b: shutil.copy2(a, b) and None,
    "symlink": lambda a, b: os.symlink(RANDOM.choice([RANDOM.choice(NAMES), f"{ROOT}/{RANDOM.choice(NAMES)}"]), a),
    "link": os.link, "truncate": lambda a, b: os.truncate(a, RANDOM.randrange(3)),
    "chmod": lambda a, b: os.chmod(a, RANDOM.choice([0o700, 0o750])), "utime": lambda a, b: os.utime(a, (1, 1)),
    "fchmod": lambda a, b: with_descriptor(a, lambda file: os.fchmod(file, 0o710)),
    "futimens": lambda a, b: with_descriptor(a, lambda file: os.utime(file, (2, 2))),
    "reopen": lambda a, b: with_descriptor(a, lambda file: write(f"/dev/fd/{file}", "w")),
    "unlinkat": lambda a, b: in_folder(a, os.unlink), "mkdirat": lambda a, b: in_folder(a, os.mkdir),
    "listdir": lambda a, b: sorted(os.listdir(a)), "realpath": lambda a, b: os.path.realpath(a), "chdir": after_chdir,
    "fopen": lambda a, b: write_stream(a, RANDOM.choice([b"w", b"a", b"r+", b"wx"])),
    "mkstemp": replace_with_temporary, "libc remove": lambda a, b: native(LIBC.remove(a.encode())),
    "direct rename": lambda a, b: native(LIBC.syscall(RENAMEAT, AT_FDCWD, a.encode(), AT_FDCWD, b.encode())),
    "direct unlink": lambda a, b: native(LIBC.syscall(UNLINKAT, AT_FDCWD, a.encode(), 0)),
    "sqlite": insert_row, "sh >": shell('echo x > "$1"'), "sh >>": shell('echo x >> "$1"'),
    "rm": shell('rm -rf "$1"'), "mv": shell('mv -T "$1" "$2"'), "touch": shell('touch "$1"'),
    # A copy into itself fails at a point that depends on the order of the inodes.
    "cp": shell('case $(realpath -m "$2") in $(realpath -m "$1")/*) exit 1; esac; [ ! -e "$2" ] && cp -aT "$1" "$2"'),
    "sed": shell('sed -i s/1/2/ "$1"'),
    "env -i": shell('env -i /bin/sh -c \'echo y > "$0"\' "$1"'),
    "script": shell('echo \'echo z > "$1"\' > run.sh && chmod +x run.sh && ./run.sh "$1"')}
BYPASSES = [lambda a, b: LIBC.syscall(UNLINKAT, AT_FDCWD, a, 0),
            lambda a, b: LIBC.syscall(RENAMEAT, AT_FDCWD, a, AT_FDCWD, b),
            lambda a, b: LIBC.syscall(OPENAT, AT_FDCWD, a, os.O_WRONLY | os.O_CREAT | os.O_TRUNC, 0o600)]


def print_tree(folder: str) -> None:
    for entry in sorted(os.scandir(folder), key=lambda entry: entry.name):
        if entry.is_dir(follow_symlinks=False):
            print(entry.path)
            print_tree(entry.path)
        else:
            print(entry.path, os.readlink(entry.path) if entry.is_symlink() else
                  (read(entry.path), stat.filemode(entry.stat().st_mode)))


print("BEGIN", flush=True)
for _ in range(int(sys.argv[2])):
    name, paths = RANDOM.choice(list(OPERATIONS)), (any_path(), any_path())
    try:
        result = OPERATIONS[name](*paths)
    except (OSError, ValueError, sqlite3.Error) as error:
        result = errno.errorcode.get(getattr(error, "errno", 0), type(error).__name__)
    if sys.argv[3:]:
        RANDOM.choice(BYPASSES)(*map(str.encode, paths))
    print(name, *paths, result)
print_tree(ROOT)
print("END")
