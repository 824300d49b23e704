"""Checks that the README's picture shows the page that its command writes today.

Browsers and fonts differ, so the picture carries a hash of the page that it was taken from.
STEPCAST_UPDATE_GOLDEN=1 takes an outdated picture again, with Chromium.
"""
import hashlib
import os
import pathlib
import re
import subprocess
import tempfile
import unittest
import zlib

from browser import Browser
from manual_test import MANUAL, ROOT, STEPCAST, TODAY

PICTURE = MANUAL / "report.png"
WIDTH = 1024
END_OF_PNG_HEADER = 33


def stamp_of(page: pathlib.Path) -> bytes:
    """Returns a text chunk of PNG with the page's hash."""
    text = b"Source\0" + hashlib.sha256(page.read_bytes()).hexdigest().encode()
    return len(text).to_bytes(4, "big") + b"tEXt" + text + zlib.crc32(b"tEXt" + text).to_bytes(4, "big")


def picture_of(page: pathlib.Path) -> bytes:
    """Returns the page down to its first section, with its stamp."""
    with Browser() as browser:
        browser.resize(WIDTH)
        browser.prefer("light")
        browser.open(page.as_uri())
        browser.resize(WIDTH, int(browser.value("document.querySelector('details, h2').getBoundingClientRect().top")))
        png: bytes = browser.screenshot(is_whole=False)
    return png[:END_OF_PNG_HEADER] + stamp_of(page) + png[END_OF_PNG_HEADER:]


class ReadmePicture(unittest.TestCase):
    def test_it_shows_the_current_report(self) -> None:
        [command] = re.findall(r"`stepcast ([^`]* --report page\.html)`", (ROOT / "README.md").read_text())
        with tempfile.TemporaryDirectory() as folder:
            subprocess.run([STEPCAST, *command.split(), "--today", TODAY], cwd=folder, check=True, capture_output=True)
            page = pathlib.Path(folder, "page.html")
            if os.environ.get("STEPCAST_UPDATE_GOLDEN") and stamp_of(page) not in PICTURE.read_bytes():
                PICTURE.write_bytes(picture_of(page))
            self.assertTrue(stamp_of(page) in PICTURE.read_bytes(),
                            f"STEPCAST_UPDATE_GOLDEN=1 tools/test tools updates {PICTURE.name}")


if __name__ == "__main__":
    unittest.main()
