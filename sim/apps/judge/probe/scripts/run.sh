#!/bin/bash
# Runs the measurements that `stepcast probe` chose. Start it on the first node, in the environment
# and folder in which you train. Run it again to resume. Then give this folder to --measured.
#   HOSTS       the names of all nodes, this one first (default: those of the Slurm job)
#   REMOTE      runs a command on a node (default: ssh, or srun if Slurm names the nodes)
#   MPIRUN      starts nccl-tests on several nodes (default: mpirun of Open MPI)
#   FORWARD     the names of further variables that all nodes need
#   SKIP_CHECK  1 starts the probes without checking the nodes
set -uo pipefail
here=$(cd "$(dirname "$0")" && pwd)
if [ -z "${HOSTS:-}" ] && [ -n "${SLURM_JOB_NODELIST:-}" ]; then
  HOSTS=$(scontrol show hostnames "$SLURM_JOB_NODELIST")
  REMOTE=${REMOTE:-srun --overlap --nodes=1 --ntasks=1 --nodelist}
fi
IFS=$' \t\n,' read -rd '' -a hosts <<< "${HOSTS:-localhost}"
failures=0
trap 'kill $(jobs -p) 2> /dev/null; exit 130' INT TERM

# All nodes get the search paths, and the settings of the network and the framework.
settings=()
for name in $(compgen -e); do
  case $name in
    *_VISIBLE_DEVICES) [[ ${REMOTE:-} != srun* ]] || continue ;; # Slurm assigns them on each node.
    PATH | PYTHONPATH | LD_LIBRARY_PATH | LD_PRELOAD | VIRTUAL_ENV | CONDA_PREFIX | MASTER_PORT) ;;
    NCCL_* | RCCL_* | FI_* | OFI_* | UCX_* | GLOO_* | NVSHMEM_* | IBV_* | RDMAV_*) ;;
    CUDA_* | CUBLAS* | CUDNN_* | NVTE_* | HIP_* | HSA_* | ROCM_* | TORCH* | PYTORCH_* | TRITON_*) ;;
    OMP_* | ACCELERATE_* | DS_* | HF_HOME | HF_*_OFFLINE | STEPCAST_*) ;;
    *) [[ " ${FORWARD:-} " == *" $name "* ]] || continue ;;
  esac
  settings+=("$name=${!name}")
done

# on_node RANK: runs the shell commands of its input on a node.
on_node() {
  # shellcheck disable=SC2086
  if (($1 == 0)); then bash -s; else ${REMOTE:-ssh} "${hosts[$1]}" bash -s; fi
}

# prologue RANK: prints the commands that give a node this folder and these settings.
prologue() {
  printf 'cd %q || exit\n' "$PWD"
  printf 'export %q\n' "${settings[@]}" "NODE_RANK=$1" "MASTER_ADDR=${hosts[0]}"
}

# inspect_node GPUS FILE MODULE=PACKAGE...: prints what this node lacks, and then fails.
inspect_node() {
  local gpus=$1 file=$2 status=0 python found
  shift 2
  command -v timeout > /dev/null || { echo "timeout is not on PATH; install coreutils"; status=1; }
  if ((gpus > 0)) && command -v nvidia-smi > /dev/null; then
    found=$(nvidia-smi --query-gpu=name --format=csv,noheader) || { echo "nvidia-smi fails: $found"; return 1; }
    found=$(grep -c . <<< "$found")
    ((found >= gpus)) || { echo "has $found of $gpus GPUs; plan fewer with stepcast probe --probe-gpus"; status=1; }
  fi
  if ! command -v torchrun > /dev/null; then
    echo "torchrun is not on PATH; activate your environment, or install PyTorch: pip install torch"
    return 1
  fi
  # The interpreter is the one that torchrun names or, if it is a wrapper, the one beside it.
  found=$(command -v torchrun)
  python=$(sed -n '1s/^#! *\(.*python[0-9.]*\)$/\1/p' "$found")
  [ -n "$python" ] || python=$(command -v "${found%/*}/python3")
  [ -n "$python" ] || return $status
  [ -z "$file" ] || [ -e "$file" ] || { echo "$file is not in $PWD"; status=1; }
  $python -c '
import importlib.util, sys
missing = [pair.split("=", 1)[1] for pair in sys.argv[1:] if not importlib.util.find_spec(pair.split("=")[0])]
sys.exit("packages are missing: pip install " + " ".join(missing) if missing else 0)' "$@" || status=1
  return $status
}

# Writes the GPU's name to gpu.txt. Fails if earlier measurements ran on another GPU.
record_gpu() {
  local gpu
  gpu=$(nvidia-smi --query-gpu=name --format=csv,noheader 2> /dev/null) || return 0
  gpu=${gpu%%$'\n'*}
  if [ -e "$here/gpu.txt" ] && [ "$gpu" != "$(< "$here/gpu.txt")" ] && compgen -G "$here/*.log" > /dev/null; then
    echo "This node has $gpu, but the logs in $here are from $(< "$here/gpu.txt"); use a new folder."
    return 1
  fi
  echo "$gpu" > "$here/gpu.txt"
}

# check_nodes GPUS...: exits unless each node, with that many GPUs, can run the probes.
check_nodes() {
  local gpus=("$@") rank report is_ready=1
  for ((rank = 0; rank < $# && rank < ${#hosts[@]} && ${SKIP_CHECK:-0} != 1; rank++)); do
    report=$(on_node "$rank" 2>&1 < <(
      prologue "$rank"
      declare -f inspect_node
      printf '%q ' inspect_node "${gpus[rank]}" "$checkout" "${packages[@]}"
      echo)) && continue
    is_ready=0
    while read -r line; do echo "${hosts[rank]}: $line"; done <<< "${report:-cannot be reached}"
  done
  ((is_ready)) || { printf '%s\n' "$setup" "No probe was started. SKIP_CHECK=1 skips this check."; exit 1; }
  record_gpu || exit 1
  (($# == 1 || ${#hosts[@]} == 1)) || echo "All nodes get ${settings[*]%%=*} (FORWARD adds others)."
}

# Prints the lines of a failed command's output that tell most: its first errors, or its end.
excerpt() {
  { grep -m 3 -E '(Error|Exception|error):' "$1" || tail -n 5 "$1"; } | cut -c 1-300 | sed 's/^/    /'
}

# measure NAME COMMAND...: keeps the output as NAME.log, NAME.oom or NAME.failed. Retries once.
measure() {
  local name=$1 stem=$here/$1 outcome cause
  shift
  if [ -e "$stem.log" ] || [ -e "$stem.oom" ]; then echo "$name: already measured"; return; fi
  echo "$name: running"
  rm -f "$stem.failed"
  for outcome in "failed; trying once more" "failed; see $stem.failed"; do
    cause=
    if "$@" > "$stem.partial" 2>&1; then
      mv "$stem.partial" "$stem.log"
      return
    elif grep -qiE "out of memory|OutOfMemoryError|can't allocate memory" "$stem.partial"; then
      mv "$stem.partial" "$stem.oom"
      echo "$name: ran out of memory; the other measurements go on"
      return
    fi
    printf '%s\n' "$name: $outcome" "${cause:-$(excerpt "$stem.partial")}"
  done
  mv "$stem.partial" "$stem.failed"
  return 1
}

# supervise SECONDS TEXT: runs a script until it ends, its time is up, or the input is closed. Ending
# ssh would leave the script running on its node.
supervise() {
  local job watcher status
  timeout -k 30 "$1" bash <(printf '%s\n' "$2") < /dev/null &
  job=$!
  { read -r _; kill "$job"; } <&0 > /dev/null 2>&1 &
  watcher=$!
  wait "$job"
  status=$?
  kill "$watcher" 2> /dev/null
  ((status != 124)) || echo "error: the probe did not end within $1 s"
  exit $status
}

# Prints a launch script for the Megatron-LM in this folder, if there is one. Before core 0.18,
# NullTokenizer has no flag for its last token, and adds that token to --vocab-size.
adapted() {
  if [ -d megatron/training ] && ! grep -rqs 'null.tokenizer.eod.id' megatron/training; then
    sed -E 's/ --vocab-size [0-9]+//; s/--null-tokenizer-eod-id/--vocab-size/' "$1"
  else
    cat "$1"
  fi
}

# launch SCRIPT NODES SECONDS: runs a launch script on the first NODES hosts. If one fails, stops the
# others and sets `cause`.
launch() {
  local script nodes=$2 limit=$3 rank outputs pids=()
  script=$(adapted "$here/$1") && outputs=$(mktemp -d) || return
  for ((rank = 0; rank < nodes; rank++)); do
    on_node "$rank" > "$outputs/$rank" 2>&1 < <(
      prologue "$rank"
      declare -f supervise
      printf 'supervise %q %q\n' "$limit" "$script"
      while [ -d "$outputs" ] && [ ! -e "$outputs/failed" ] && kill -0 $$; do sleep 0.2; done
    ) || echo "$rank" >> "$outputs/failed" &
    pids+=($!)
  done
  wait "${pids[@]}"
  for ((rank = 0; rank < nodes; rank++)); do cat "$outputs/$rank"; done
  if [ -e "$outputs/failed" ]; then
    read -r rank < "$outputs/failed"
    cause="  on ${hosts[rank]}:"$'\n'$(excerpt "$outputs/$rank")
  fi
  rm -r "$outputs"
  [ -z "$cause" ]
}

# train NAME NODES SECONDS
train() {
  if ((${#hosts[@]} < $2)); then
    echo "$1: needs $2 nodes; name them as in HOSTS=\"node1 node2\""
  else
    measure "$1" launch "$1.sh" "$2" "$3" && return
  fi
  failures=$((failures + 1))
}

# tool NAME PROGRAM ARGUMENT...
tool() {
  if command -v "$2" > /dev/null; then
    measure "$@" || failures=$((failures + 1))
  else
    echo "$1: skipped, $2 is not on PATH"
  fi
}

# nccl_test NAME PROGRAM NODES GPUS_PER_NODE
nccl_test() {
  local sizes=(-b 8 -e 4G -f 2) slots
  if ! command -v "$2" > /dev/null; then
    echo "$1: skipped, $2 is not on PATH; build github.com/NVIDIA/nccl-tests, with MPI=1 for several nodes"
  elif (($3 == 1)); then
    tool "$1" "$2" "${sizes[@]}" -g "$4"
  elif ((${#hosts[@]} < $3)); then
    echo "$1: skipped, it needs $3 nodes"
  else
    slots=$(printf "%s:$4," "${hosts[@]:0:$3}")
    # env forwards the settings under any launcher.
    # shellcheck disable=SC2086
    tool "$1" ${MPIRUN:-mpirun} -np $(($3 * $4)) -H "${slots%,}" \
      env "${settings[@]}" "$(command -v "$2")" "${sizes[@]}" -g 1
  fi
}

packages=(__PACKAGES__)
checkout=__CHECKOUT__
setup=__SETUP__
__COMMANDS__

((failures == 0)) || { echo "Probes not measured: $failures. Run this script again to retry."; exit 1; }
echo "Done. Add --measured $here to stepcast predict or search."
