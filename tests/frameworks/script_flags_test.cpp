// What the reader of launch scripts assumes and rejects. generated_scripts_test.cpp compares the
// shell that it understands with bash.
#include "sim/apps/interop/shell/script_flags.h"

#include <gtest/gtest.h>

#include <filesystem>

#include "sim/apps/interop/importers/megatron/megatron_script.h"
#include "tests/support/scratch_folder.h"

namespace stepcast {
namespace {

using Settings = std::map<std::string, std::string>;

const std::string kTrain = "\ntorchrun gpt.py --num-layers 2 ";

/// Returns the flags of a script, its assumptions and its problems with GPUs, or else the error.
std::string script_result(const std::string& text, const Settings& settings = {},
                          const std::string& file = "run.sh") {
  try {
    const FlagList flags = megatron_script_flags(text, file, settings);
    std::string all;
    for (const Flag& flag : flags.all()) {
      if (flag.name == kProgramFlag) continue;
      all += (all.empty() ? "" : " ") + flag.name;
      for (const std::string& value : flag.values) all += " " + value;
    }
    for (const std::string& sentence : note_texts(flags.assumed)) all += "\nassumed: " + sentence;
    for (const Note& note : flags.left_out) all += "\n" + note.text;
    for (const Problem& problem : flags.gpu_problems) all += "\ngpus: " + problem.text();
    return all;
  } catch (const Error& error) {
    return std::string("error: ") + error.what();
  }
}

void expect_result(const std::string& text, const std::string& part,
                   const Settings& settings = {}) {
  const std::string result = script_result(text, settings);
  EXPECT_NE(result.find(part), std::string::npos) << text << "\n" << result;
}

TEST(ScriptFlags, FlagsThatNoCommandUsesKeepTheExportedVariables) {
  EXPECT_EQ(megatron_script_flags("A=(--num-layers 2)\nexport NVTE_FUSED_ATTN=0", "run.sh", {})
                .environment.at("NVTE_FUSED_ATTN"),
            "0");
}

TEST(ScriptFlags, ExportingAValueAssumesNothingAboutTheOldOne) {
  EXPECT_EQ(script_result("export A='--bf16'" + kTrain + "$A"), "--num-layers 2 --bf16");
}

TEST(ScriptFlags, RareFormsGiveTheValueOfBashOrAnError) {
  // In bash, each of these scripts leaves S = 8.
  for (const char* script :
       {"S=8; f() { S=1; }; unset f; f", "S=$(echo 8 >&1)", "S=$(echo 8 >/dev/stdout)",
        "f() { local -A M; S=${M[a]:-8}; M[a]=1; }; f; f", "A=(1 8); ((A=5)); S=${A[1]}",
        "S=1; false & [ $? = 0 ] && S=8", "S=1; (exit 256) && S=8", "S=$(echo 8 >/dev/fd/1)",
        "{ read S 0<<< 8; } <<< 1", "S=$({ echo 8 >&3; } 3<&1)", "S=$({ echo 8 >&4; } 3>&1 4>&3-)"})
    expect_result(script + kTrain + "--seq-length $S", "--seq-length 8");
  for (const char* script :
       {"{ read S <&3; } 3<<< 8 <<< 1", "{ read A | :; read S; } <<< '1\n8'",
        "S=1; set -o pipefail; false | cat || S=8", "S=1; P='@(a|b)'; [[ a == $P ]] && S=8",
        "declare -ia A=(4); A[0]+=4; S=$A", "[ -d / ] && set -a; X=8; S=$(sh -c 'echo ${X:-1}')",
        "declare -A M=([a]=8); f() { local -A M=([a]=1); }; f; S=${M[a]}"})
    expect_result(script + kTrain + "--seq-length $S", "error: ");
}

TEST(ScriptFlags, DeclarationsRedirectionsAndErrexitAgreeWithBash) {
  // In bash, each of these scripts leaves S = 8.
  for (const char* script :
       {R"sh(S=8; f() { local S="$S"; R=$S; }; f; S=$R)sh",
        R"sh(A=(8); f() { local A=("${A[@]}" 1); S=${A[0]}; }; f)sh",
        "A=(8); : ${A[1]:=1}; S=${A[0]}", "N=S; S=; : ${!N:=8}; S=${S:-1}",
        "f() { echo 8 >&2; }; S=$(f 2>&1); S=${S:-1}",
        "f() { echo 8 >&2; }; S=$(f |& cat); S=${S:-1}", "S=$({ echo 8 >&3; } 3>&1); S=${S:-1}",
        "echo S=1 >v; f() { { echo S=8; return; } >v; }; f; . ./v",
        "S=$(set -e; echo 8; false; echo 1)", "S=$(bash -ec 'echo 8; false; echo 1')",
        R"sh(S=$(bash -ac 'X=8; sh -c "echo \${X:-1}"'))sh", R"sh(S=1; [ ! "" -a "" ] && S=8)sh",
        "declare -A M=([tp]=7 [2]=1); tp=2; S=$((M[tp]+1))", "S=1; $(false) || S=8",
        "S=8; false; eval ' ' || S=1",
        "set -e; S=$(false; echo 8); false && :; ! :; f() { false; :; }; f || S=1"})
    expect_result(script + kTrain + "--seq-length $S --bf16", "--seq-length 8 --bf16");
  for (const char* script :
       {"X=8; A=(X); S=${!A[0]}", R"sh(S=1; [ -n "$(ls nothing 2>&1 >/dev/null)" ] && S=8)sh",
        "S=$(echo 8; exec >/dev/null; echo 1)", "echo S=1 >v; exec 3>v; echo S=8 >&3; . ./v",
        "S=$({ cat; cat; } <<< 8)", "X=1; echo 'set -- 8' >v; . ./v a; S=${1:-1}"})
    expect_result(script + kTrain + "--seq-length $S", "error: ");
  expect_result("set -e\n[ 1 = 2 ]" + kTrain, "run.sh:2: the script exits here");
  for (const std::string body : {"shift; :", "shift", "(shift)", "while shift; do :; done"})
    expect_result("set -e; f() { " + body + R"(; }; f "$@")" + kTrain + "--bf16",
                  "--num-layers 2 --bf16");
  expect_result("exec 200>lock" + kTrain + "--bf16", "--num-layers 2 --bf16");
  expect_result("set -e; D=$1; shift" + kTrain + "--save $D $@", "--num-layers 2 --save $D");
}

TEST(ScriptFlags, OptionsDefaultsAndFailuresAgreeWithBash) {
  // In bash, each of these scripts leaves S = 8.
  for (const std::string script : {"set -euox pipefail; S=${1:-8}",
                                   "S=$(bash -oe pipefail -c 'echo 8')",
                                   "let S=S*4/2",
                                   "O=$IFS; IFS=,; IFS=$O; S=8",
                                   "cat <<E \\\n>v\nx\nE\nS=8",
                                   "for ((;  ;)); do S=8; break; done",
                                   "export X; S=${X+4}; S=${S:-8}",
                                   "f() { S=${1+8}; }; f \"$X\"",
                                   "[ \"$BASH\" ] && S=8",
                                   "S=$(bash -n -c 'echo 4'); S=${S:-8}",
                                   "time -p S=8",
                                   "eval -- S=8",
                                   "command -p export S=8",
                                   "echo S=4 >v; S=8; echo | tee -i v; . ./v",
                                   "S=8; local S=4",
                                   "shift $((OPTIND - 1)); S=${1:-8}",
                                   "trap 'echo failed' ERR; false; S=$((S + 4 * $?))",
                                   "g() { unset S; S=$((2 * S)); }; f() { local S=1; g; }; f",
                                   "[ -z $A -o -z $B ] && S=8",
                                   "cd $X; echo S=8 >v; pushd a; cd b; popd; . ./v",
                                   "echo S=8 >v; cd $X; cd -; . ./v",
                                   "for d in $(ls); do cd $d; echo >a; done; S=8",
                                   "D=${1:?}; shift; S=${1:-8}",
                                   ": ${D:?}; [ \"$D\" ] && S=8"})
    expect_result("S=4; " + script + kTrain + "--seq-length $S --bf16", "--seq-length 8 --bf16");
  expect_result("set -e; shift 2" + kTrain + "--seq-length ${1:-8} $*", "--seq-length 8\n",
                {{"1", "4"}});
}

TEST(ScriptFlags, AValueThatBashMayChangeIsUnknown) {
  for (const std::string script : {"[ -d / ] || A=--bf16; [ \"$A\" ] && S=8",
                                   "A=(n*); S=${#A[@]}",
                                   "A=(./n[0-9]); S=${#A[@]}",
                                   "trap S=8 ERR; false",
                                   "X=; S=$(: ${X:?}; echo 4)",
                                   "(: ${X:?}) || S=8",
                                   "set -u; unset X; S=$(echo 4$X)",
                                   ": ${X:?}; S=${X:-4}",
                                   "which nproc || nproc() { echo 4; }; S=$(nproc)",
                                   "((S = 4 $X 4))",
                                   "A=(4 7); ((++A[1])); S=${A[1]}",
                                   "A=(4 7); ((A[1] = 8)); S=${A[1]}",
                                   "let $X=8",
                                   "[ $X = a -o 1 = 1 ] && S=8",
                                   "[ 1 = 1 -o \"$X\" -gt 1 ] && S=8",
                                   "[ -n $X -a -n $Y ] && S=8",
                                   "[[ -d / || S+=4 -gt 1 ]]",
                                   "cd $X; echo S=8 >v; cd ..; . ./v",
                                   "if . ./none; then S=4; else S=8; fi",
                                   "shopt -q extglob && S=8",
                                   "printf -vS 8",
                                   "f() { local S; declare -g S=8; }; f",
                                   "{ sed -u 1q; read S; } <<< $'4\\n8'",
                                   "S=; X=$(uname); : ${X:-${S:=4}}",
                                   "[ -d / ] && C='export S=8' || C=true; $C",
                                   "[ -d / ] && declare -i S; S+=4",
                                   "[ -d / ] && readonly S; S=8",
                                   "echo $'# a\\nS=2' >v; [ -d / ] && echo $'# b\\nS=8' >v; . ./v",
                                   "\n#SBATCH -N 1\n[ \"$SLURM_RESTART_COUNT\" ] && S=8"})
    expect_result("S=4; " + script + kTrain + "--seq-length $S", "error: ");
}

TEST(ScriptFlags, ASourcedFileIsTheOneThatBashReads) {
  const ScratchFolder folder;
  folder.write("v.sh", "S=4\n");
  folder.write("real/v.sh", "S=8\n");
  std::filesystem::create_symlink("real/v.sh", folder.path("run.sh"));
  const auto result = [&](const std::string& text) {
    return script_result(text + kTrain + "--seq-length $S", {}, folder.path("run.sh"));
  };
  EXPECT_EQ(result(". $(dirname $(readlink -f $0))/v.sh"), "--num-layers 2 --seq-length 8");
  for (const std::string edit :
       {"echo S=8 >$PWD/v.sh", "sed -i s/4/8/ *.sh", "sort -o v.sh w",
        "echo S=2 >v.sh; echo S=8 >$PWD/v.sh", "cp real/*.sh .",
        "cp --target-directory=. real/v.sh", "(cd $X; echo S=8 >v.sh)", "echo S=8 >v.sh; cd $X"})
    EXPECT_TRUE(result(edit + "; . ./v.sh").starts_with("error: ")) << edit;
}

TEST(ScriptFlags, LaunchersPassVariables) {
  const std::string train = " python gpt.py --num-layers 2 --seq-length $S";
  for (const std::string launcher : {"mpirun -x S=8", "srun --export=ALL,A=1,S=8",
                                     "srun docker run -e S=8 image", "S=8 srun --export=ALL"}) {
    const std::string start = "export S=4; " + launcher;
    EXPECT_EQ(megatron_script_flags(start + train, "run.sh", {}).environment.at("S"), "8");
    expect_result(start + " bash -c '" + train + "'", "--seq-length 8");
  }
  expect_result("export S=4; nohup sudo bash -c '" + train + "'", "may change the environment");
  expect_result("export NVTE_FLASH_ATTN=$X" + kTrain, "NVTE_FLASH_ATTN, whose value is unknown");
}

TEST(ScriptFlags, SlurmDerivesNodesAndGpusFromTasks) {
  const std::string job = "#SBATCH -N 4 --ntasks-per-node=2",
                    train = " python gpt.py --num-layers 2";
  for (const auto& [rest, result] :
       {std::pair(" --gpus-per-task=4\nsrun", "allocates 32 GPUs"),
        {"\n[ \"$SLURM_NTASKS\" ] && N=2; mpirun -np $N", "--world-size 2"},
        {" -G4\nsrun", "allocates 4 GPUs"},
        {" --gpus-per-task=h100:1\nsrun --tasks-per-node=1", "--world-size 4"},
        {"\ntimeout 1h srun -N 2-2", "--world-size 4"},
        {"\n#SBATCH hetjob\n#SBATCH -N 1\nsrun", "--world-size 8"},
        {"\nmpirun -v -np 6 nice -n 4", "--world-size 6"}})
    expect_result(job + rest + train, result);
  const std::string step = "'torchrun --nnodes $SLURM_NNODES gpt.py --num-layers 2'";
  expect_result(job + "\nsrun -n 2 bash -c " + step, "--nnodes 2 ");
  expect_result(job + "\nsrun -N 1-2 bash -c " + step, "--nnodes) is unknown");
  expect_result("echo " + step + " >job; sbatch -p gpu -N 3 --wait job", "--nnodes 3 ");
}

TEST(ScriptFlags, CommandsWithEqualFlagsMayBeDifferentRuns) {
  for (const std::string start : {"srun -N $((N + 1)) --ntasks-per-node 8",
                                  R"(echo {\"stage\": $N} >d.json;)", "NVTE_FUSED_ATTN=$N"}) {
    const std::string command = start + " python gpt.py --num-layers 2 --deepspeed_config d.json";
    expect_result("for N in 0 1; do " + command + "; done", "several commands");
    EXPECT_EQ(script_result("N=0; " + command, {{"N", "1"}}).find("the same"), std::string::npos);
  }
}

TEST(ScriptFlags, TheLearningRateOfDeepspeedMakesNoOtherRun) {
  expect_result(R"(for N in 1 2; do echo '{"optimizer": {"params": {"lr": '$N'}}}' >d.json)" +
                    kTrain + "--deepspeed_config d.json --bf16; done",
                "d.json --bf16");
}

TEST(ScriptFlags, AWrapperThatIsNotReadMayAddFlags) {
  expect_result("f() { \"$@\" --bf16; }; export -f f; bash -c 'f gpt.py --num-layers 2'",
                "its body is unknown");
  expect_result("nohup ./train.sh --num-layers 2", "./train.sh may add flags");
}

TEST(ScriptFlags, OnlyGpusThatTheRunSeesAreCounted) {
  expect_result("#SBATCH --gres=gpu:4,lscratch:100" + kTrain + "--seq-length $SLURM_GPUS_ON_NODE",
                "--seq-length 4");
  for (const std::string line : {"CUDA_VISIBLE_DEVICES=0,1", "unset CUDA_VISIBLE_DEVICES"}) {
    const std::string text =
        line + kTrain + "$(python -c 'import torch; print(torch.cuda.device_count())')";
    const auto script = shell::evaluate_script(text, "run.sh", {}, "--num-layers", 8);
    EXPECT_EQ(script.invocations.back().words.back().text, "8");
  }
  EXPECT_FALSE(megatron_script_flags("X=0; [ -f x ] && export X" + kTrain, "run.sh", {})
                   .environment.contains("X"));
}

TEST(ScriptFlags, AQuotedWildcardForEvalMatchesNoFile) {
  expect_result("C=\"X=\\$(ip a | sed 's/^.*a *//'); gpt.py --num-layers 2 --bf16\"\neval $C",
                "--num-layers 2 --bf16");
}

TEST(ScriptFlags, AnUnknownWordIsNamedWithItsLineAndCause) {
  expect_result("source ./site.sh" + kTrain + "$PLAN \\\n\"${NUMBERS[@]}\"",
                "run.sh:2: $PLAN (among the flags) is unknown: line 1 sources ./site.sh, which may "
                "set it and cannot be read; add --set PLAN=VALUE\nrun.sh:3: $NUMBERS");
  expect_result("TP=$(nproc)" + kTrain + "--tensor-model-parallel-size $TP",
                "$TP (after --tensor-model-parallel-size) is unknown: it comes from the output of "
                "nproc in line 1");
  expect_result("if [ -f x ]; then P=--bf16; else P=--fp16; fi" + kTrain + "$P",
                "it depends on the condition in line 1");
  expect_result(
      "N=1\nwhile read -r host; do N=$((N + 1)); done < hosts" + kTrain + "--seq-length $N",
      "read sets it in line 2; add --set N=VALUE");
  expect_result("[ -d x ] && A='--save x'" + kTrain + "--recompute-modules mlp $A moe",
                "$A (among");
  expect_result(kTrain + "--log-throughput $MORE", "MORE is not set by the script");
  expect_result(kTrain + "--save $DIR $MORE", "$MORE (among the flags)");
  expect_result(kTrain + "$MORE",
                "`stepcast import megatron-lm --topology NAME -o FILE -- ARGS...`");
}

TEST(ScriptFlags, AnUnknownWordThatCannotChangeTheRunIsAccepted) {
  EXPECT_EQ(script_result("srun $OPTIONS torchrun --master_addr $(hostname) $ROOT/gpt.py "
                          "--num-layers 2 --save $DIR --data-path 1 $A/x 2 $B/y --lr=$LR"),
            "--num-layers 2 --save $DIR --data-path 1 $A/x 2 $B/y --lr $LR");
  EXPECT_EQ(
      script_result("A='--seq-length 8'\nif [ -d x ]; then A=\"$A --load $X\"; fi" + kTrain + "$A"),
      "--num-layers 2 --seq-length 8");
  EXPECT_EQ(script_result("A=--bf16; [ -d x ] && A+=' '" + kTrain + "$A"), "--num-layers 2 --bf16");
  EXPECT_EQ(script_result(kTrain + "--seq-length $S", {{"seq-length", "8"}}),
            "--num-layers 2 --seq-length $S --seq-length 8");
}

TEST(ScriptFlags, CodeThatIsNotReadMayChangeAnyVariable) {
  const std::string use = kTrain + "--seq-length ${S:-8}";
  for (const char* text : {"S=4; . ./site.sh", "eval \"$(setup)\"", ". ./site.sh; S=4; configure"})
    expect_result(text + use, "error: run.sh:2: $S ");
  expect_result(". ./site.sh; S=4\nconfigure" + use,
                "\"configure\" in line 2 may be a function of ./site.sh (line 1), which cannot be");
  expect_result("source $HOME/venv/bin/activate; S=4" + use,
                "--seq-length 4\nassumed: $HOME/venv/bin/activate, which is not read");
  expect_result("C='gpt.py --num-layers 2'; echo $C; . ./site.sh; $C", "$C (among the");
  expect_result("S=$(< file)" + use, "it is read from a file in line 1");
  expect_result("trap S=4 DEBUG" + use, "run.sh:1: trap DEBUG is not supported");
  expect_result("cat more | xargs torchrun gpt.py --num-layers 2", "xargs adds arguments");
  expect_result("#SBATCH -N 1 -a 1-4\nS=$SLURM_ARRAY_TASK_ID" + use, "set by Slurm");
  expect_result("#SBATCH -N 1\n#SBATCH --array=1-4\nS=$SLURM_ARRAY_TASK_ID" + use, "set by Slurm");
  expect_result("S=4; [ -f x ] && export S\nbash -c '" + use + "'", "$S (after --seq-length) is");
  expect_result("S=4; [ -f x ] && export S; export S\nbash -c '" + use + "'", "--seq-length 4");
  expect_result("bash wrapper.sh --num-layers 2", "wrapper.sh may add flags");
}

TEST(ScriptFlags, FilesBesideTheScriptAreRead) {
  const ScratchFolder folder;
  folder.write("conf/sizes.sh", "export S=16\n");
  folder.write("train.sh", kTrain + "--seq-length $S \"$@\"");
  EXPECT_EQ(
      script_result("HERE=$(cd \"$(dirname \"${BASH_SOURCE[0]}\")\" && pwd)\n"
                    "source $HERE/conf/sizes.sh\nbash train.sh --bf16",
                    {}, folder.path("run.sh")),
      "--num-layers 2 --seq-length 16 --bf16\nassumed: train.sh is the file beside the script");
}

TEST(ScriptFlags, TestsForUnsetVariablesAreDecidedAndReported) {
  EXPECT_EQ(script_result("[ -z $V ] || M=--bf16" + kTrain + "--seq-length ${S:-8} $M \"$@\""),
            "--num-layers 2 --seq-length 8\n"
            "assumed: the environment does not set M, S, V (--set NAME=VALUE)\n"
            "assumed: the script gets no further arguments (--set 1=VALUE)");
  // The script cannot run without these.
  EXPECT_EQ(
      script_result("D=$1; [ $# -lt 1 ] && exit 1; [ -z \"$K\" ] && exit 1" + kTrain + "--save $D"),
      "--num-layers 2 --save $D");
  expect_result("S=x\n[ $S = y ] || exit 1" + kTrain, "run.sh:2: the script exits here");
}

TEST(ScriptFlags, CaseForAndEvalHaveTheStatusThatBashGivesThem) {
  for (const auto& [text, status] : {std::pair("false; case a in a) S=$?;; esac", "1"),
                                     {"false; case a in a) ;; esac; S=$?", "0"},
                                     {"false; case a in b) ;; esac; S=$?", "0"},
                                     {"false; eval 'S=$?'", "1"},
                                     {"false; for ((i = 1; i < 2; i++)); do S=$?; done", "1"},
                                     {"for ((i = 0; i < 2; i++)); do S=$?; done", "0"},
                                     {"case a in a) false;;& b) :;; esac; S=$?", "1"}})
    expect_result(text + kTrain + "--seq-length $S", "--seq-length " + std::string(status));
}

TEST(ScriptFlags, TheUsersValuesWinOrAreAnError) {
  const std::string use = kTrain + "--seq-length $S";
  expect_result("S=4" + use, "--seq-length 8\nassumed: --set S replaces the value of line 1",
                {{"S", "8"}});
  expect_result("S=$((S * 2))" + use, "--seq-length 16", {{"S", "8"}});
  expect_result("shift; S=$1" + use, "--seq-length 8", {{"2", "8"}});
  expect_result("for S in 4 8; do" + use + "; done", "--seq-length 8", {{"S", "8"}});
  expect_result("S=4; echo $T" + use, "left out: --set T: the run is the same", {{"T", "8"}});
  expect_result(kTrain + "\"${A[@]}\"", "2 --bf16 --swiglu", {{"A", "--bf16 --swiglu"}});
  expect_result("S=4; T=2" + use, "error: --set T has no effect", {{"T", "8"}});
}

TEST(ScriptFlags, TheTrainingCommandsMustAgree) {
  expect_result(kTrain + "--seed 1" + kTrain + "--seed 2", "--num-layers 2 --seed 2");
  expect_result(kTrain + kTrain + "--bf16", "run.sh:3: several commands have --num-layers");
  expect_result(kTrain + "\n  --bf16", "run.sh:3: bash runs --bf16 as a command");
  expect_result("--bf16" + kTrain, "run.sh:1: bash runs --bf16 as a command");
  expect_result("A='--bf16 --swiglu'" + kTrain + "\"$A\"", "as one argument");
}

TEST(ScriptFlags, TheNumberOfNodesIsNeverGuessed) {
  const std::string rest = " --nproc_per_node 8 gpt.py --num-layers 2";
  EXPECT_EQ(
      script_result("#SBATCH -N 4 # not --nodes 2\ntorchrun --nnodes ${SLURM_NNODES:-1}" + rest),
      "--nnodes 4 --nproc-per-node 8 --num-layers 2");
  expect_result("#SBATCH -N4\n. ./site.sh\ntorchrun --nnodes $SLURM_NNODES" + rest, "--nnodes 4 ");
  for (const char* launcher : {"torchrun --nnodes $N", "torchrun --nnodes 1:4", "torchrun $OPTIONS",
                               "torchrun --node_rank $R", "#SBATCH --nodes=2\nsrun torchrun",
                               "#SBATCH --exclusive\ntorchrun --nnodes ${SLURM_NNODES:-1}"})
    expect_result(launcher + rest, "\ngpus: run.sh:");
}

TEST(ScriptFlags, AJobStepHasTheNodesThatSrunNames) {
  const std::string step = " bash -c 'torchrun --nnodes $SLURM_NNODES gpt.py --num-layers 2'";
  for (const char* srun : {"srun -N 2", "srun -l -N2", "srun --nodes=2", "srun -J python_run -N 2",
                           "srun --task-prolog first.sh -N 2"})
    expect_result("#SBATCH -N 4\n" + (srun + step), "--nnodes 2 ");
  for (const char* srun :
       {"srun numactl -N 0", "srun --exclusive ./bind -N 1", "srun -c8 ./bind -N 1"})
    expect_result("#SBATCH -N 4\n" + (srun + step), "--nnodes 4 ");
  for (const char* rest : {"--comment='was -N 4 once'\nsrun", "\nsrun --comment 'was -N 4 once'"})
    expect_result("#SBATCH --nodes=\"2\" " + (rest + step), "--nnodes 2 ");
}

TEST(ScriptFlags, ALauncherCountsThroughTheShellThatItStarts) {
  EXPECT_EQ(
      script_result("torchrun --nnodes 8 --nproc_per_node 1 --no_python bash -c 'exec \"$@\"' "
                    "bash python gpt.py --num-layers 2"),
      "--nnodes 8 --nproc-per-node 1 --num-layers 2");
  EXPECT_EQ(script_result("mpirun -np 4 bash -c 'python gpt.py --num-layers 2'"),
            "--world-size 4 --num-layers 2");
  EXPECT_EQ(script_result("mpirun -np 4 bash -c hostname\npython gpt.py --num-layers 2"),
            "--num-layers 2");
}

TEST(ScriptFlags, ACommandThatPrintfQuotesIsRead) {
  EXPECT_EQ(script_result("C=(torchrun gpt.py --num-layers 2 --layout 'Et|t*2 L' --save $D '')\n"
                          "S=$(printf ' %q' \"${C[@]}\")\nbash -c \"$S\"",
                          {{"D", "a"}}),
            "--num-layers 2 --layout Et|t*2 L --save a ");
}

TEST(ScriptFlags, TheHookOfCondaSetsNoVariableOfTheRun) {
  EXPECT_EQ(script_result("S=4\neval \"$(/opt/miniconda3/bin/conda shell.zsh hook)\"" + kTrain +
                          "--seq-length $S"),
            "--num-layers 2 --seq-length 4");
}

TEST(ScriptFlags, FlagsNeedNoCommand) {
  EXPECT_EQ(script_result("--num-layers 2\n--bf16\n"), "--num-layers 2 --bf16");
  expect_result("A=(\n--num-layers 2\n)\nA+=(--bf16)",
                "--num-layers 2 --bf16\nassumed: A, which no");
  expect_result("A=(--num-layers 2)\nB=(--bf16)", "no command uses the flags in A and B");
  expect_result("echo torchrun gpt.py --num-layers 2",
                "--num-layers 2\nassumed: the command that line 1");
  expect_result("DIR=<Specify path>" + kTrain + "--save $DIR", "--num-layers 2 --save $DIR");
}

TEST(ScriptFlags, WhatIsNeverClosedIsNamedByItsLine) {
  for (const char* text : {"a\nb 'c", "a\nb \"c", "a\nb `c", "a\nb $(c", "a\nB=(c", "a\nb ${c",
                           "a\nif b; then\nc", "a\ncase b in\nc) d;;"})
    expect_result(text, "error: run.sh:2: this ");
  EXPECT_EQ(script_result(kTrain + "\nexit\nnotes ) that ' bash never parses"), "--num-layers 2");
}

TEST(ScriptFlags, MpirunSrunAndHostListsGiveTheGpus) {
  const std::string train = " python gpt.py --num-layers 2";
  EXPECT_EQ(script_result("N=4\nmpirun -np $((N * 8)) -x ADDR=$(hostname)" + train),
            "--world-size 32 --num-layers 2");
  EXPECT_EQ(script_result("mpirun -np 4 wrap.sh" + train), "--num-layers 2");
  expect_result("mpirun -np $N" + train, "gpus: run.sh:1: $N (the number of processes)");
  EXPECT_EQ(script_result("deepspeed --include a:0,1@b:2,3,4 gpt.py --num-layers 2"),
            "--nnodes 2 --world-size 5 --num-layers 2");
  expect_result("deepspeed --include a:0,1@b gpt.py --num-layers 2", "gpus: run.sh:1: --include");
  const std::string job =
      "#SBATCH --nodes=4\n#SBATCH --gres=gpu:h100:8\n#SBATCH --ntasks-per-node=";
  expect_result(job + "8\nsrun singularity exec -B $PWD image" + train, "--world-size 32");
  for (const char* rest : {"1\nsrun wrap.sh", "8\nsrun -n 4", "8\n"})
    expect_result(job + rest + train, "gpus: run.sh: Slurm allocates 32 GPUs");
  expect_result("#SBATCH -N 2 --ntasks-per-node=8\nsrun -l sh -c '" + train + "'",
                "--world-size 16");
  expect_result("#SBATCH -N 2\nT=16\ntime srun -u -n$T --gpus-per-node=8" + train,
                "--world-size 16");
  expect_result("#SBATCH -N 2 --ntasks-per-node=1\nsrun" + train, "Slurm allocates 2 tasks, but");
  for (const std::string& unknown :
       {"srun -n $T" + train, "srun -n $T sh -c '" + train + "'",
        "srun $OPTIONS sh -c '" + train + "'", "srun torchrun" + train})
    EXPECT_EQ(script_result(job + "8\n" + unknown).find("--world-size"), std::string::npos)
        << unknown;
  expect_result(kTrain + "--world-size $W", "--num-layers 2\ngpus: run.sh:2: $W");
}

TEST(ScriptFlags, ErrorsNameTheCauseThatMatters) {
  expect_result("python evaluate.py --num-layers $N", "a run that does not train");
  expect_result("python plan.py --num-layers $N; python search.py --num-layers 3", "not train");
  expect_result("python evaluate.py --num-layers $N" + kTrain, "$N (after --num-layers)");
  expect_result("python resnet.py --num-layers 50 --gpus $G", "resnet.py may not be a program of");
  expect_result("python -m nets.res --num-layers $N", "nets.res may not be a program of");
  expect_result("python own.py --num-layers 50 $SIZES",
                "error: run.sh:1: $SIZES (among the flags)");
  expect_result("S=4\nif [ -f x ]; then . ./site.sh; fi" + kTrain + "--seq-length $S",
                "$S (after --seq-length) is unknown: line 2 sources ./site.sh");
  expect_result(". ./site.sh\npython pretrain_t5.py --encoder-num-layers 2",
                "error: run.sh:2: program = pretrain_t5.py: importing an encoder-decoder");
  EXPECT_TRUE(script_result("name: it's a job\nargs: gpt.py --num-layers 2", {}, "job.yaml")
                  .starts_with("error: job.yaml: is YAML, but"));
  expect_result("torchrun gpt.py --model-name llama", "--model-name makes the program look up");
  expect_result("if [ 2 != 1 ]; then\necho TP must be 1\nexit 1\nfi" + kTrain,
                "run.sh:3: the script exits here, before any training, with \"TP must be 1\"");
  expect_result("P=$1\nif [ $P = a ]; then" + kTrain + "\nelse" + kTrain + "--bf16\nfi",
                "; add --set P=VALUE");
}

TEST(ScriptFlags, TheScriptsOwnListsNeedNoSetting) {
  expect_result("# MORE=\"--bf16\"" + kTrain + "$MORE", "the environment does not set MORE");
  expect_result("# MORE=2 bash run.sh --fast" + kTrain + "$MORE", "MORE is not set by the script");
  EXPECT_EQ(script_result("[ -f x ] || exit 1\n[ -f y ] || exit 1\nA=--bf16" + kTrain + "$A"),
            "--num-layers 2 --bf16");
  const std::string search = "A=--bf16; echo \"$A\" | grep -q -- ";
  EXPECT_EQ(script_result(search + "--bf && A=--fp16" + kTrain + "$A"), "--num-layers 2 --fp16");
  EXPECT_EQ(script_result(search + "--fp && A=--fp16" + kTrain + "$A"), "--num-layers 2 --bf16");
  expect_result(search + "b.1 && A=--fp16" + kTrain + "$A", "grep in line 1 is not run");
}

TEST(ScriptFlags, EndlessScriptsEnd) {
  expect_result("A=a; while :; do A=$A$A; done", "1 MiB");
  expect_result("f() { f; }; f", "nested too deeply");
  expect_result("A=A; echo $((A))", "nested too deeply");
  EXPECT_EQ(script_result("while true; do" + kTrain + "; sleep 1; done"), "--num-layers 2");
}

}  // namespace
}  // namespace stepcast
