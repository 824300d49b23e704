"""Packs the results of tools/gpu_check into one file, so that a check can resume on another machine."""
import os
import pathlib
import tarfile


def take_up(archive: pathlib.Path, results: pathlib.Path) -> None:
    """Extracts the archive into the folder `results`, unless the folder already contains results."""
    if not archive.exists() or (results / "parts.json").exists():
        return
    results.mkdir(parents=True, exist_ok=True)
    with tarfile.open(archive) as tar:
        for member in tar.getmembers():
            if member.isfile() and "/" not in member.name:
                tar.extract(member, results)


def leave(archive: pathlib.Path, results: pathlib.Path) -> None:
    unfinished = archive.with_name(archive.name + ".unfinished")
    with tarfile.open(unfinished, "w:xz") as tar:
        for file in sorted(results.iterdir()):
            if file.is_file() and file.suffix != ".unfinished":
                tar.add(file, file.name)
    os.replace(unfinished, archive)
