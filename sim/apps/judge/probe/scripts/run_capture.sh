#!/bin/bash
# Times a captured script on this node. Start it in the environment and folder in which you train.
# Its arguments replace the captured command. Then give this folder to --measured.
set -euo pipefail
here=$(cd "$(dirname "$0")" && pwd)
__VARIABLES__
(($# > 0)) || set -- __COMMAND__
profile() {
  stepcast profile --for "$here/$1.json" --run-compiled -o "$here/device-profile.json"
}
profile target > "$here/device-profile.failed"
mv "$here/device-profile.failed" "$here/device-profile.log"
stepcast capture --topology __TOPOLOGY__ --gpus __GPUS__ __OPTIONS__ --measure -o "$here/probe-1.json" -- "$@"
profile probe-1 >> "$here/device-profile.log"
echo "Done. Add --measured $here to stepcast predict or search."
