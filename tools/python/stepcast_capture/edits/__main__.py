"""`stepcast explain --check` runs this file with the user's Python. It reads a request as JSON (patch.py), and prints
the patch, or why there is none. It writes no file."""
import json
import pathlib
import sys

if __name__ == "__main__":
    sys.path[0] = str(pathlib.Path(__file__).parents[2])
    from stepcast_capture.edits import patch
    json.dump(patch.answer(json.load(sys.stdin.buffer)), sys.stdout)
