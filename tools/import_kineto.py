#!/usr/bin/env python3
"""import_kineto TRACE.json[.gz] -o points.json: kernel times of a PyTorch profiler trace as measured points.

This runs `stepcast diagnose TRACE --write-points points.json` (tools/manual/validating-a-run.md)
and has its exit codes.
The program is $STEPCAST_PROGRAM, else build/stepcast of this source tree, else the stepcast on the PATH.
"""
import argparse
import os
import subprocess
import sys
from pathlib import Path

BAD_FILE = 5


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__.split('\n')[0])
    parser.add_argument('trace')
    parser.add_argument('-o', '--output', required=True)
    arguments = parser.parse_args()
    built = Path(__file__).resolve().parent.parent / 'build' / 'stepcast'
    program = os.environ.get('STEPCAST_PROGRAM') or (str(built) if built.exists() else 'stepcast')
    # A leading "./" keeps a name that begins with a dash from being read as an option.
    trace, output = ('./' + name if name.startswith('-') else name for name in (arguments.trace, arguments.output))
    try:
        return subprocess.call([program, 'diagnose', trace, '--write-points', output], stdout=subprocess.DEVNULL)
    except OSError as error:
        print('cannot run %s: %s; build stepcast, or set STEPCAST_PROGRAM' % (program, error.strerror), file=sys.stderr)
        return BAD_FILE


if __name__ == '__main__':
    sys.exit(main())
